package scrape

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/varve-db/varve/internal/bubble"
)

// scriptedDiscovery is a discovery whose errors and updates a test makes.
type scriptedDiscovery struct {
	discovery.Config
	Kind            string
	RefreshInterval model.Duration

	log     *slog.Logger
	updates chan<- []*targetgroup.Group
}

func (d *scriptedDiscovery) Name() string { return d.Kind }

func (d *scriptedDiscovery) NewDiscoverer(o discovery.DiscovererOptions) (discovery.Discoverer, error) {
	d.log = o.Logger
	return d, nil
}

func (d *scriptedDiscovery) Run(_ context.Context, updates chan<- []*targetgroup.Group) {
	d.updates = updates
}

func TestWhenADiscoveryCountsAsFailing(t *testing.T) {
	const update, minute = "update", "a minute passes" // Any other event is logged as an error.
	type step struct {
		event string
		fails bool
	}
	for kind, steps := range map[string][]step{
		"http": {{refreshFailed, true}, {minute, true}, {minute, true}, {minute, true}, {update, false}},
		"dns":  {{"one name", true}, {update, true}, {"one name", true}, {update, true}, {update, false}},
		"ecs":  {{"one cluster", true}, {refreshFailed, true}, {update, false}},
		// An update may be that of another service. Refresh_interval adds a minute.
		"consul":     {{"one service", true}, {update, true}, {minute, true}, {minute, true}, {minute, true}, {minute, false}},
		"kubernetes": {{"pods", true}, {minute, true}, {"pods", true}, {minute, true}, {update, true}, {minute, false}},
	} {
		bubble.Test(t, func(t *testing.T) {
			d := &scriptedDiscovery{Kind: kind}
			if kind == "consul" {
				d.RefreshInterval = model.Duration(time.Minute)
			}
			errs := &discoveryErrors{second: time.Second, failed: map[*watched]discoveryError{}}
			w, err := watchedConfig{d, errs}.NewDiscoverer(discovery.DiscovererOptions{Logger: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			go w.Run(ctx, make(chan []*targetgroup.Group, len(steps)))
			synctest.Wait()
			for i, s := range steps {
				switch s.event {
				case update:
					d.updates <- nil
				case minute:
					time.Sleep(time.Minute)
				default:
					d.log.Error(s.event)
				}
				synctest.Wait()
				if got := errs.first(discovery.Configs{d}); (got != "") != s.fails {
					t.Errorf("%s, step %d (%s): the failure is %q", kind, i, s.event, got)
				}
			}
			stop()
			synctest.Wait()
			if d.log.Error("late"); len(errs.failed) > 0 {
				t.Errorf("%s: a stopped discovery has an error", kind)
			}
		})
	}
}
