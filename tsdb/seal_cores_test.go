package tsdb

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
)

// appendAllKinds appends long series with starts, conflicts, exemplars and histograms.
func appendAllKinds(t *testing.T, db *DB, r *rand.Rand, at int64) {
	var batch series.Batch
	for i := range int64(8) {
		batch.AddSeries(labels.FromStrings("__name__", "long", "i", fmt.Sprint(i)))
		batch.AddSample(sealDay, 0, r.Float64())
		for n := range 200 * i {
			batch.AddSample(at+1+n, i/7*sealDay, float64(i%3*r.Int64N(50))/10)
		}
		if i == 2 {
			batch.AddEncodedExemplar(at, 1, series.AppendLabels(nil, labels.FromStrings("trace_id", "a")))
			batch.AddHistogram(series.Histogram{Timestamp: at + 5000, Int: &histogram.Histogram{Count: 1, ZeroCount: 1}})
		}
	}
	mustAppend(t, db, series.DefaultTenant, &batch)
}

func TestSealGivesTheSameRowsOnAnyCores(t *testing.T) {
	seed := seeds.Of(t)
	run := func(m Memory) (rows []string) {
		o, store := testOptions(), memkv.New(memkv.Options{})
		o.Memory = m
		db, r := openDB(t, store, o), rand.New(rand.NewPCG(seed, 1))
		for hour := range int64(3) {
			appendAllKinds(t, db, r, sealDay+hour*3_600_000)
			flushMixture(t, db, r, hour)
			if hour == 1 {
				sealFlushes(t, db)
			}
		}
		reports, err := db.Seal(t.Context())
		mustWork(t, err)
		mustBeWhole(t, store, "after the seals")
		v, err := db.current.Acquire()
		mustWork(t, err)
		defer db.current.Release(v)
		lower, upper := v.Generations[0].ID.Span()
		mustWork(t, kv.Each(store, lower, upper, func(key, value []byte) error {
			rows = append(rows, string(key), string(value))
			return nil
		}))
		return append(rows, fmt.Sprint(reports[0].Conflicts))
	}
	for _, m := range []Memory{{SealCores: 4}, {SealCores: 2, JobBytes: 1 << 20}} {
		if !slices.Equal(run(m), run(Memory{JobBytes: m.JobBytes})) {
			t.Errorf("%d cores give other rows than one", m.SealCores)
		}
	}
}

func TestSealOnSeveralCoresReportsFailuresOfEachLane(t *testing.T) {
	db := openDB(t, memkv.New(memkv.Options{}), testOptions())
	flushMixture(t, db, rand.New(rand.NewPCG(seeds.Of(t), 1)), 0)
	v, err := db.current.Acquire()
	mustWork(t, err)
	defer db.current.Release(v)
	g := v.Generations[0]
	for _, family := range []byte("sv") {
		failed := false
		failOnce := func(key, _ []byte) error {
			if key[len(g.ID.Prefix())] != family || failed {
				return nil
			}
			failed = true
			return kv.ErrFull
		}
		m := compact.Merge{ID: g.ID, Pace: compact.NewPace(&db.jobs, testNow, false), Cores: 4}
		m.Inputs = []compact.Input{{Reader: block.NewReader(db.store, g.Generation), Held: g}}
		m.Writer = block.NewSealWriter(rowSink(failOnce), m.ID, dayMillis, m.Plan(), column.Fast)
		if _, err := m.Run(t.Context()); !errors.Is(err, kv.ErrFull) {
			t.Errorf("family %c: %v", family, err)
		}
		m.Writer.Abandon()
	}
}

// briefCounter counts the tables that are called short-lived.
type briefCounter struct {
	*memkv.Store
	brief int
}

type briefTable struct {
	kv.Table
	store *briefCounter
}

func (s *briefCounter) NewTable() (kv.Table, error) {
	table, err := s.Store.NewTable()
	return briefTable{table, s}, err
}

func (t briefTable) ShortLived() { t.store.brief++ }

func (s *briefCounter) Ingest(ctx context.Context, tables []kv.Table) error {
	var own []kv.Table
	for _, t := range tables {
		own = append(own, t.(briefTable).Table)
	}
	return s.Store.Ingest(ctx, own)
}

// TestLargeFlushesAreMergedWithoutASort gives the sorter room only for the few series that a flush
// orders otherwise than a seal.
//
//test:unraced
func TestLargeFlushesAreMergedWithoutASort(t *testing.T) {
	const each = 9000
	o, store := testOptions(), &briefCounter{Store: memkv.New(memkv.Options{})}
	o.Memory = Memory{JobBytes: 2 << 20, SpillFolder: filepath.Join(t.TempDir(), "spill")}
	db := openDB(t, store, o)
	for flush := range 2 {
		flushSeries(t, db, flush*each, (flush+1)*each, func(i int) (labels.Labels, int64) {
			name := "code"
			if odd := []string{"A", "le", "le\x00"}; i%97 < len(odd) {
				name = odd[i%97]
			}
			return labels.FromStrings("__name__", fmt.Sprint("m", i%3), name, fmt.Sprint(i%100), "pod", fmt.Sprint(i/100)), 0
		})
		if store.brief != flush {
			t.Errorf("%d short-lived tables after flush %d", store.brief, flush)
		}
	}
	mustSeal(t, db)
	mustBeWhole(t, store.Store, "after the seal")
	if got := contentsOfSealed(t, db)[0]; got.Series != 2*each || got.Samples != 2*each {
		t.Errorf("%d series and %d samples, want %d", got.Series, got.Samples, 2*each)
	}
	if _, err := os.Stat(o.Memory.SpillFolder); err == nil {
		t.Error("the seal has spilled")
	}
}

func TestSlowGaugesGetTheEntropyCoder(t *testing.T) {
	sealedBytes := func(millis int64, cores int) uint64 {
		o := testOptions()
		o.Memory.SealCores = cores
		db, r := openDB(t, memkv.New(memkv.Options{}), o), rand.New(rand.NewPCG(1, 1))
		var batch series.Batch
		for i := range 10 {
			batch.AddSeries(labels.FromStrings("__name__", fmt.Sprint("m", i)))
			level := 500
			for n := range int64(288) {
				level += int(r.ExpFloat64()*1.5) * (2*r.IntN(2) - 1)
				batch.AddSample(sealDay+n*millis, 0, float64(level)/100)
			}
		}
		mustAppend(t, db, series.DefaultTenant, &batch)
		reports, err := db.Seal(t.Context())
		mustWork(t, err)
		return reports[0].BytesOut
	}
	fast, slow, shared := sealedBytes(15_000, 1), sealedBytes(300_000, 1), sealedBytes(300_000, 4)
	if slow > fast*95/100 || shared != slow {
		t.Errorf("%d bytes at 15 s, %d at five minutes, and %d on four cores", fast, slow, shared)
	}
}
