package query

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// The first tenant's days that the tests change. Only flushedDay has a flush besides its sealed generation.
const (
	sealedDay  = thinnedFrom + 2*day
	flushedDay = thinnedFrom + 3*day
)

// flawedStore cannot read one family of rows of sealedDay and flushedDay.
type flawedStore struct {
	tsdb.Store
	family atomic.Int32 // its letter, 0 for none
}

func (s *flawedStore) hides(key []byte) bool {
	id, ok := block.IDOf(key)
	return ok && (id.Start == sealedDay || id.Start == flushedDay) && strings.HasPrefix(string(key), string(id.Prefix())+string(s.family.Load()))
}

func (s *flawedStore) Get(key []byte) ([]byte, error) {
	if s.hides(key) {
		return nil, kv.ErrCorrupt
	}
	return s.Store.Get(key)
}

func (s *flawedStore) Scan(lower, upper []byte) (kv.Iterator, error) {
	if s.hides(lower) {
		return nil, kv.ErrCorrupt
	}
	return s.Store.Scan(lower, upper)
}

// newFlushedWorld has the same generations, series and flushes for each seed, but other values.
func newFlushedWorld(t *testing.T, seed uint64) *longWorld {
	w := newLongWorld(t, seed, hour)
	w.flushLate()
	w.flushLate()
	w.restart() // the flushed epochs leave memory
	return w
}

func (w *longWorld) flushLate() {
	for tenant := range series.TenantID(2) {
		var batch series.Batch
		for i := range 4 {
			batch.AddSeries(longLabels(i))
			batch.AddSample(flushedDay+w.Int64N(day), 0, float64(w.IntN(1e6)))
		}
		w.must(w.db.Append(w.t.Context(), tenant, &batch))
	}
	w.must(nil, w.db.Flush(w.t.Context()))
}

func (w *longWorld) restart() {
	w.must(nil, w.db.Close())
	w.open()
}

func (w *longWorld) repairFrom(source *longWorld, p tsdb.PartitionKey) {
	w.must(nil, w.db.Repair(w.t.Context(), p, func(need tsdb.Standing, begin func(tsdb.Manifest) error, row func(key, value []byte) error) error {
		offer, err := source.db.Offer(w.t.Context(), p, need)
		w.must(nil, err)
		return errors.Join(begin(offer.Manifest), offer.Rows(row), offer.Close())
	}))
}

func (w *longWorld) adoptFrom(source *longWorld, p tsdb.PartitionKey) {
	ctx, attempt := w.t.Context(), uint64(p.Start)
	fetch := func(row func(key, value []byte) error) (bool, error) {
		_, err := source.db.Export(ctx, p, func(series.Labels) bool { return true }, row)
		return false, err
	}
	w.must(nil, w.db.Stage(ctx, tsdb.Offered{Attempt: attempt, Partition: p, Fetch: fetch, Open: func() bool { return true }}))
	w.must(nil, w.db.Adopt(attempt, attempt+1, p, new(kv.Batch)))
	w.must(nil, w.db.FinishAdoption(ctx))
}

// checkedSums asks a tenant twice for sums over all days, and returns the last answer. It compares
// them with those of Prometheus's engine, which reads neither summaries nor kept rows.
func (w *longWorld) checkedSums(tenant series.TenantID) (want answer) {
	w.t.Helper()
	engine, reference, from := New(Options{}), New(Options{ReferenceOnly: true}), Local(w.db, tenant)
	for _, which := range []string{"0|3", "1|2", ".|.."} {
		r := Request{Query: fmt.Sprintf(`sum_over_time(m{i=~%q}[7d])`, which), Start: time.UnixMilli(thinnedFrom + longDays*day)}
		want = ask(w.t.Context(), reference, from, r)
		for run := range 2 {
			if how := difference(want, ask(w.t.Context(), engine, from, r)); how != "" || want.err != "" {
				w.t.Fatalf("tenant %d, run %d of %s: %s%s", tenant, run, r.Query, how, want.err)
			}
		}
	}
	return want
}

// TestReadCachesFollowTheStore fills the caches, and then changes the samples of one tenant. An
// open querier keeps the former generations, so that their entries stay in the caches.
//
//test:unraced
func TestReadCachesFollowTheStore(t *testing.T) {
	first := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "i", "0")}}
	for name, change := range map[string]func(w, other *longWorld, p tsdb.PartitionKey){
		"repair":  (*longWorld).repairFrom,
		"move in": (*longWorld).adoptFrom,
		"move out": func(w, _ *longWorld, p tsdb.PartitionKey) {
			goes := func(ls series.Labels) bool { return string(ls.Get("i")) == "0" }
			w.must(nil, w.db.EraseSeries(t.Context(), p, goes, func() error { return nil }))
		},
		"deletion": func(w, _ *longWorld, p tsdb.PartitionKey) {
			w.must(w.db.Delete(t.Context(), tsdb.Deletion{Selectors: first, Min: p.Start, Max: p.Start + day - 1}))
		},
		"drop and refill": func(w, other *longWorld, p tsdb.PartitionKey) {
			all, err := w.db.Partitions()
			w.must(nil, err)
			w.must(nil, w.db.Drop(t.Context(), slices.DeleteFunc(all, func(q tsdb.Partition) bool { return q.Tenant != p.Tenant || q.Start != p.Start })))
			w.checkedSums(0)
			w.adoptFrom(other, p)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, other := newFlushedWorld(t, 1), newFlushedWorld(t, 2)
			held, err := w.db.Querier(0, sealedDay, flushedDay)
			w.must(nil, err)
			defer held.Close()
			for _, start := range []int64{sealedDay, flushedDay} {
				before, neighbour := w.checkedSums(0), w.checkedSums(1)
				change(w, other, tsdb.PartitionKey{Start: start})
				if difference(before, w.checkedSums(0)) == "" || difference(neighbour, w.checkedSums(1)) != "" {
					t.Errorf("the change at %d must show in the first tenant, and only there", start)
				}
			}
		})
	}
}

// TestReadCachesEndWithTheDatabase opens another store with the same IDs, as a restore and a
// replica's new copy do. Then samples expire within the flushed day, and come back.
//
//test:unraced
func TestReadCachesEndWithTheDatabase(t *testing.T) {
	w, other := newFlushedWorld(t, 1), newFlushedWorld(t, 2)
	w.checkedSums(0)
	want := other.checkedSums(0)
	w.must(nil, other.db.Close())
	w.store = other.store
	w.restart()
	for _, hours := range []time.Duration{1000, 60, 1000} {
		w.db.SetRetention(hours * time.Hour)
		if how := difference(want, w.checkedSums(0)); (how == "") != (hours == 1000) {
			t.Errorf("with a retention of %d hours the difference is %q", hours, how)
		}
	}
}

// TestReadCachesKeepNoDamage expects a warning from each read of damaged values, timestamps or
// chunks, and the whole answer when they can be read again.
//
//test:unraced
func TestReadCachesKeepNoDamage(t *testing.T) {
	w := newFlushedWorld(t, 1)
	whole := w.checkedSums(0)
	for _, family := range "vtc" {
		w.restart()
		w.store.family.Store(family)
		if got := w.checkedSums(0); len(got.notes) == 0 {
			t.Errorf("no warning without the rows %c", family)
		}
		w.store.family.Store(0)
		if how := difference(whole, w.checkedSums(0)); how != "" {
			t.Errorf("after damage to the rows %c: %s", family, how)
		}
	}
}
