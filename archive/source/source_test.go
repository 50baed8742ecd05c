package source

import (
	"context"
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/promql/promqltest"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/tsdbtest"
)

func not(s share) share { return func(pod int, since time.Duration) bool { return !s(pod, since) } }

func old(_ int, since time.Duration) bool  { return since < 3*day }
func even(pod int, _ time.Duration) bool   { return pod%2 == 0 }
func late(_ int, since time.Duration) bool { return since/(10*time.Minute)%100 == 7 }

//test:unraced
func TestAnswersEqualATwins(t *testing.T) {
	twin := newNode(t, all)
	for name, ask := range questions() {
		if answer, err := ask(t.Context(), sourceOf(twin.DB)); len(answer) < 50 || err != nil {
			t.Fatalf("%s has nothing to differ in: %q, %v", name, answer, err)
		}
	}
	for name, places := range map[string][]share{ // The first one is the node.
		"archived": {none, all}, "split at midnight": {not(old), old}, "in both places": {all, old},
		"late samples": {late, not(late)}, "two shards": {none, even, not(even)}, "two pieces": {none, not(late), all},
	} {
		t.Run(name, func(t *testing.T) {
			shelf := shelfOf(t)
			for _, has := range places[1:] {
				shelf.Add(t, newNode(t, has).store)
			}
			compare(t, twin, newNode(t, places[0]), shelf)
		})
	}
	t.Run("late samples in memory", func(t *testing.T) {
		twin, live := newNode(t, not(late)), newNode(t, none)
		twin.write(t, late)
		live.write(t, late)
		// The twin itself rounds this sum in another way until it has made its windows again.
		compare(t, twin, live, shelfOf(t, twin), `sum_over_time(g[6h])`)
	})
	t.Run("behind the horizon", func(t *testing.T) {
		live := newNode(t, not(old))
		check(live.DropBefore(t.Context(), first.Add(2*day).UnixMilli()))
		compare(t, twin, live, shelfOf(t, newNode(t, old)))
	})
}

// expire has the samples of the first two days expire, and those of g for a day and a half more.
func (n node) expire() node {
	raw := func(_ series.TenantID, resolution uint8) bool { return resolution == block.Raw }
	g := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", "g")}}
	n.SetLifetimes([]tsdb.Lifetime{{Applies: raw, Selectors: g, Keep: 6*day + 12*time.Hour}, {Applies: raw, Keep: 8 * day}})
	return n
}

// thin drops the samples of the first two days.
func (n node) thin(t *testing.T) node {
	check(n.Drop(t.Context(), slices.DeleteFunc(must(n.Partitions()), func(p tsdb.Partition) bool {
		return p.Resolution != block.Raw || p.Start >= first.Add(2*day).UnixMilli()
	})))
	return n
}

func TestWindowsOutlastTheirSamples(t *testing.T) {
	twin := newNode(t, all).expire().thin(t)
	t.Run("a lifecycle rule has removed the samples", func(t *testing.T) {
		shelf := shelfOf(t, newNode(t, even), newNode(t, not(even)))
		maps.DeleteFunc(shelf.Objects, func(name string, _ []byte) bool { return name > "raw/" && name < "raw/default/20250103" })
		compare(t, twin, newNode(t, none).expire(), shelf)
	})
	t.Run("thinned before the upload", func(t *testing.T) { compare(t, twin, newNode(t, none).expire(), shelfOf(t, twin)) })
	t.Run("in both places", func(t *testing.T) { compare(t, twin, twin, shelfOf(t, twin)) })
}

// script reads the samples of a test script from pieces.
type script struct {
	*tsdbtest.Storage
	t    *testing.T
	from storage.Queryable // nil after a write
}

func (s *script) AppenderV2(ctx context.Context) storage.AppenderV2 {
	s.from = nil
	return s.Storage.AppenderV2(ctx)
}

func (s *script) Querier(mint, maxt int64) (storage.Querier, error) {
	if s.from == nil {
		empty := storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return storage.NoopQuerier(), nil })
		s.from = newRig(s.t, s.DB(), shelfOf(s.t, node{store: s.Store()})).Queryable(empty)
	}
	return s.from.Querier(mint, maxt)
}

