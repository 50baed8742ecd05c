package query

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// keepMost is how long any sample of lifetimes is kept at most.
const keepMost = 88 * time.Hour

// lifetimes is a database whose samples expire and leave windows, and one that keeps all.
type lifetimes struct {
	t       *testing.T
	r       *rand.Rand
	now     time.Time
	files   *fault.CrashableFS
	hooks   *fault.WriteHooks
	disk    *pebblekv.Store
	thin    *tsdb.DB
	whole   *tsdb.DB
	engine  *Engine
	written int64 // up to when, milliseconds
	values  [6]float64
	native  nativeSender

	crashes, windows, dropped int
}

// TestAnswersOutliveSamples lets a week pass over a database, with samples, late ones
// too, deletions, changing lifetimes, seals, windows being made, rewrites, drops, and
// power that fails in the midst of these, and compares answers by the hour with those of a
// database that keeps all samples: windows tell the same, as long as there are any.
//
//test:unraced
func TestAnswersOutliveSamples(t *testing.T) {
	first := seeds.Of(t)
	crashes, windows, dropped := 0, 0, 0
	for seed := first; seed < first+4; seed++ {
		l := newLifetimes(t, seed)
		for range 18 {
			l.step()
		}
		l.close()
		if crashes, windows, dropped = crashes+l.crashes, windows+l.windows, dropped+l.dropped; t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
	if t.Logf("%d crashes, %d windows, %d partitions dropped", crashes, windows, dropped); crashes == 0 || windows == 0 || dropped == 0 {
		t.Errorf("seed %d: %d crashes, %d windows, %d partitions dropped", first, crashes, windows, dropped)
	}
}

func newLifetimes(t *testing.T, seed uint64) *lifetimes {
	l := &lifetimes{
		t: t, r: rand.New(rand.NewPCG(seed, 1)), now: time.UnixMilli(thinnedFrom), written: thinnedFrom, files: fault.NewCrashableFS(),
		engine: New(Options{}),
	}
	l.native = nativeSender{kind: "integer", r: l.r}
	var err error
	if l.whole, err = tsdb.Open(t.Context(), memkv.New(memkv.Options{}), l.options()); err != nil {
		t.Fatal(err)
	}
	l.open()
	return l
}

func (l *lifetimes) options() tsdb.Options {
	return tsdb.Options{Now: func() time.Time { return l.now }, BacklogMax: 1000}
}

func (l *lifetimes) open() {
	l.t.Helper()
	l.hooks = fault.NewWriteHooks(l.files)
	var err error
	if l.disk, err = pebblekv.Open("data", pebblekv.Options{FS: l.hooks, Reserve: -1}); err != nil {
		l.t.Fatal(err)
	}
	if l.thin, err = tsdb.Open(l.t.Context(), l.disk, l.options()); err != nil {
		l.t.Fatal(err)
	}
	if err := l.thin.SetDownsampling([]time.Duration{5 * time.Minute, time.Hour}); err != nil {
		l.t.Fatal(err)
	}
	l.policies()
}

func (l *lifetimes) shut() {
	l.must(l.thin.Close())
	l.must(l.disk.Close())
}

func (l *lifetimes) close() {
	l.shut()
	l.must(l.whole.Close())
}

func (l *lifetimes) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// policies chooses how long samples are kept, at least 30 hours; windows are for ever.
func (l *lifetimes) policies() {
	raw := func(_ series.TenantID, resolution uint8) bool { return resolution == 0 }
	some := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchRegexp, "i", "[a-c]")}}
	l.thin.SetLifetimes([]tsdb.Lifetime{
		{Applies: raw, Selectors: some, Keep: 30 * time.Hour}, {Applies: raw, Keep: keepMost - time.Duration(l.r.IntN(40))*time.Hour},
	})
}

func (l *lifetimes) step() {
	l.t.Helper()
	ctx := l.t.Context()
	l.now = l.now.Add(time.Duration(2+l.r.IntN(16)) * time.Hour)
	l.write()
	for range 3 {
		l.disturbed(l.upkeep())
	}
	if l.r.IntN(4) == 0 {
		l.policies()
	}
	if l.r.IntN(3) == 0 { // whole hours: others could not be cut out of windows
		from := l.now.Truncate(time.Hour).UnixMilli() - l.r.Int64N(100)*hour
		d := tsdb.Deletion{
			Tenant: series.DefaultTenant, Min: from + 1, Max: from + (1+l.r.Int64N(9))*hour,
			Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "i", string("abcdefn"[l.r.IntN(7)]))}},
		}
		for _, db := range []*tsdb.DB{l.thin, l.whole} {
			_, err := db.Delete(ctx, d)
			l.must(err)
		}
	}
	if l.r.IntN(2) == 0 {
		l.compare()
	}
}

