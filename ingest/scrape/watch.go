package scrape

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"sync"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/file"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/varve-db/varve/internal/filesd"
)

// refreshFailed is what a discovery that polls logs when it gets no targets.
const refreshFailed = "Unable to refresh target groups"

// discoveryErrors holds the discoveries that cannot be built, or whose last refresh
// failed. Jobs with equal settings share a discovery, so it knows no jobs.
type discoveryErrors struct {
	mu     sync.Mutex
	failed map[*watched]string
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

// set records why a discovery fails; "" means that it does not.
func (e *discoveryErrors) set(w *watched, text string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if text == "" {
		delete(e.failed, w)
	} else {
		e.failed[w] = text
	}
}

// forgetUnbuilt comes before a new configuration, which builds them anew.
func (e *discoveryErrors) forgetUnbuilt() {
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.failed, func(w *watched, _ string) bool { return w.inner == nil })
}

// first returns why the first failing discovery of configs fails, or "".
func (e *discoveryErrors) first(configs discovery.Configs) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range configs {
		for w, text := range e.failed {
			if reflect.DeepEqual(w.config.Config, c) {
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
	w := &watched{config: c}
	o.Logger = slog.New(refreshEvents{o.Logger.Handler(), w})
	inner, err := c.Config.NewDiscoverer(o)
	if err != nil {
		c.errors.set(w, "cannot be built and finds no targets until a reload: "+err.Error())
		return nil, err
	}
	w.inner = inner
	return w, nil
}

// watched is one discovery.
type watched struct {
	config watchedConfig
	inner  discovery.Discoverer // nil if it cannot be built
}

// Run implements discovery.Discoverer. Each update shows that the discovery works.
func (w *watched) Run(ctx context.Context, to chan<- []*targetgroup.Group) {
	defer w.config.errors.set(w, "")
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
			w.config.errors.set(w, "")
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
	if r.Message == refreshFailed {
		e.discovery.config.errors.set(e.discovery, "cannot refresh its targets, the last ones stay: "+attribute(r, "err"))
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
