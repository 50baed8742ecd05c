package scrape

import (
	"errors"
	"fmt"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/filesd"
)

// Cause says which part of a job has failed.
type Cause string

// The causes of a Failure.
const (
	CauseJob       Cause = "job"       // it cannot be built, or not by the new configuration
	CauseTarget    Cause = "target"    // a target is invalid after relabelling
	CauseFile      Cause = "file"      // a file of file_sd_configs cannot be read
	CauseDiscovery Cause = "discovery" // another discovery cannot be built, or fails
)

// Failure is a reason why a job lacks targets. These have no series up.
type Failure struct {
	Job   string
	Cause Cause
	Text  string
}

// retryUpdates is after how many UpdateIntervals a job that could not be built is
// tried again.
const retryUpdates = 10

// jobErrors holds the errors of the configured jobs.
type jobErrors struct {
	mu     sync.Mutex
	config Config
	byJob  map[string]jobError
}

type jobError struct{ build, reload, target string }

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

// change changes the errors of a job, if it is configured.
func (j *jobErrors) change(job string, do func(*jobError)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if e, configured := j.byJob[job]; configured {
		do(&e)
		j.byJob[job] = e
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
		add(CauseTarget, e.target)
		add(CauseDiscovery, s.discoveryErrors.first(job.ServiceDiscoveryConfigs))
		switch err := s.files.Err(job.ServiceDiscoveryConfigs); {
		case err == nil:
		case !filesd.Partial(err):
			add(CauseFile, "a target file cannot be read, its last targets stay: "+err.Error())
		case !j.config.loaded.warnOfIgnored:
			add(CauseFile, "a target file is read only in part: "+err.Error())
		}
	}
	for _, r := range s.addedSet().list() {
		all = append(all, r.failures()...)
	}
	return all
}

// unbuilt reports whether any job could not be built.
func (j *jobErrors) unbuilt() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, e := range j.byJob {
		if e.build != "" {
			return true
		}
	}
	return false
}

// CountFailures adds to the metric of failed jobs what keeps jobs from being added, such as a refused monitor.
func (s *Scraper) CountFailures(count func(Cause) int) { s.otherFailures.Store(&count) }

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
			if other := s.otherFailures.Load(); other != nil {
				n += float64((*other)(cause))
			}
			return n
		}))
	}
}