// write sends what has come since the last time, and some samples late.
func (l *lifetimes) write() {
	l.t.Helper()
	var batch series.Batch
	until := l.now.UnixMilli()
	for i := range l.values {
		name := []string{"c_total", "gauge"}[i%2]
		batch.AddSeries(labels.FromStrings("__name__", name, "i", string(rune('a'+i))))
		for at := l.written + 1 + int64(i); at < until; at += 11 * 60_000 {
			if l.values[i] += float64(l.r.IntN(50)); l.r.IntN(100) == 0 {
				l.values[i] = 0
			}
			batch.AddSample(at, 0, l.values[i])
		}
		for range l.r.IntN(3) {
			if at := until - l.r.Int64N(20*hour); at > thinnedFrom {
				batch.AddSample(at, 0, 7)
			}
		}
	}
	batch.AddSeries(labels.FromStrings("__name__", "native_total", "i", "n"))
	for at := l.written + 9; at < until; at += 11 * 60_000 {
		batch.AddHistogram(series.Histogram{Timestamp: at, Int: l.native.next(at)})
	}
	l.written = until
	appendBatch(l.t, l.thin, &batch)
	appendBatch(l.t, l.whole, &batch)
}

// upkeep chooses what is done.
func (l *lifetimes) upkeep() func(context.Context) error {
	return []func(context.Context) error{
		l.thin.Flush,
		func(ctx context.Context) error { _, err := l.thin.Seal(ctx); return err },
		func(ctx context.Context) error { _, err := l.thin.Downsample(ctx); return err },
		l.expire,
	}[l.r.IntN(4)]
}

// expire takes out what has expired, in part or by whole partitions.
func (l *lifetimes) expire(ctx context.Context) error {
	before, err := l.rawPartitions()
	if err != nil {
		return err
	}
	l.thin.Believe(l.now)
	for more := l.r.IntN(2) == 0; more; {
		if more, err = l.thin.EraseExpired(ctx); err != nil {
			return err
		}
	}
	old := slices.DeleteFunc(slices.Clone(before), func(p tsdb.Partition) bool { return p.End > l.now.Add(-keepMost).UnixMilli() })
	if err := l.thin.Drop(ctx, old); err != nil {
		return err
	}
	after, err := l.rawPartitions()
	l.dropped += len(before) - len(after)
	return err
}

func (l *lifetimes) rawPartitions() ([]tsdb.Partition, error) {
	parts, err := l.thin.Partitions()
	return slices.DeleteFunc(parts, func(p tsdb.Partition) bool { return p.Resolution != 0 }), err
}

// disturbed does something, and half the time goes on with what a crash meanwhile leaves.
func (l *lifetimes) disturbed(do func(context.Context) error) {
	l.t.Helper()
	left, seed := 1+l.r.IntN(60), l.r.Uint64()
	var mu sync.Mutex // guards left and after
	var after *vfs.MemFS
	if l.r.IntN(2) == 0 {
		l.hooks.Before(func(string) error {
			mu.Lock()
			defer mu.Unlock()
			if left--; left == 0 {
				after = l.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: rand.New(rand.NewPCG(seed, 4))})
			}
			return nil
		})
	}
	l.must(do(l.t.Context()))
	l.hooks.Before(nil)
	mu.Lock()
	left = 0 // no write that is still under way takes another
	mu.Unlock()
	if after == nil {
		return
	}
	l.crashes++
	l.shut()
	l.files = &fault.CrashableFS{MemFS: after}
	l.open()
}

// compare asks both databases, when there are windows of all days that are over.
func (l *lifetimes) compare() {
	l.t.Helper()
	_, err := l.thin.Seal(l.t.Context())
	l.must(err)
	_, err = l.thin.Downsample(l.t.Context())
	l.must(err)
	end := l.now.Truncate(time.Hour).UnixMilli()
	for _, query := range []string{
		`sum_over_time(gauge[1h])`, `count_over_time({__name__=~".+"}[1h])`, `max_over_time({i=~".+"}[3h])`, `rate(c_total[1h])`,
		`sum(increase(c_total[6h]))`, `histogram_quantile(0.9, rate(native_total[2h]))`, `last_over_time({__name__=~".+"}[1h])`,
	} {
		thin := askThinned(l.t, l.engine, Local(l.thin, series.DefaultTenant), query, thinnedFrom+hour, end, hour, 0)
		want := askThinned(l.t, l.engine, Local(l.whole, series.DefaultTenant), query, thinnedFrom+hour, end, hour, 0)
		if err := agree(thin, want, 0); err != nil {
			l.t.Errorf("at %s: %s: %v (infos %q)", l.now.UTC().Format(time.RFC3339), query, err, thin.infos)
		}
		l.windows += int(thin.windows)
	}
}
