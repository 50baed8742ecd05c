package fleettest

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
)

// target records the series of one scraped endpoint.
type target struct {
	fleet      *Fleet
	labels     labels.Labels
	earlyMilli int64
	// lost is a scrape that never reaches the database.
	lost int
	// present and resets say when the series exist, and at which scrapes the counters begin anew.
	present func(at int64) bool
	resets  []int
}

func (w *world) target(pairs ...string) target {
	return target{fleet: w.fleet, labels: labels.FromStrings(pairs...), earlyMilli: w.Int64N(int64(1000 * w.interval)),
		lost: w.IntN(len(w.ones) - 1), present: func(int64) bool { return true }}
}

func (t target) with(pairs ...string) target {
	t.labels = with(t.labels, pairs...)
	return t
}

func with(ls labels.Labels, pairs ...string) labels.Labels {
	b := labels.NewBuilder(ls)
	for pair := range slices.Chunk(pairs, 2) {
		b.Set(pair[0], pair[1])
	}
	return b.Labels()
}

func (t target) while(present func(at int64) bool, restarts ...int64) target {
	t.present = present
	t.resets = nil
	for _, at := range restarts {
		i, _ := slices.BinarySearch(t.fleet.times, at)
		t.resets = append(t.resets, i)
	}
	return t
}

// gauge records a series, with a stale marker wherever it stops.
func (t target) gauge(name string, at func(i int) float64) {
	times := t.fleet.times
	first := slices.IndexFunc(times, t.present)
	if first < 0 {
		return
	}
	values := make([]float64, len(times)-first)
	last := first
	for i := first; i < len(times); i++ {
		v := math.NaN()
		if t.present(times[i]) {
			v = at(i)
			last = i
			if i == t.lost && i > first {
				v = math.NaN()
			}
		} else if i == last+1 {
			v = math.Float64frombits(value.StaleNaN)
		}
		values[i-first] = v
	}
	t.fleet.Series = append(t.fleet.Series, Series{Labels: with(t.labels, "__name__", name), first: first, earlyMilli: t.earlyMilli,
		values: values[:min(len(values), last-first+2)]})
}

func (t target) constant(name string, v float64) { t.gauge(name, func(int) float64 { return v }) }

// counter records the sum of the increases between scrapes.
func (t target) counter(name string, increase func(i int) float64) {
	total := 0.0
	t.gauge(name, func(i int) float64 {
		if slices.Contains(t.resets, i) {
			total = 0
		}
		total += increase(i)
		return math.Round(1000*total) / 1000
	})
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
