package scrape

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/sleep"
)

// Added jobs come and go one by one, beside those of the Config (ADR 0192).
//
//  1. SetAdded notes a job, and wakes Run.
//  2. Run gives the job its discoveries (shared.go), and hands both to the job's runner.
//  3. The runner (runner.go) starts and stops the loops. It has a goroutine of its own, because a loop
//     stops only after its last scrape, and one job's slow target must not delay another job.

// AddedJob is a job that no file has, such as an endpoint of a ServiceMonitor. It is read-only once it has been handed on.
type AddedJob struct {
	// Config is validated. Its own discoveries are not used.
	Config *config.ScrapeConfig
	// Discoveries find its targets. All added jobs share the discovery of one key.
	Discoveries map[string]discovery.Config
	// Evidence has further discoveries, whose groups only Guard gets.
	Evidence map[string]discovery.Config
	// Guard returns a check of the relabeled targets of groups. A target that fails it is not scraped.
	Guard func(groups []*targetgroup.Group) func(target labels.Labels) error
	// Explain says why groups give the job no target. It also gets the groups that have only labels.
	Explain func(groups []*targetgroup.Group) string
}

// addedJobs holds the added jobs, also while this node does not scrape.
type addedJobs struct {
	changed chan struct{}

	mu     sync.Mutex
	wanted map[string]*AddedJob
	dirty  map[string]bool // Run has not seen their last change.
}

// SetAdded adds or replaces the job of a name, or removes it if job is nil. It does not wait.
// The series of a removed job end with stale markers. No job of the Config may have the name.
func (s *Scraper) SetAdded(name string, job *AddedJob) {
	a := &s.added
	a.mu.Lock()
	defer a.mu.Unlock()
	if job == nil {
		delete(a.wanted, name)
	} else {
		a.wanted[name] = job
	}
	a.dirty[name] = true
	sleep.Wake(a.changed)
}

// HasAdded reports whether there is any added job.
func (s *Scraper) HasAdded() bool {
	s.added.mu.Lock()
	defer s.added.mu.Unlock()
	return len(s.added.wanted) > 0
}

// takeChanges returns the jobs that have changed since the last call, with nil for a removed one. With all it returns every job.
func (a *addedJobs) takeChanges(all bool) map[string]*AddedJob {
	a.mu.Lock()
	defer a.mu.Unlock()
	changes := map[string]*AddedJob{}
	if all {
		maps.Copy(changes, a.wanted)
	}
	for name := range a.dirty {
		changes[name] = a.wanted[name]
	}
	a.dirty = map[string]bool{}
	return changes
}

// AddedTargets counts the targets of an added job, those of other shards too. The reason says why it has none, or lacks some.
func (s *Scraper) AddedTargets(name string) (targets int, reason string) {
	if r := s.addedSet().runner(name); r != nil {
		return r.describe()
	}
	return 0, notStarted
}

// addedSet returns nil unless added jobs run.
func (s *Scraper) addedSet() *addedSet {
	if running := s.live.Load(); running != nil {
		return running.added.Load()
	}
	return nil
}

// addedSet runs the added jobs during one time in which this node scrapes.
type addedSet struct {
	session *session
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup              // runners and discoveries
	shared  map[string]*sharedDiscovery // only Run uses it

	mu      sync.Mutex
	runners map[string]*runner
}

// applyAdded follows the changes of added jobs. active says that this node scrapes.
func (r *session) applyAdded(ctx context.Context, active bool) {
	set := r.added.Load()
	changes := r.scraper.added.takeChanges(set == nil)
	if !active {
		r.stopAdded()
		return
	}
	if set == nil {
		set = &addedSet{session: r, shared: map[string]*sharedDiscovery{}, runners: map[string]*runner{}}
		set.ctx, set.cancel = context.WithCancel(ctx)
		r.added.Store(set)
	}
	for name, job := range changes {
		set.assign(name, job)
	}
	// Only now, so that a discovery goes on if one job has left it and another one has come.
	for key, d := range set.shared {
		if d.unused() {
			d.cancel()
			delete(set.shared, key)
		}
	}
}

// lastScrapeUpdates is after how many UpdateIntervals stopAdded cuts the running scrapes off.
const lastScrapeUpdates = 10

// stopAdded ends all added jobs without stale markers, and waits for their last scrapes.
func (r *session) stopAdded() {
	set := r.added.Swap(nil)
	if set == nil {
		return
	}
	set.cancel()
	// Any team may give its job a timeout of hours, for which neither a stop nor the next term shall wait.
	cut := time.AfterFunc(lastScrapeUpdates*r.scraper.options.UpdateInterval, func() {
		for _, runner := range set.list() {
			if job := runner.job.Load(); job != nil {
				job.cancel()
			}
		}
	})
	defer cut.Stop()
	set.running.Wait()
}

// assign hands a job, or nil, to the runner of its name.
func (a *addedSet) assign(name string, job *AddedJob) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.runners[name]
	if r == nil && job == nil {
		return
	}
	if r == nil {
		r = &runner{set: a, name: name, wake: make(chan struct{}, 1)}
		r.order.Store(&order{})
		a.runners[name] = r
		defer a.running.Go(r.run) // once it has its order
	}
	for _, d := range r.order.Load().all() {
		d.unsubscribe(r.wake)
	}
	next := &order{job: job, seed: a.session.seed}
	if job != nil {
		next.discoveries = a.subscribe(r, job.Discoveries)
		next.evidence = a.subscribe(r, job.Evidence)
	}
	r.order.Store(next)
	sleep.Wake(r.wake)
}

// subscribe has discoveries wake a runner, and starts those that do not run yet.
func (a *addedSet) subscribe(r *runner, configs map[string]discovery.Config) (all []*sharedDiscovery) {
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		if a.shared[key] == nil {
			a.shared[key] = a.startDiscovery(key, configs[key])
		}
		a.shared[key].subscribe(r.wake)
		all = append(all, a.shared[key])
	}
	return all
}

// release forgets a runner whose job is removed, and reports false if the job has come back meanwhile.
func (a *addedSet) release(r *runner) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.order.Load().job != nil {
		return false
	}
	delete(a.runners, r.name)
	return true
}

// runner returns that of a name, or nil. The set may be nil.
func (a *addedSet) runner(name string) *runner {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.runners[name]
}

// list returns the runners by name. The set may be nil.
func (a *addedSet) list() (all []*runner) {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(a.runners)) {
		all = append(all, a.runners[name])
	}
	return all
}
