package notify

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/filesd"
	"github.com/varve-db/varve/notify/delivery"
)

const (
	// drainMax is how long a Notifier that stops keeps sending.
	drainMax = 3 * time.Second
	// drainLook is how often it looks whether its requests have ended.
	drainLook = 5 * time.Millisecond
	// failingAfter lies above the usual timeout, so one Alertmanager that hangs beside one that works is no failure.
	failingAfter = 30 * time.Second
)

// session is Prometheus's notifier and its discovery at work.
type session struct {
	sender   *notifier.Manager
	sets     config.AlertmanagerConfigs // in force
	stopping chan struct{}
	found    *discovery.Manager
	cancel   context.CancelFunc // ends discovery and all requests
	inFlight sync.RWMutex       // each request holds it for reading
	sending  sync.WaitGroup
	finding  sync.WaitGroup

	accepted, failed atomic.Int64 // when the last such request ended, by steady
	outage           atomic.Int64 // when the first request failed after the last accepted one, or 0
	attempts         attempts
	began            time.Time
}

// steady returns the Unix nanoseconds of a clock that never steps.
func (s *session) steady() int64 { return s.began.Add(time.Since(s.began)).UnixNano() }

func startSession(o Options) (*session, error) {
	metrics, err := o.DiscoveryMetrics()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &session{began: time.Now(), cancel: cancel, stopping: make(chan struct{}), attempts: attempts{byURL: map[string]delivery.State{}}}
	s.found = discovery.NewManager(ctx, o.Log, o.Registerer, metrics, discovery.Name("notify"), discovery.Updatert(discoveryInterval))
	if s.found == nil {
		cancel()
		return nil, errors.New("its metrics cannot be registered")
	}
	options := &notifier.Options{
		QueueCapacity: QueueMax, Registerer: o.Registerer,
		Do: func(limited context.Context, client *http.Client, request *http.Request) (*http.Response, error) {
			s.inFlight.RLock()
			defer s.inFlight.RUnlock()
			// The notifier cancels limited once it has read the answer.
			limited, abort := context.WithCancel(limited)
			defer context.AfterFunc(ctx, abort)()
			if err := o.Confirm(limited); err != nil {
				return nil, err
			}
			response, err := cmp.Or(o.Client, client).Do(request.WithContext(limited))
			if err == nil && response.Request != nil && response.Request.Method != http.MethodPost {
				// After 301, 302 or 303 the client sends a GET without the alerts, and a login page responds 200 to that.
				response.Body.Close()
				response, err = nil, delivery.ErrRedirected
			}
			outcome := &s.failed
			reason := delivery.Reason(err)
			if err == nil && response.StatusCode/100 == 2 {
				outcome = &s.accepted
			} else if err == nil {
				reason = delivery.StatusReason(response.StatusCode)
			}
			s.attempts.record(request.URL.String(), reason)
			s.noteOutage(reason == "", o.Losses)
			outcome.Store(s.steady())
			return response, err
		},
	}
	s.sender = notifier.NewManager(options, model.UTF8Validation, slog.New(dropWatcher{o.Log.Handler(), o.Losses}))
	s.finding.Go(func() { _ = s.found.Run() }) // its error is that its context ended
	targets := make(chan map[string][]*targetgroup.Group)
	s.sending.Go(func() { s.sender.Run(targets) })
	s.sending.Go(func() {
		s.relay(targets)
		// With this option the library also drains the queue of a removed Alertmanager, under
		// its lock. One that hangs would hold up all others, so the option is set last.
		options.DrainOnShutdown = true
		s.sender.Stop()
	})
	return s, nil
}

// relay passes on what discovery finds until the session stops. It returns when the sender has
// applied all of it.
func (s *session) relay(to chan<- map[string][]*targetgroup.Group) {
	for {
		select {
		case targets := <-s.found.SyncCh():
			to <- targets
		case <-s.stopping:
			to <- nil
			return
		}
	}
}

func applySets(to *notifier.Manager, sets config.AlertmanagerConfigs) error {
	return to.ApplyConfig(&config.Config{AlertingConfig: config.AlertingConfig{AlertmanagerConfigs: sets}})
}

// renewClients returns sets with another timeout where the client's settings have changed. The
// library compares sets with their secrets hidden, and would keep a client with the old password.
func (s *session) renewClients(sets config.AlertmanagerConfigs) config.AlertmanagerConfigs {
	interim := slices.Clone(sets)
	for i, set := range sets {
		if i >= len(s.sets) || !reflect.DeepEqual(set.HTTPClientConfig, s.sets[i].HTTPClientConfig) || !reflect.DeepEqual(set.SigV4Config, s.sets[i].SigV4Config) {
			other := *set
			other.Timeout += model.Duration(time.Millisecond)
			interim[i] = &other
		}
	}
	return interim
}

// apply passes on the sets alone: Notifier.Relabel has done the rest of the section.
func (s *session) apply(sets config.AlertmanagerConfigs) error {
	// A manager that fails halfway sends to none of the sets that it has passed, so a spare one
	// tries first.
	if err := applySets(notifier.NewManager(&notifier.Options{}, model.UTF8Validation, nil), sets); err != nil {
		return err
	}
	if err := errors.Join(applySets(s.sender, s.renewClients(sets)), applySets(s.sender, sets)); err != nil {
		return err
	}
	s.sets = sets
	discoveries := map[string]discovery.Configs{}
	for name, set := range sets.ToMap() {
		discoveries[name] = filesd.Replace(set.ServiceDiscoveryConfigs)
	}
	return s.found.ApplyConfig(discoveries)
}

func (s *session) stop() {
	defer time.AfterFunc(drainMax, s.cancel).Stop()
	close(s.stopping)
	s.sending.Wait()
	for !s.inFlight.TryLock() { // Lock would stop the virtual time of tests, and with it the request.
		time.Sleep(drainLook)
	}
	s.cancel()
	s.inFlight.Unlock()
	s.finding.Wait()
}
