package scrape

import (
	"maps"
	"sync"
	"time"

	"github.com/prometheus/prometheus/scrape"

	"github.com/varve-db/varve/series"
)

// details explain the reasons for which the loop or a transaction refuses a sample.
var details = map[series.Reason]string{
	reasonDuplicate:          "the series already has a sample at this time, and the first one counts",
	reasonOutOfOrder:         "the series already has a newer sample",
	series.ReasonTooFarAhead: "the timestamp is more than 10m ahead of the clock",
}

// Refused is what was left out of a target's successful scrapes.
type Refused struct {
	// Samples counts floats and histograms since the target was discovered.
	Samples int
	// Last is what the latest scrape with a refusal lost, and At is when.
	Last series.Refusals
	At   time.Time
}

// refusedByTarget has an entry for each target with a refusal, until the sweep after
// the target has gone.
type refusedByTarget struct {
	mu        sync.Mutex
	committed map[*scrape.Target]Refused
}

func newRefusedByTarget() *refusedByTarget {
	return &refusedByTarget{committed: map[*scrape.Target]Refused{}}
}

// commit records the refusals of a stored scrape, which nobody may change afterwards.
func (r *refusedByTarget) commit(target *scrape.Target, list series.Refusals, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	samples := r.committed[target].Samples
	for _, one := range list.All() {
		samples += one.Samples + one.Histograms
	}
	r.committed[target] = Refused{Samples: samples, Last: list, At: now}
}

func (r *refusedByTarget) get(target *scrape.Target) Refused {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.committed[target]
}

// sweep forgets the targets that are not active.
func (r *refusedByTarget) sweep(active map[string][]*scrape.Target) {
	stays := map[*scrape.Target]bool{}
	for _, pool := range active {
		for _, target := range pool {
			stays[target] = true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.committed, func(target *scrape.Target, _ Refused) bool { return !stays[target] })
}
