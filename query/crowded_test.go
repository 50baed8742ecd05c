package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
)

// daysOfPods has punctual counters that live for minutes or days. Some miss a scrape, are scraped late once, or
// get a sample long after. The last hours are not sealed.
func daysOfPods() *world {
	r := rand.New(rand.NewPCG(1, 1))
	w := &world{interval: 60_000, from: 1_700_006_400_000, width: 24 * time.Hour, batches: []afterBatch{thenSeal, thenNothing}}
	w.to = w.from + 4*day
	for pod := range 60 {
		born := w.from + max(0, r.Int64N(5*day)-day)/w.interval*w.interval + int64(pod%3)
		dies := min(born+pick(r, []int64{hour / 6, 10 * hour, 2 * day, 4 * day}), w.to)
		odd := born + r.Int64N(dies-born)/w.interval*w.interval
		s := &worldSeries{labels: labels.FromStrings("__name__", "c_total", "pod", fmt.Sprint(pod))}
		for at := born; at <= dies; at += w.interval {
			sample := worldSample{time: at, value: float64((at - born) / 997)}
			switch {
			case at == dies:
				sample.value = math.Float64frombits(value.StaleNaN)
			case at == odd && pod%5 == 0:
				continue
			case at == odd && pod%5 == 1:
				sample.time += 5
			}
			if at > w.to-3*hour || at == odd && pod%5 == 2 {
				sample.batch = 1
			}
			s.samples = append(s.samples, sample)
		}
		w.series = append(w.series, s)
	}
	return w
}

// TestAnswersWithACrowdedTimesCache gives the cache of timestamps so little room that it keeps only the rhythms of most
// columns, or begins anew within a query. Each query comes three times, since a join of timestamps is made at the second.
func TestAnswersWithACrowdedTimesCache(t *testing.T) {
	w := daysOfPods()
	db := w.load(t)
	defer func() { _ = db.Close() }()
	from, e, end := Local(db, series.DefaultTenant), New(Options{}), time.UnixMilli(w.to)
	for _, r := range []Request{
		{Query: `c_total`, Start: time.UnixMilli(w.from), End: end, Step: 47 * time.Minute},
		{Query: `rate(c_total[20m])`, Start: end.Add(-70 * time.Hour), End: end.Add(-9 * time.Hour), Step: time.Hour},
		{Query: `timestamp(c_total)`, Start: end.Add(-30 * time.Hour), End: end, Step: 31 * time.Minute},
		{Query: `timestamp(c_total)`, Start: end.Add(-41 * time.Hour)},
		{Query: `increase(c_total[90h])`, Start: end},
		{Query: `quantile_over_time(0.9, c_total[30h])`, Start: end.Add(-20 * time.Hour)},
	} {
		reference := r
		reference.Reference = true
		want := ask(t.Context(), e, from, reference)
		if len(want.points) == 0 {
			t.Fatalf("%s has no points: %s", r.Query, want.err)
		}
		for _, bytes := range []int64{0, 8 << 10, 64 << 10, 512 << 10, 64 << 20} {
			for _, c := range db.Caches() {
				c.Resize(0)
				c.Resize(bytes)
			}
			for turn := range 3 {
				if how := difference(want, ask(t.Context(), e, from, r)); how != "" {
					t.Errorf("%s with %d bytes, turn %d: %s", r.Query, bytes, turn, how)
				}
			}
		}
	}
}
