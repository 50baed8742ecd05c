package query

import (
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
)

// TestUsageCountsWhatWasSentAndWhatADeletionRemoves uses random worlds: late and repeated
// samples, histograms and stale markers, in memory, flushed and sealed.
//
//test:unraced
func TestUsageCountsWhatWasSentAndWhatADeletionRemoves(t *testing.T) {
	for seed := range uint64(10) {
		w, random := newWorld(seed), rand.New(rand.NewPCG(seed, 1))
		db := w.load(t)
		count := func(d tsdb.Deletion) (found, samples uint64) {
			got := map[string]series.Usage{}
			_, err := local.New(db, series.DefaultTenant).Usage(t.Context(), d.Min, d.Max, d.Selectors, func(ls labels.Labels, use series.Usage) error {
				got[ls.String()] = series.Usage{Samples: use.Samples, First: use.First, Last: use.Last}
				found, samples = found+1, samples+uint64(use.Samples)
				return nil
			})
			if want := w.sentUsage(d); err != nil || !maps.Equal(got, want) || int(found) != len(want) {
				t.Fatalf("seed %d, %+v: %v\ngot  %v\nwant %v", seed, d, err, got, want)
			}
			return found, samples
		}
		count(tsdb.Deletion{Min: math.MinInt64, Max: math.MaxInt64})
		one := pick(random, w.series)
		for len(one.samples) == 0 {
			one = pick(random, w.series)
		}
		a, b := pick(random, one.samples).time, pick(random, one.samples).time
		d := tsdb.Deletion{Tenant: series.DefaultTenant, Min: min(a, b), Max: max(a, b)}
		one.labels.Range(func(l labels.Label) { // selectors that overlap
			d.Selectors = append(d.Selectors, []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value)})
		})
		found, samples := count(d)
		if report, err := db.Delete(t.Context(), d); err != nil || report.Series != found || report.Samples != samples {
			t.Errorf("seed %d: counted %d series and %d samples, deleted %+v: %v", seed, found, samples, report, err)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// sentUsage counts the distinct timestamps that were sent for each selected series.
func (w *world) sentUsage(d tsdb.Deletion) map[string]series.Usage {
	type sample struct {
		name string
		time int64
	}
	all, seen := map[string]series.Usage{}, map[sample]bool{}
	for _, s := range w.series {
		name, selected := s.labels.String(), len(d.Selectors) == 0
		for _, ms := range d.Selectors {
			selected = selected || labels.Selector(ms).Matches(s.labels)
		}
		for _, x := range s.samples {
			if !selected || x.time < d.Min || x.time > d.Max || seen[sample{name, x.time}] {
				continue
			}
			seen[sample{name, x.time}] = true
			use, known := all[name]
			if !known {
				use.First, use.Last = x.time, x.time
			}
			all[name] = series.Usage{Samples: use.Samples + 1, First: min(use.First, x.time), Last: max(use.Last, x.time)}
		}
	}
	return all
}
