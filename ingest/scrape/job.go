package scrape

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/util/logging"
)

// jobKey is the attribute that names a job in the log.
const jobKey = "scrape_pool"

// scrapeJob keeps one loop running for each target of a job. One goroutine at a time
// calls update, reload and stop.
type scrapeJob struct {
	session *session
	name    string
	log     *slog.Logger
	seed    uint64
	// ctx ends after the last scrape of the job. Loops that wait to write stale markers give up then.
	ctx      context.Context
	cancel   context.CancelFunc
	settings *jobSettings
	targets  int            // of all shards
	started  sync.WaitGroup // its loops, until they have written their stale markers

	// added is nil for a job of the Config.
	added    *AddedJob
	evidence []*targetgroup.Group // of AddedJob.Evidence
	// barren has the groups of an added job of which its settings drop every target. Most groups of a namespace
	// belong to other monitors, and would be relabeled again whenever any pod changes.
	barren map[*targetgroup.Group]bool
	// retired says that the job is removed, and its series end.
	retired atomic.Bool

	failureLog atomic.Pointer[logging.JSONFileLogger]
	// overLimit is the error with which all scrapes fail while there are too many targets.
	overLimit atomic.Pointer[error]
	dropped   atomic.Pointer[dropped]

	mu    sync.Mutex // for writes, and for reads by other goroutines
	loops map[uint64]*loop
	// elsewhere has the keys of the targets that fall to other shards.
	elsewhere map[uint64]bool
}

func newScrapeJob(r *session, c *config.ScrapeConfig, seed uint64) (*scrapeJob, error) {
	settings, err := newJobSettings(c, r.scraper.options.HTTP, r.scraper.options.Features)
	if err != nil {
		return nil, err
	}
	j := &scrapeJob{session: r, name: c.JobName, log: r.scraper.options.Log.With(jobKey, c.JobName), seed: seed, settings: settings}
	j.ctx, j.cancel = context.WithCancel(context.Background())
	j.dropped.Store(&dropped{config: c})
	r.metrics.jobs.targetLimit.WithLabelValues(j.name).Set(float64(c.TargetLimit))
	return j, nil
}

// update starts loops for new targets and stops those of targets that are gone or fall to another
// shard. It returns when these have ended their last scrape, so that a target that comes back cannot
// overtake it.
func (j *scrapeJob) update(groups []*targetgroup.Group) {
	began := time.Now()
	wanted := j.relabel(groups)
	if s := j.session.scraper; j.added != nil {
		s.urls.claim(j, wanted)
	} else if slices.Contains(s.options.Yielding, j.name) {
		s.urls.yield(j, wanted)
	}
	j.targets = len(wanted)
	j.checkLimit(j.targets)
	loops := make(map[uint64]*loop, len(wanted))
	builder := labels.NewBuilder(labels.EmptyLabels())
	elsewhere := map[uint64]bool{}
	for key, target := range wanted {
		l := j.loops[key]
		if !j.session.scraper.keeps(target.Target, builder) {
			elsewhere[key] = true
			if l != nil {
				l.moved.Store(true)
			}
			continue
		}
		if l == nil {
			l = j.start(key, target.Target, nil, nil)
		}
		l.target.SetScrapeConfig(j.settings.config, target.own, target.group)
		loops[key] = l
	}
	j.replace(loops, elsewhere)
	j.settings.keepSockets(loops)
	j.session.metrics.jobs.synced(j.name, len(loops), time.Since(began))
}

// discovered is a target with the labels that discovery gave it and its group.
type discovered struct {
	*scrape.Target
	own, group model.LabelSet
}

// relabel returns the targets to scrape by their keys, and records the dropped and invalid ones.
func (j *scrapeJob) relabel(groups []*targetgroup.Group) map[uint64]discovered {
	c, builder := j.settings.config, labels.NewBuilder(labels.EmptyLabels())
	wanted, barren := map[uint64]discovered{}, map[*targetgroup.Group]bool{}
	failed := j.session.metrics.jobs.syncFailed.WithLabelValues(j.name)
	left := &dropped{config: c}
	admit := func(labels.Labels) error { return nil }
	if j.added != nil {
		admit = j.added.Guard(slices.Concat(groups, j.evidence))
	}
	for _, group := range groups {
		before, known := left.count, j.barren[group]
		for i, own := range group.Targets {
			if known {
				left.add(own, group.Labels)
				continue
			}
			ls, err := scrape.PopulateLabels(builder, c, own, group.Labels)
			if err != nil {
				err = fmt.Errorf("instance %d in group %s: %w", i, group, err)
				failed.Inc()
				j.log.Error("scrape target is invalid", "err", err)
				left.invalid = "a target is invalid and is not scraped: " + adviseAddress(err.Error())
				continue
			}
			if ls.IsEmpty() {
				left.add(own, group.Labels)
				continue
			}
			if err := admit(ls); err != nil {
				left.invalid = "a target is refused and is not scraped: " + err.Error()
				continue
			}
			target := scrape.NewTarget(ls, c, own, group.Labels)
			wanted[hashText(fmt.Sprintf("%016d%s", ls.Hash(), target.URL()))] = discovered{target, own, group.Labels}
		}
		if j.added != nil && left.count-before == len(group.Targets) {
			barren[group] = true
		}
	}
	j.barren = barren
	j.session.scraper.jobErrors.change(j.name, func(e *jobError) { e.target = left.invalid })
	j.dropped.Store(left)
	return wanted
}