//test:unraced
func TestPrometheusScripts(t *testing.T) {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG")
	}
	engine := promqltest.NewTestEngineWithOpts(t, promql.EngineOpts{
		MaxSamples: promqltest.DefaultMaxSamplesPerQuery, Timeout: time.Hour, NoStepSubqueryIntervalFn: func(int64) int64 { return 60_000 },
		EnableAtModifier: true, EnableNegativeOffset: true, EnableDelayedNameRemoval: true, UseStartTimestamps: true,
		Parser: parser.NewParser(promqltest.TestParserOpts),
	})
	promqltest.RunBuiltinTestsWithStorage(t, engine, func(inner testing.TB) storage.Storage {
		return &script{Storage: tsdbtest.New(inner, "sealed"), t: t}
	})
}

// TestFaultsNeverShortenAnAnswer spoils all responses from the n-th on, or only that one. The caches must not keep the fault.
//
//test:unraced
func TestFaultsNeverShortenAnAnswer(t *testing.T) {
	faults := []func([]byte) ([]byte, error){
		func([]byte) ([]byte, error) { return nil, bucket.ErrMissing },
		func(b []byte) ([]byte, error) { return b[1:], nil },
		func(b []byte) ([]byte, error) { b[len(b)/2]++; return b, nil },
	}
	stride := int64(5)
	if seeds.Long() {
		stride = 1
	}
	twin, live, failed := newNode(t, all), newNode(t, none), 0
	shelf := shelfOf(t, twin)
	for range 2 {
		for name, ask := range questions() {
			want, err := ask(t.Context(), sourceOf(twin.DB))
			for n, reached := int64(0), err == nil; reached; n += stride {
				r := newRig(t, live.DB, shelf)
				r.limit *= n % 2 // Without files, each page is a GET of its own.
				r.disturb = func(get int64, b []byte) ([]byte, error) {
					if get == n/2+1 || get > n/2 && n%4 > 1 {
						return faults[n%3](b)
					}
					return b, nil
				}
				got, err := ask(t.Context(), r.Source(sourceOf(live.DB)))
				if errors.Is(err, api.ErrUnavailable) && strings.Contains(err.Error(), "archived day 2025-01-0") {
					failed++
				} else if got != want || err != nil {
					t.Fatalf("%s with fault %d: %v %s", name, n, err, differ(got, want))
				}
				r.disturb, reached = nil, r.gets.Load() > n/2
				if got, err := ask(t.Context(), r.Source(sourceOf(live.DB))); got != want || err != nil {
					t.Fatalf("%s after fault %d: %v %s", name, n, err, differ(got, want))
				}
			}
		}
		twin.expire().thin(t)
		live.expire()
	}
	if failed < 50 || live.Damaged() > 0 {
		t.Errorf("%d queries have failed, and the store has %d damages", failed, live.Damaged())
	}
}

func TestPanelsShareTheirDownloadsAndTheirFailure(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		live, shelf := newNode(t, none), shelfOf(t, newNode(t, all))
		for _, failure := range []error{nil, bucket.ErrAway} {
			r, began := newRig(t, live.DB, shelf), time.Now()
			r.disturb = func(_ int64, b []byte) ([]byte, error) {
				time.Sleep(time.Second)
				return b, failure
			}
			var panels sync.WaitGroup
			for range 10 {
				ask := promQL(query.New(query.Options{}), panel(`rate(c_total[6h])`, plan.RawOnly))
				panels.Go(func() {
					if _, err := ask(t.Context(), r.Source(sourceOf(live.DB))); (err == nil) != (failure == nil) {
						t.Errorf("the bucket says %v, and the query %v", failure, err)
					}
				})
			}
			panels.Wait()
			const rounds = 6 // the directory and five families
			if time.Since(began) > rounds*time.Second || r.gets.Load() > rounds*days {
				t.Errorf("with %v: %d GETs in %s", failure, r.gets.Load(), time.Since(began))
			}
		}
	})
}

