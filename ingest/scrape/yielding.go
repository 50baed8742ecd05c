package scrape

import (
	"sync"

	"github.com/varve-db/varve/internal/sleep"
)

// urlClaims lets the jobs of Options.Yielding leave a URL to the added jobs that have it. Otherwise a pod that
// has both annotations and a monitor would be scraped twice, and sums would double.
type urlClaims struct {
	// changed tells Run that a yielding job has to gain or lose a target.
	changed chan struct{}

	mu      sync.Mutex
	counts  map[string]int // how many targets of added jobs have a URL
	claimed map[*scrapeJob][]string
	offered map[*scrapeJob]map[string]bool // the URLs of yielding jobs, yielded or not
}

func newURLClaims() *urlClaims {
	return &urlClaims{
		changed: make(chan struct{}, 1), counts: map[string]int{},
		claimed: map[*scrapeJob][]string{}, offered: map[*scrapeJob]map[string]bool{},
	}
}

// claim replaces the URLs of an added job.
func (c *urlClaims) claim(j *scrapeJob, targets map[uint64]discovered) {
	var urls []string
	for _, t := range targets {
		urls = append(urls, t.URL().String())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, url := range urls {
		c.counts[url]++
		if c.counts[url] == 1 {
			c.noteChangeLocked(url)
		}
	}
	c.releaseLocked(j)
	c.claimed[j] = urls
}

// yield removes the claimed URLs from the targets of a yielding job.
func (c *urlClaims) yield(j *scrapeJob, targets map[uint64]discovered) {
	offered := make(map[string]bool, len(targets))
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, t := range targets {
		url := t.URL().String()
		offered[url] = true
		if c.counts[url] > 0 {
			delete(targets, key)
		}
	}
	c.offered[j] = offered
}

// forget follows the end of any job.
func (c *urlClaims) forget(j *scrapeJob) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.releaseLocked(j)
	delete(c.offered, j)
}

func (c *urlClaims) releaseLocked(j *scrapeJob) {
	for _, url := range c.claimed[j] {
		c.counts[url]--
		if c.counts[url] == 0 {
			delete(c.counts, url)
			c.noteChangeLocked(url)
		}
	}
	delete(c.claimed, j)
}

func (c *urlClaims) noteChangeLocked(url string) {
	for _, offered := range c.offered {
		if offered[url] {
			sleep.Wake(c.changed)
		}
	}
}

// updateYielding gives the yielding jobs their last targets again.
func (r *session) updateYielding() {
	for _, name := range r.scraper.options.Yielding {
		if job := r.jobs[name]; job != nil {
			job.update(r.sets[name])
		}
	}
}