// reload restarts all loops with another configuration. If it fails, they go on as they are.
func (j *scrapeJob) reload(c *config.ScrapeConfig) error {
	began, old := time.Now(), j.settings
	settings, err := newJobSettings(c, j.session.scraper.options.HTTP, j.session.scraper.options.Features)
	if err != nil {
		return err
	}
	j.settings = settings
	j.barren = nil
	j.session.metrics.jobs.targetLimit.WithLabelValues(j.name).Set(float64(c.TargetLimit))
	j.checkLimit(j.targets)
	same := sameSeries(*old.config, *c)
	loops := make(map[uint64]*loop, len(j.loops))
	for key, before := range j.loops {
		var kept *cache
		if same {
			kept = before.cache
			before.succeeded.Store(true)
		}
		loops[key] = j.start(key, before.target, kept, before.stopped)
	}
	j.replace(loops, j.elsewhere)
	old.closeConnections()
	j.session.metrics.reloadSeconds.WithLabelValues(time.Duration(c.ScrapeInterval).String()).Observe(time.Since(began).Seconds())
	return nil
}

// sameSeries reports whether two configurations differ only in what cannot change a series.
func sameSeries(a, b config.ScrapeConfig) bool {
	for _, c := range []*config.ScrapeConfig{&a, &b} {
		c.ScrapeInterval = 0
		c.ScrapeTimeout = 0
		c.SampleLimit = 0
		c.HTTPClientConfig = commonconfig.HTTPClientConfig{}
	}
	return reflect.DeepEqual(a, b)
}

func (j *scrapeJob) checkLimit(targets int) {
	limit := int(j.settings.config.TargetLimit)
	if limit == 0 || targets <= limit {
		j.overLimit.Store(nil)
		return
	}
	j.session.metrics.overTargetLimit.Inc()
	err := fmt.Errorf("target_limit exceeded (number of targets: %d, limit: %d)", targets, limit)
	j.overLimit.Store(&err)
}

// start runs a loop once after is closed, unless that is nil. kept is the cache of the
// loop before it, or nil.
func (j *scrapeJob) start(key uint64, target *scrape.Target, kept *cache, after <-chan struct{}) *loop {
	l := newLoop(j, target, kept)
	var counted int64
	if l.interval < l.scraper.options.Lookback {
		counted = 1
	}
	l.scraper.unended.Add(counted)
	j.started.Add(1)
	j.session.running.Go(func() {
		defer j.started.Done()
		defer l.scraper.unended.Add(-counted)
		if after != nil {
			<-after
		}
		l.run(key)
		l.free()
	})
	return l
}

// replace makes loops those of the job. It stops the others and waits for their last scrapes.
func (j *scrapeJob) replace(loops map[uint64]*loop, elsewhere map[uint64]bool) {
	j.mu.Lock()
	old := j.loops
	j.loops = loops
	j.elsewhere = elsewhere
	j.mu.Unlock()
	var ending []*loop
	for key, l := range old {
		if loops[key] != l {
			close(l.stop)
			ending = append(ending, l)
		}
	}
	for _, l := range ending {
		<-l.stopped
	}
}

// stop ends all loops without stale markers.
func (j *scrapeJob) stop() {
	j.stopLoops()
	j.cancel()
}

// stopLoops returns after the last scrape. The loops write stale markers until the job's context ends.
func (j *scrapeJob) stopLoops() {
	j.replace(nil, j.elsewhere)
	j.session.scraper.urls.forget(j)
	j.settings.closeConnections()
	j.session.metrics.jobs.forget(j.name)
}

// hasTarget reports whether any shard is to scrape a target.
func (j *scrapeJob) hasTarget(key uint64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.elsewhere[key] || j.loops[key] != nil
}

func (j *scrapeJob) active() []*scrape.Target {
	j.mu.Lock()
	defer j.mu.Unlock()
	targets := make([]*scrape.Target, 0, len(j.loops))
	for _, l := range j.loops {
		targets = append(targets, l.target)
	}
	return targets
}

func (j *scrapeJob) droppedTargets() (kept []*scrape.Target, count int) {
	d := j.dropped.Load()
	for _, t := range d.kept {
		kept = append(kept, t.target(d.config))
	}
	return kept, d.count
}
