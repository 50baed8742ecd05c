package scrape

import (
	"context"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/discovery/targetgroup"

	"github.com/varve-db/varve/internal/sleep"
)

const notStarted = "its discovery has just begun"

// runner keeps one added job at what its order and its discoveries say.
type runner struct {
	set  *addedSet
	name string
	wake chan struct{}

	order   atomic.Pointer[order]
	job     atomic.Pointer[scrapeJob] // nil until it is built
	outcome atomic.Pointer[outcome]
}

// order is what a runner is to scrape. Without a job it ends the series.
type order struct {
	job         *AddedJob
	discoveries []*sharedDiscovery
	evidence    []*sharedDiscovery
	seed        uint64
}

// outcome is what a runner has made of an order.
type outcome struct {
	order   *order
	targets int
	unbuilt string
	invalid string
	explain func() string
}

func (r *runner) run() {
	ctx, pause := r.set.ctx, r.set.session.scraper.options.UpdateInterval
	for sleep.On(ctx, r.wake) {
		o := r.order.Load()
		job := r.job.Load()
		switch {
		case o.job == nil:
			r.retire()
			if r.set.release(r) {
				return
			}
		case job != nil && !o.settled():
			// A discovery that has just begun lacks targets, whose loops would end and miss scrapes.
			sleep.Wake(r.wake)
		case !r.follow(o):
			sleep.OnFor(ctx, r.wake, retryUpdates*pause) // A certificate may be mounted meanwhile.
			sleep.Wake(r.wake)
		}
		sleep.For(ctx, pause)
	}
	if job := r.job.Load(); job != nil {
		job.stop()
	}
}

// follow builds or changes the job, and gives it its targets. It reports whether the job has the order's settings.
func (r *runner) follow(o *order) bool {
	result := &outcome{order: o}
	defer r.outcome.Store(result)
	job, err := r.configure(o)
	if err != nil {
		result.unbuilt = "the job cannot be built: " + err.Error()
		return false
	}
	groups := groupsOf(o.discoveries)
	job.added = o.job
	job.evidence = groupsOf(o.evidence)
	job.update(groups)
	result.targets = job.targets
	result.invalid = job.dropped.Load().invalid
	result.explain = sync.OnceValue(func() string { return o.job.Explain(groups) })
	return true
}

func (r *runner) configure(o *order) (*scrapeJob, error) {
	job := r.job.Load()
	if job == nil {
		built, err := newScrapeJob(r.set.session, o.job.Config, o.seed)
		r.job.Store(built)
		return built, err
	}
	if job.added == o.job || reflect.DeepEqual(job.settings.config, o.job.Config) {
		return job, nil
	}
	return job, job.reload(o.job.Config)
}

// retire stops the loops of a removed job, and lets them write their stale markers.
func (r *runner) retire() {
	job := r.job.Swap(nil)
	if job == nil {
		return
	}
	job.retired.Store(true)
	detach := context.AfterFunc(r.set.ctx, job.cancel)
	job.stopLoops()
	r.set.running.Go(func() {
		job.started.Wait()
		detach()
		job.cancel()
	})
}

func groupsOf(discoveries []*sharedDiscovery) (groups []*targetgroup.Group) {
	for _, d := range discoveries {
		groups = append(groups, d.snapshot()...)
	}
	return groups
}

func (o *order) all() []*sharedDiscovery { return slices.Concat(o.discoveries, o.evidence) }

// settled reports whether all discoveries have had the time to list their targets.
func (o *order) settled() bool {
	for _, d := range o.all() {
		if time.Now().Before(d.settles) {
			return false
		}
	}
	return true
}

// failures returns what keeps the job from scraping all its targets.
func (r *runner) failures() (all []Failure) {
	o := r.order.Load()
	add := func(cause Cause, text string) {
		if text != "" {
			all = append(all, Failure{r.name, cause, text})
		}
	}
	if result := r.outcome.Load(); result != nil && result.order == o {
		add(CauseJob, result.unbuilt)
		add(CauseTarget, result.invalid)
	}
	for _, d := range o.all() {
		if text := d.failure(); text != "" {
			add(CauseDiscovery, text)
			break
		}
	}
	return all
}

// describe implements Scraper.AddedTargets.
func (r *runner) describe() (targets int, reason string) {
	result := r.outcome.Load()
	if result == nil {
		return 0, notStarted
	}
	if failures := r.failures(); len(failures) > 0 {
		return result.targets, failures[0].Text
	}
	switch {
	case result.targets > 0:
		return result.targets, ""
	case result.order != r.order.Load() || !result.order.settled():
		return 0, notStarted
	}
	return 0, result.explain()
}
