package block

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
)

const copiedWidth = 3 * digestWidth

type copiedSeries struct {
	labels    series.Labels
	samples   chunks.Columns
	exemplars []head.Exemplar
}

// drawSeries returns series that share timestamps in whole or in part, and have equal columns,
// buckets, starts, histograms and exemplars.
func drawSeries(r *rand.Rand) (all []*copiedSeries) {
	n, count := 60, 2+r.IntN(300)
	if r.IntN(8) == 0 {
		n, count = 2500, 2+r.IntN(10)
	}
	bucket := make([]float64, n)
	for i := range count {
		s := &copiedSeries{labels: encoded("__name__", fmt.Sprintf("m%04d", i*i/900), "i", fmt.Sprintf("%03d", i/3), "le", fmt.Sprint(i%3))}
		c, kind, first, end, phase := &s.samples, r.IntN(10), 0, n, 0
		switch r.IntN(8) {
		case 0, 1:
			first = r.IntN(n)
			end = first + 1 + r.IntN(n-first)
		case 2:
			phase = r.IntN(30)
		}
		for k := first; k < end && kind > 0; k++ {
			at := sealedID.Start + int64(k*(copiedWidth/n)+phase)
			if kind == 1 || kind == 2 && k/25%2 == 0 {
				h := &histogram.Histogram{Count: uint64(k), Sum: float64(i), PositiveSpans: []histogram.Span{{Length: 1}}, PositiveBuckets: []int64{int64(k)}}
				c.Histograms = append(c.Histograms, chunks.Sample{Time: at, Histogram: chunks.AppendHistogram(nil, h)})
				continue
			}
			if kind > 5 {
				bucket[k] += float64(r.IntN(2))
			}
			c.Times = append(c.Times, at)
			c.Values = append(c.Values, bucket[k]+float64(k*k*7919%1009))
			if kind%3 == 0 {
				c.Starts = append(c.Starts, at-int64(kind))
			}
		}
		for k := int64(0); k < 2 && (kind == 0 || r.IntN(10) == 0); k++ {
			s.exemplars = append(s.exemplars, head.Exemplar{Timestamp: sealedID.Start + k*digestWidth + r.Int64N(digestWidth), Value: float64(i)})
		}
		all = append(all, s)
	}
	return all
}

func sealSeries(t *testing.T, all []*copiedSeries, plan Slices) *Reader {
	store := memkv.New(memkv.Options{})
	w := NewSealWriter(store, sealedID, copiedWidth, plan, column.Fast)
	for _, s := range all {
		if err := w.Add(s.labels, &s.samples, s.exemplars); err != nil {
			t.Fatal(err)
		}
	}
	return NewReader(store, finish(t, store, w))
}

// contentOf returns all that does not depend on how cells and columns are cut. Verify ties the
// digests to the samples.
func contentOf(t *testing.T, r *Reader) map[string]any {
	if v := verify(t, r.store); v.Damaged > 0 {
		t.Fatal(v.Damage[0].Reason)
	}
	f := r.generation.Flushes[0]
	content := map[string]any{"summary": fmt.Sprint(f.NewSeries, f.Samples, f.Exemplars, f.MinTime, f.MaxTime, f.Sealed.Digests)}
	for _, m := range f.Sealed.Metrics {
		content[m.Name] = [2]uint64{m.Series, m.Samples}
	}
	for _, family := range []byte{familyLabels, familyPostings, familyExemplars} {
		err := kv.Each(r.store, r.key(family), r.key(family+1), func(key, row []byte) error {
			content[string(key)] = string(row)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return content
}

// strayTimes returns the stored timestamps that no sample has.
func strayTimes(t *testing.T, r *Reader, all []*copiedSeries) []int64 {
	stored := map[int64]bool{}
	var v verifier
	err := kv.Each(r.store, r.key(familyTimes), r.key(familyTimes+1), func(_, row []byte) error {
		times, err := v.decodeTimes(row)
		for _, at := range times {
			stored[at] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		for _, at := range s.samples.Times {
			delete(stored, at)
		}
		for _, h := range s.samples.Histograms {
			delete(stored, h.Time)
		}
	}
	return slices.Collect(maps.Keys(stored))
}

func noStep(int, int) error { return nil }

// TestCopyEqualsASealOfWhatStays copies each generation three times in a row.
//
//test:unraced
func TestCopyEqualsASealOfWhatStays(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_COPY_SEEDS", 8, 1000)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 4))
			all, count := drawSeries(r), 1+r.IntN(3)
			plan := Slices{Start: sealedID.Start, Width: copiedWidth / int64(count), Count: count}
			from := sealSeries(t, all, plan)
			for range 3 {
				middle := sealedID.Start + r.Int64N(copiedWidth)
				o := Omission{Min: []int64{math.MinInt64, middle}[r.IntN(2)], Max: []int64{math.MaxInt64, middle + r.Int64N(digestWidth)}[r.IntN(2)]}
				o.Series = roaring.New()
				o.TableBytes = int(seed%2) * 16 // columns displace each other
				share, run := []int{2, 10, 100}[r.IntN(3)], r.IntN(2)*r.IntN(200)
				for i, s := range all {
					if r.IntN(share) == 0 || i < run {
						o.Series.AddInt(i)
						s.samples.Remove(o.Min, o.Max)
						s.exemplars = slices.DeleteFunc(s.exemplars, o.takes)
					}
				}
				all = slices.DeleteFunc(all, func(s *copiedSeries) bool { return s.samples.Len()+len(s.exemplars) == 0 })
				store := memkv.New(memkv.Options{})
				w := NewSealWriter(store, sealedID, copiedWidth, plan, column.Fast)
				if err := w.Copy(from, o, noStep); err != nil {
					t.Fatal(err)
				}
				from = NewReader(store, finish(t, store, w))
				if got, want := contentOf(t, from), contentOf(t, sealSeries(t, all, plan)); !reflect.DeepEqual(got, want) {
					t.Fatalf("%+v: the copy has %d items and %v, want %d and %v", o, len(got), got["summary"], len(want), want["summary"])
				}
				if stray := strayTimes(t, from, all); len(stray) > 0 {
					t.Fatalf("%+v: deleted timestamps are stored: %v", o, stray)
				}
			}
		})
	}
}

// A copy must not give a generation that lacks a row a summary that fits.
//
//test:unraced
func TestCopyRefusesMissingRows(t *testing.T) {
	store := sealedStore(t)
	from := NewReader(store, list(t, store).Readable[0])
	for _, family := range []byte{familyLabels, familyTimes, familyValues, familyHistograms, familyExemplars} {
		err := kv.Each(store, from.key(family), from.key(family+1), func(key, row []byte) error {
			write(t, store, key, nil)
			defer write(t, store, key, row)
			w := NewSealWriter(new(RowBuffer), sealedID, digestWidth, from.generation.Flushes[0].Sealed.Slices, column.Fast)
			if err := w.Copy(from, Omission{Series: roaring.BitmapOf(3), Max: math.MaxInt64}, noStep); !IsDamage(err) {
				t.Errorf("without the row %x: %v", key, err)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
