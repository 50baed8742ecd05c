package scrape

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/util/logging"
	"github.com/prometheus/prometheus/util/osutil"
)

// targetSets are the discovered targets of each job.
type targetSets = map[string][]*targetgroup.Group

// session is discovery and scraping at work. Only the goroutine of Run changes it.
type session struct {
	scraper *Scraper
	metrics *targetMetrics
	found   *discovery.Manager
	cancel  context.CancelFunc // of discovery
	running sync.WaitGroup     // discovery and all loops

	configs     map[string]*config.ScrapeConfig
	failureLogs failureLogs
	seed        uint64     // spreads the scrapes of servers with the same targets
	sets        targetSets // the last update

	added atomic.Pointer[addedSet] // nil while this node does not scrape

	mu   sync.Mutex
	jobs map[string]*scrapeJob
}

func (s *Scraper) begin(ctx context.Context) (*session, error) {
	o := s.options
	sdMetrics, err := s.DiscoveryMetrics()
	if err != nil {
		return nil, err
	}
	r := &session{scraper: s, jobs: map[string]*scrapeJob{}}
	ctx, r.cancel = context.WithCancel(ctx)
	r.found = discovery.NewManager(ctx, o.Log, o.Registerer, sdMetrics, discovery.Name("scrape"), discovery.Updatert(o.UpdateInterval))
	if r.found == nil {
		r.cancel()
		return nil, errors.New("set up the discovery of targets")
	}
	r.metrics = newTargetMetrics(o.Registerer, r)
	r.running.Go(func() { _ = r.found.Run() }) // its error is that its context ended
	if o.Marks != nil {
		r.running.Go(func() { r.markTargets(ctx) })
	}
	return r, nil
}

// apply stops the jobs that c lacks and restarts those that it changes. New jobs start
// with the first update of their targets.
func (r *session) apply(c Config) error {
	s := r.scraper
	if c.loaded == nil {
		var err error
		if c, err = none(); err != nil {
			return err
		}
	}
	found, err := c.discoveries(&s.discoveryErrors)
	if err != nil {
		return err
	}
	s.jobErrors.configure(c)
	host := s.options.Host
	if host == "" {
		if host, err = osutil.GetFQDN(); err != nil {
			return err
		}
	}
	logs, err := openFailureLogs(c.loaded.ScrapeConfigs)
	if err != nil {
		return err
	}
	defer r.failureLogs.close(s.options.Log) // those before, once the jobs have the new ones
	r.failureLogs = logs
	r.seed = hashText(host + c.loaded.GlobalConfig.ExternalLabels.String())
	r.configs = map[string]*config.ScrapeConfig{}
	for _, job := range c.loaded.ScrapeConfigs {
		r.configs[job.JobName] = job
	}
	r.reloadJobs()
	s.discoveryErrors.forgetUnbuilt()
	if err := r.found.ApplyConfig(found); err != nil {
		return err
	}
	s.options.Log.Info("scrape configuration applied", "jobs", len(found))
	return s.jobErrors.reloadErrors() // the other jobs have their new settings
}

func (r *session) reloadJobs() {
	var all sync.WaitGroup
	for name, job := range r.jobs {
		c := r.configs[name]
		if c == nil {
			all.Go(job.stop)
			continue
		}
		job.failureLog.Store(r.failureLogs[c.ScrapeFailureLogFile])
		if reflect.DeepEqual(job.settings.config, c) {
			continue
		}
		all.Go(func() {
			r.metrics.reloads.Inc()
			if err := job.reload(c); err != nil {
				r.metrics.reloadsFailed.Inc()
				job.log.Error("scrape job not reloaded", "err", err)
				r.scraper.jobErrors.change(name, func(e *jobError) { e.reload = "the job keeps its earlier settings: " + err.Error() })
			}
		})
	}
	all.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.jobs, func(name string, _ *scrapeJob) bool { return r.configs[name] == nil })
}

// update gives each job its targets, and builds the jobs that do not run yet.
func (r *session) update(sets targetSets) {
	r.sets = sets
	var all sync.WaitGroup
	for name, groups := range sets {
		if r.jobs[name] == nil && r.configs[name] != nil {
			r.build(r.configs[name])
		}
		if job := r.jobs[name]; job != nil {
			all.Go(func() { job.update(groups) })
		}
	}
	all.Wait()
}

func (r *session) build(c *config.ScrapeConfig) {
	r.metrics.pools.Inc()
	job, err := newScrapeJob(r, c, r.seed)
	if err != nil {
		r.metrics.poolsFailed.Inc()
		r.scraper.options.Log.Error("scrape job not built", jobKey, c.JobName, "err", err)
		r.scraper.jobErrors.change(c.JobName, func(e *jobError) { e.build = "the job cannot be built and scrapes nothing: " + err.Error() })
		return
	}
	r.scraper.jobErrors.change(c.JobName, func(e *jobError) { e.build = "" })
	job.failureLog.Store(r.failureLogs[c.ScrapeFailureLogFile])
	r.mu.Lock()
	defer r.mu.Unlock()
	r.jobs[c.JobName] = job
}

// stop ends discovery and all loops. It returns when none writes any more.
func (r *session) stop() {
	r.cancel()
	for _, job := range r.jobs {
		r.running.Go(job.stop)
	}
	r.stopAdded()
	r.running.Wait()
	r.failureLogs.close(r.scraper.options.Log)
}

// allJobs returns the jobs that run, by name. Any goroutine may call it.
func (r *session) allJobs() map[string]*scrapeJob {
	all := map[string]*scrapeJob{}
	for _, runner := range r.added.Load().list() {
		if job := runner.job.Load(); job != nil {
			all[runner.name] = job
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(all, r.jobs)
	return all
}

// TargetsActive implements scrape.TargetsGatherer. Any goroutine may call it.
func (r *session) TargetsActive() map[string][]*scrape.Target {
	all := map[string][]*scrape.Target{}
	for name, job := range r.allJobs() {
		all[name] = job.active()
	}
	return all
}

// failureLogs are the open files of scrape_failure_log_file, by path.
type failureLogs map[string]*logging.JSONFileLogger

func openFailureLogs(jobs []*config.ScrapeConfig) (failureLogs, error) {
	logs := failureLogs{}
	for _, job := range jobs {
		path := job.ScrapeFailureLogFile
		if path == "" || logs[path] != nil {
			continue
		}
		file, err := logging.NewJSONFileLogger(path)
		if err != nil {
			logs.close(slog.New(slog.DiscardHandler)) // nothing was written
			return nil, fmt.Errorf("job %q: %w", job.JobName, err)
		}
		logs[path] = file
	}
	return logs, nil
}

func (f failureLogs) close(log *slog.Logger) {
	for _, path := range slices.Sorted(maps.Keys(f)) {
		if err := f[path].Close(); err != nil {
			log.Warn("close the log of failed scrapes failed", "file", path, "err", err)
		}
	}
}

// hashText is the hash from which Prometheus takes the instant of a scrape.
func hashText(text string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(text)) // it cannot fail
	return h.Sum64()
}
