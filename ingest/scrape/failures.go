package scrape

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/discovery/targetgroup"
)

// Cause says which part of a job has failed.
type Cause string

// The causes of a Failure.
const (
	CauseJob       Cause = "job"       // it cannot be built, or not by the new configuration
	CauseTarget    Cause = "target"    // a target is invalid after relabelling
	CauseFile      Cause = "file"      // a file of file_sd_configs cannot be read
	CauseDiscovery Cause = "discovery" // another discovery cannot be built, or its last refresh failed
)

// Failure is a reason why a job lacks targets. These have no series up.
type Failure struct {
	Job   string
	Cause Cause
	Text  string
}

// retryUpdates is after how many UpdateIntervals a job that could not be built is
// tried again. It is also how long the scraper is given to act on an update.
const retryUpdates = 10

// jobErrors holds what Prometheus's scraper has logged about the configured jobs.
type jobErrors struct {
	mu     sync.Mutex
	config Config
	byJob  map[string]jobError
}

type jobError struct {
	build, reload, target string
	// doubted is when the first update of targets came after target was logged. The
	// scraper logs an invalid target at each update, and nothing once it is valid.
	doubted time.Time
}

// configure forgets the jobs that are gone, and the errors of the reload before.
func (j *jobErrors) configure(c Config) {
	j.mu.Lock()
	defer j.mu.Unlock()
	kept := map[string]jobError{}
	for _, job := range c.JobNames() {
		e := j.byJob[job]
		e.reload = ""
		kept[job] = e
	}
	j.config, j.byJob = c, kept
}

// logged takes an error message of Prometheus's scraper.
func (j *jobErrors) logged(job, message, text string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, configured := j.byJob[job]
	if !configured {
		return
	}
	switch message {
	case "error creating new scrape pool":
		e.build = "the job cannot be built and scrapes nothing: " + text
	case "error reloading scrape pool":
		e.reload = "the job keeps its earlier settings: " + text
	case "Creating target failed":
		e.target, e.doubted = "a target is invalid and is not scraped: "+adviseAddress(text), time.Time{}
	}
	j.byJob[job] = e
}

// updated notes that the scraper gets an update of all targets.
func (j *jobErrors) updated(now time.Time) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for job, e := range j.byJob {
		if e.doubted.IsZero() {
			e.doubted = now
			j.byJob[job] = e
		}
	}
}

// reloadErrors returns why jobs keep their earlier settings, or nil.
func (j *jobErrors) reloadErrors() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	var errs []error
	for _, job := range j.config.JobNames() {
		if text := j.byJob[job].reload; text != "" {
			errs = append(errs, fmt.Errorf("job %q: %s", job, text))
		}
	}
	return errors.Join(errs...)
}

// Failures returns what keeps jobs from scraping at present, in the order of the jobs.
func (s *Scraper) Failures() (all []Failure) {
	j := &s.jobErrors
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, job := range j.config.orDefault().ScrapeConfigs {
		add := func(cause Cause, text string) {
			if text != "" {
				all = append(all, Failure{job.JobName, cause, text})
			}
		}
		e := j.byJob[job.JobName]
		add(CauseJob, e.build)
		add(CauseJob, e.reload)
		if e.doubted.IsZero() || time.Since(e.doubted) < retryUpdates*s.options.UpdateInterval {
			add(CauseTarget, e.target)
		}
		add(CauseDiscovery, s.discoveryErrors.first(job.ServiceDiscoveryConfigs))
		if err := s.files.Err(job.ServiceDiscoveryConfigs); err != nil {
			add(CauseFile, "a target file cannot be read, its last targets stay: "+err.Error())
		}
	}
	return all
}

// unbuilt forgets the errors of the jobs that were built after all, and reports
// whether any is left.
func (j *jobErrors) unbuilt(built []string) (left bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, job := range built {
		if e := j.byJob[job]; e.build != "" {
			e.build = ""
			j.byJob[job] = e
		}
	}
	for _, e := range j.byJob {
		left = left || e.build != ""
	}
	return left
}

// targetSets are the discovered targets of each job.
type targetSets = map[string][]*targetgroup.Group

// forward passes discovered targets to the scraper until ctx ends. It repeats the last
// ones while a job cannot be built: the scraper tries that only at an update, and a
// certificate may have been mounted since.
func (s *Scraper) forward(ctx context.Context, r *session, to chan<- targetSets) {
	retry := time.NewTicker(retryUpdates * s.options.UpdateInterval)
	defer retry.Stop()
	var sets targetSets
	for {
		select {
		case <-ctx.Done():
			return
		case update, open := <-r.found.SyncCh():
			if !open {
				return
			}
			sets = update
		case <-retry.C:
			if !s.jobErrors.unbuilt(r.targets.ScrapePools()) {
				continue
			}
		}
		s.jobErrors.updated(time.Now())
		select {
		case <-ctx.Done():
			return
		case to <- sets:
		}
	}
}

func (s *Scraper) registerFailures() {
	for _, cause := range []Cause{CauseJob, CauseTarget, CauseFile, CauseDiscovery} {
		s.options.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "varve_scrape_failed_jobs", Help: "Jobs that cannot be built, have an invalid target, cannot read a target file, or whose discovery fails.",
			ConstLabels: prometheus.Labels{"cause": string(cause)},
		}, func() (n float64) {
			for _, f := range s.Failures() {
				if f.Cause == cause {
					n++
				}
			}
			return n
		}))
	}
}
