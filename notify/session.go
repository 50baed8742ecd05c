package notify

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/notifier"
)

// drainMax is how long a Notifier that stops keeps sending.
const drainMax = 3 * time.Second

// session is Prometheus's notifier and its discovery at work.
type session struct {
	sender   *notifier.Manager
	found    *discovery.Manager
	cancel   context.CancelFunc // ends discovery and all requests
	inFlight sync.RWMutex       // each request holds it for reading
	sending  sync.WaitGroup
	finding  sync.WaitGroup
}

func startSession(o Options) (*session, error) {
	metrics, err := o.DiscoveryMetrics()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &session{cancel: cancel}
	s.found = discovery.NewManager(ctx, o.Log, o.Registerer, metrics, discovery.Name("notify"), discovery.Updatert(discoveryInterval))
	if s.found == nil {
		cancel()
		return nil, errors.New("its metrics cannot be registered")
	}
	s.sender = notifier.NewManager(&notifier.Options{
		QueueCapacity: QueueMax, DrainOnShutdown: true, Registerer: o.Registerer,
		Do: func(limited context.Context, client *http.Client, request *http.Request) (*http.Response, error) {
			s.inFlight.RLock()
			defer s.inFlight.RUnlock()
			// The notifier cancels limited once it has read the answer.
			limited, abort := context.WithCancel(limited)
			defer context.AfterFunc(ctx, abort)()
			if err := o.Confirm(limited); err != nil {
				return nil, err
			}
			return client.Do(request.WithContext(limited))
		},
	}, model.UTF8Validation, o.Log)
	s.finding.Go(func() { _ = s.found.Run() }) // its error is that its context ended
	s.sending.Go(func() { s.sender.Run(s.found.SyncCh()) })
	return s, nil
}

// apply passes on the sets alone: Notifier.Relabel has done the rest of the section.
func (s *session) apply(sets config.AlertmanagerConfigs) error {
	if err := s.sender.ApplyConfig(&config.Config{AlertingConfig: config.AlertingConfig{AlertmanagerConfigs: sets}}); err != nil {
		return err
	}
	discoveries := map[string]discovery.Configs{}
	for name, set := range sets.ToMap() {
		discoveries[name] = set.ServiceDiscoveryConfigs
	}
	return s.found.ApplyConfig(discoveries)
}

func (s *session) stop() {
	defer time.AfterFunc(drainMax, s.cancel).Stop()
	s.sender.Stop()
	s.sending.Wait()
	s.inFlight.Lock()
	s.cancel()
	s.inFlight.Unlock()
	s.finding.Wait()
}
