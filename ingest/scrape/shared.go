package scrape

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/varve-db/varve/internal/sleep"
)

// settleUpdates is for how many UpdateIntervals a new discovery counts as incomplete. None says when it is complete.
const settleUpdates = 3

// sharedDiscovery finds targets for the added jobs that subscribe to it, and wakes only these.
// Prometheus's manager would compare each job with each discovery at any change, and send all jobs all their targets.
type sharedDiscovery struct {
	config  discovery.Config
	errors  discoveryErrors
	cancel  context.CancelFunc
	settles time.Time

	mu          sync.Mutex
	unbuilt     string
	groups      map[string]*targetgroup.Group // by source
	sorted      []*targetgroup.Group          // nil after a change
	subscribers map[chan struct{}]bool
}

func (a *addedSet) startDiscovery(key string, c discovery.Config) *sharedDiscovery {
	s := a.session.scraper
	d := &sharedDiscovery{
		config: c, errors: discoveryErrors{second: s.options.UpdateInterval, failed: map[*watched]discoveryError{}},
		settles: time.Now().Add(settleUpdates * s.options.UpdateInterval),
		groups:  map[string]*targetgroup.Group{}, subscribers: map[chan struct{}]bool{},
	}
	metrics, _ := s.DiscoveryMetrics() // The session has begun with them.
	options := discovery.DiscovererOptions{
		Logger: s.options.Log.With("discovery", c.Name(), "config", key), Metrics: metrics.MechanismMetrics[c.Name()], SetName: key,
	}
	ctx, cancel := context.WithCancel(a.ctx)
	d.cancel = cancel
	a.running.Go(func() {
		for !d.run(ctx, options) && sleep.For(ctx, retryUpdates*s.options.UpdateInterval) {
			d.errors.forgetUnbuilt()
		}
	})
	return d
}

// run discovers until ctx ends. It reports false at once if the discovery cannot be built.
func (d *sharedDiscovery) run(ctx context.Context, options discovery.DiscovererOptions) bool {
	found, err := watchedConfig{d.config, &d.errors}.NewDiscoverer(options)
	d.noteBuilt(err)
	if err != nil {
		return false
	}
	var running sync.WaitGroup
	defer running.Wait()
	updates := make(chan []*targetgroup.Group)
	running.Go(func() { found.Run(ctx, updates) })
	for {
		select {
		case groups := <-updates:
			d.update(groups)
		case <-ctx.Done():
			return true
		}
	}
}

func (d *sharedDiscovery) noteBuilt(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unbuilt = ""
	if err != nil {
		d.unbuilt = "its discovery cannot be built: " + err.Error()
	}
}

// update keeps a group that has labels and no targets: it tells a Service without pods from one that does not exist.
func (d *sharedDiscovery) update(groups []*targetgroup.Group) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range groups {
		switch {
		case g == nil:
		case len(g.Targets)+len(g.Labels) == 0:
			delete(d.groups, g.Source)
		default:
			d.groups[g.Source] = g
		}
	}
	d.sorted = nil
	for wake := range d.subscribers {
		sleep.Wake(wake)
	}
}

// snapshot returns the groups by source. Nobody may change them.
func (d *sharedDiscovery) snapshot() []*targetgroup.Group {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sorted == nil {
		for _, source := range slices.Sorted(maps.Keys(d.groups)) {
			d.sorted = append(d.sorted, d.groups[source])
		}
	}
	return d.sorted
}

// failure says why the discovery fails at present, or is empty.
func (d *sharedDiscovery) failure() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.unbuilt != "" {
		return d.unbuilt
	}
	return d.errors.first(discovery.Configs{d.config})
}

func (d *sharedDiscovery) subscribe(wake chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.subscribers[wake] = true
}

func (d *sharedDiscovery) unsubscribe(wake chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.subscribers, wake)
}

func (d *sharedDiscovery) unused() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.subscribers) == 0
}
