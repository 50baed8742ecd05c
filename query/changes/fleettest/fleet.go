package fleettest

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
)

// Marking says how the range of a question fits the incident.
type Marking string

// The ways in which users mark a range.
const (
	Exact Marking = "exact" // It begins within two minutes of the onset.
	Wide  Marking = "wide"  // It begins 20 to 45 minutes early, and the fault may end inside it.
	Late  Marking = "late"  // It begins 35 minutes late, as from an alert.
)

// Options choose a fleet. Only Kind is required.
type Options struct {
	Seed uint64
	// Kind is one of Faults or Harmless.
	Kind string
	// Marking is by default the next one with each seed.
	Marking Marking
	// End is the end of the samples and of the question; by default some time on 9 January 2030.
	End time.Time
	// Interval lies between two scrapes. The default and the most is a minute.
	Interval time.Duration
	// History is how long before End the samples begin: 2 to 23 hours, by default 6.
	// The same hours of the day before have samples too, unless OneDay is set.
	History time.Duration
	OneDay  bool
	// Series is the least number of series. The default gives about 1,000.
	Series int
}

// Fleet is the samples, a question about them, and the true answer.
type Fleet struct {
	Question Question
	// Causes is empty if nothing is wrong.
	Causes []Cause
	// Rollouts and Scalings include the harmless ones.
	Rollouts []Rollout
	Scalings []Scaling
	Series   []Series `json:"-"`

	times []int64 // of the scrapes, in seconds
}

// Question is what a user asks.
type Question struct {
	Query      string
	Start, End time.Time
	Marking    Marking
}

// Series is one time series.
type Series struct {
	Labels labels.Labels

	first      int       // the scrape of values[0]
	earlyMilli int64     // Each target has its own offset.
	values     []float64 // A NaN is no sample, unless it is a stale marker.
	histograms []*histogram.FloatHistogram
}

// New generates a fleet.
func New(o Options) (*Fleet, error) {
	all := slices.Concat(faults, harmless)
	k := slices.IndexFunc(all, func(i incident) bool { return i.name == o.Kind })
	if k < 0 {
		return nil, fmt.Errorf("no incident is called %q: choose from %v", o.Kind, names(all))
	}
	name := fnv.New64()
	_, _ = name.Write([]byte(o.Kind))
	r := dice{rand.New(rand.NewPCG(o.Seed, name.Sum64()))}
	o.Marking = cmp.Or(o.Marking, []Marking{Exact, Wide, Late}[(o.Seed+uint64(k))%3])
	o.End = cmp.Or(o.End, time.Date(2030, 1, 9, 0, 0, r.IntN(day), 0, time.UTC))
	o.Interval = cmp.Or(o.Interval, time.Minute)
	o.History = cmp.Or(o.History, 6*time.Hour)

	w := newWorld(o, r)
	all[k].plant(w)
	if len(w.fleet.Causes) > 0 {
		w.distract()
	}
	w.scrape()
	return w.fleet, nil
}

// Faults lists the kinds of incidents that have a cause.
func Faults() []string { return names(faults) }

// Harmless lists the kinds in which nothing is wrong.
func Harmless() []string { return names(harmless) }

func names(incidents []incident) (list []string) {
	for _, i := range incidents {
		list = append(list, i.name)
	}
	return list
}
