package scrape

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/varve-db/varve/ingest/scrape/discoveries"
	"github.com/varve-db/varve/internal/filesd"
)

// refreshFailed is what a discovery that polls logs when it gets no targets.
const refreshFailed = "Unable to refresh target groups"

// cannotRefresh begins the error of a running discovery.
const cannotRefresh = "cannot refresh its targets, the last ones stay: "

// retrySeconds has the discoveries that watch, and the longest time between two of their attempts,
// without refresh_interval. They send no update when they work again and no target has changed.
// So such a discovery counts as failing until that time has passed without an error.
var retrySeconds = map[string]int{
	"kubernetes": 75,  // The client backs off for up to a minute.
	"consul":     135, // A request times out after that long.
	"kuma":       135,
	"serverset":  75,
	"nerve":      75,
}

// discoveryErrors holds the discoveries that cannot be built, or that fail at present.
// Jobs with equal settings share a discovery, so it knows no jobs.
type discoveryErrors struct {
	second time.Duration // the unit of retrySeconds: Options.UpdateInterval, which only tests shorten

	mu     sync.Mutex
	failed map[*watched]discoveryError
}

// discoveryError says why a discovery fails. Of its two errors, the recent one has the better text.
type discoveryError struct {
	lasting string // holds until the discovery succeeds
	recent  string // holds until expires
	expires time.Time
}

func (e discoveryError) text(now time.Time) string {
	if now.Before(e.expires) {
		return e.recent
	}
	return e.lasting
}

// watch returns a job's discoveries as a discovery.Manager shall run them.
func (e *discoveryErrors) watch(configs discovery.Configs) discovery.Configs {
	list := filesd.Replace(configs)
	for i, c := range configs {
		switch c.(type) {
		case discovery.StaticConfig, *file.SDConfig:
		default:
			list[i] = watchedConfig{c, e}
		}
	}
	return list
}

// change changes the error of a discovery, unless that has stopped.
func (e *discoveryErrors) change(w *watched, do func(*discoveryError)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	failure := e.failed[w]
	do(&failure)
	if w.stopped.Load() || failure.text(time.Now()) == "" {
		delete(e.failed, w)
	} else {
		e.failed[w] = failure
	}
}

// forgetUnbuilt comes before a new configuration, which builds them anew.
func (e *discoveryErrors) forgetUnbuilt() {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.failed, func(w *watched, _ discoveryError) bool { return w.inner == nil })
}

// first returns why the first failing discovery of configs fails, or "".
func (e *discoveryErrors) first(configs discovery.Configs) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range configs {
		for w, failure := range e.failed {
			if text := failure.text(time.Now()); text != "" && reflect.DeepEqual(w.config.Config, c) {
				return fmt.Sprintf("%s_sd_configs %s", c.Name(), text)
			}
		}
	}
	return ""
}

// watchedConfig is a kind of discovery that reports its errors.
type watchedConfig struct {
	discovery.Config
	errors *discoveryErrors
}

// NewDiscoverer implements discovery.Config.
func (c watchedConfig) NewDiscoverer(o discovery.DiscovererOptions) (discovery.Discoverer, error) {
	w := &watched{config: c, retry: c.longestRetry()}
	o.Logger = slog.New(refreshEvents{o.Logger.Handler(), w})
	inner, err := c.Config.NewDiscoverer(o)
	if err != nil {
		w.set("cannot be built and finds no targets until a reload: " + err.Error())
		return nil, err
	}
	w.inner = inner
	return w, nil
}

// longestRetry returns the longest time between two attempts of a discovery that watches, or 0 if it polls.
func (c watchedConfig) longestRetry() time.Duration {
	seconds, watches := retrySeconds[c.Name()]
	if !watches {
		return 0
	}
	longest := time.Duration(seconds) * c.errors.second
	// Not every build has the types of these settings.
	if field := reflect.Indirect(reflect.ValueOf(c.Config)).FieldByName("RefreshInterval"); field.IsValid() {
		interval, _ := field.Interface().(model.Duration)
		longest += time.Duration(interval)
	}
	return longest
}

// watched is one discovery.
type watched struct {
	config watchedConfig
	inner  discovery.Discoverer // nil if it cannot be built
	retry  time.Duration        // see longestRetry

	incomplete atomic.Bool // The running refresh has logged an error, so its update will lack targets.
	stopped    atomic.Bool
}

// set records an error that holds until the next call; "" ends it.
func (w *watched) set(text string) {
	w.config.errors.change(w, func(e *discoveryError) { e.lasting = text })
}

// Failed implements discoveries.Observer.
func (w *watched) Failed(reason string) {
	w.config.errors.change(w, func(e *discoveryError) {
		e.recent, e.expires = cannotRefresh+reason, time.Now().Add(w.retry)
	})
}

// Unavailable implements discoveries.Observer.
func (w *watched) Unavailable(reason string) { w.set(cannotRefresh + reason) }

// Available implements discoveries.Observer.
func (w *watched) Available() { w.set("") }

// logged takes an error from the discovery's log.
func (w *watched) logged(r slog.Record) {
	reason := cmp.Or(attribute(r, "err"), attribute(r, "error"), r.Message)
	if w.retry > 0 {
		w.Failed(reason)
		return
	}
	// A refresh that fails as a whole sends no update. One that fails in part, as for one DNS name, does.
	w.incomplete.Store(r.Message != refreshFailed)
	w.set(cannotRefresh + reason)
}

// updated ends the error of a discovery that polls, if its refresh has logged none.
func (w *watched) updated() {
	if incomplete := w.incomplete.Swap(false); w.retry == 0 && !incomplete {
		w.set("")
	}
}

// Run implements discovery.Discoverer.
func (w *watched) Run(ctx context.Context, to chan<- []*targetgroup.Group) {
	defer func() {
		w.stopped.Store(true)
		w.set("")
	}()
	defer discoveries.Observe(ctx, w)()
	updates, ended := make(chan []*targetgroup.Group), make(chan struct{})
	go func() {
		defer close(ended)
		w.inner.Run(ctx, updates)
		<-ctx.Done() // its own goroutines may still send
	}()
	for {
		select {
		case <-ended:
			return
		case groups, open := <-updates:
			if !open {
				updates = nil
				continue
			}
			w.updated()
			select {
			case to <- groups:
			case <-ctx.Done():
			}
		}
	}
}

// refreshEvents is the log handler of one discovery.
type refreshEvents struct {
	next      slog.Handler
	discovery *watched
}

// Enabled implements slog.Handler.
func (e refreshEvents) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || e.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (e refreshEvents) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelError {
		e.discovery.logged(r)
	}
	if !e.next.Enabled(ctx, r.Level) {
		return nil
	}
	return e.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (e refreshEvents) WithAttrs(attrs []slog.Attr) slog.Handler {
	return refreshEvents{e.next.WithAttrs(attrs), e.discovery}
}

// WithGroup implements slog.Handler.
func (e refreshEvents) WithGroup(name string) slog.Handler {
	return refreshEvents{e.next.WithGroup(name), e.discovery}
}

func attribute(r slog.Record, key string) (text string) {
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == key {
			text = a.Value.String()
		}
		return a.Key != key
	})
	return text
}