func TestFilesKeepTheirLimitAndAreChecked(t *testing.T) {
	twin, live := newNode(t, all), newNode(t, none)
	shelf := shelfOf(t, twin)
	r := newRig(t, live.DB, shelf)
	onDisk := func() []string { return must(filepath.Glob(filepath.Join(r.Archive.files.dir, "*"))) }
	for _, most := range []int{3, 100, 100, 0, 100} {
		r.limit = int64(most) * fileBytesMin
		r.Archive.Tidy(shelf.Pieces)
		r.Archive.decoded.Clear()
		how := differ(must(export(t.Context(), r.Source(sourceOf(live.DB)))), must(export(t.Context(), sourceOf(twin.DB))))
		if n := len(onDisk()); how != "" || n > most || n == 0 && most > 0 {
			t.Errorf("%d of %d files; %s", n, most, how)
		}
		for _, name := range onDisk() {
			check(os.WriteFile(name, make([]byte, fileBytesMin), 0o600))
		}
	}
	if r.Archive.Tidy(nil); len(onDisk()) > 0 || r.Archive.CachedBytes() > 0 {
		t.Errorf("unlisted objects have left %q", onDisk())
	}
}

func TestLocalDaysNeedNoBucket(t *testing.T) {
	live := newNode(t, not(old))
	r := newRig(t, live.DB, shelfOf(t, newNode(t, old)))
	r.Archive.options.Bucket = nil
	from := r.Source(sourceOf(live.DB))
	if _, err := export(t.Context(), from); !errors.Is(err, api.ErrUnavailable) || !strings.Contains(err.Error(), "archive.to") {
		t.Errorf("archived days: %v", err)
	}
	for start, infos := range map[int64]int{first.Add(3 * day).UnixMilli(): 0, api.NoStart: 1} {
		q := must(from.Queryable.Querier(start, math.MaxInt64))
		values, notes, err := q.LabelValues(t.Context(), "pod", nil)
		if _, got := notes.CountWarningsAndInfo(); len(values) != pods || got != infos || err != nil {
			t.Errorf("from %d: %q, %v, %v", start, values, notes, err)
		}
		check(q.Close())
	}
}

func TestADayThatLeavesDuringAQueryIsRead(t *testing.T) {
	for _, name := range []string{"export", `rate(c_total[6h])`, `rate(c_total[6h]) raw`, "exemplars"} {
		live, ask := newNode(t, all), questions()[name]
		want := must(ask(t.Context(), sourceOf(live.DB)))
		shelf, left := shelfOf(t, live), false
		r := newRig(t, live.DB, shelf)
		r.Pieces = func(mint, maxt int64) ([]catalog.Piece, error) {
			if left {
				return shelf.Between(mint, maxt)
			}
			left = true
			return nil, live.Drop(t.Context(), must(live.Partitions()))
		}
		if how := differ(must(ask(t.Context(), r.Source(sourceOf(live.DB)))), want); how != "" {
			t.Errorf("%s: %s", name, how)
		}
	}
}

//test:unraced
func TestReadersPayForTheirPages(t *testing.T) {
	live, paid := newNode(t, none), new(series.Lease)
	store := memkv.New(memkv.Options{})
	fleet{series: 1000, days: 1, interval: 5 * time.Minute}.load(t, store)
	q := must(newRig(t, live.DB, shelfOf(t, node{store: store})).Join(local.New(live.DB, 0)).Columns(0, math.MaxInt64))
	defer q.Close()
	ctx := series.WithMemory(t.Context(), paid)
	reader := must(q.Select(ctx, 0, math.MaxInt64, []*labels.Matcher{anyPod})).Reader()
	before := paid.Held()
	must(reader.Read(ctx, 0))
	during := paid.Held()
	if reader.Close(); during-before < 64<<10 || paid.Held() != before {
		t.Errorf("a request holds %d bytes before a read, %d during it, and %d after it", before, during, paid.Held())
	}
}
