package source

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/archive/piece/piecetest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const (
	noisyDays    = 12
	noisyMetrics = 3
	latency      = 30 * time.Millisecond
)

// newNoisyNode returns a database in which each metric has about 6 pages a day. Each day lacks other series.
func newNoisyNode(t *testing.T) node {
	const podsMax, samples = 600, 96
	n := node{store: memkv.New(memkv.Options{})}
	n.DB = must(tsdb.Open(t.Context(), n.store, tsdb.Options{Now: func() time.Time { return first.Add(40 * day) }, BacklogMax: 100}))
	t.Cleanup(func() { check(n.Close()) })
	random := rand.New(rand.NewPCG(1, 2))
	for d := range time.Duration(noisyDays) {
		var b series.Batch
		for i := range noisyMetrics * podsMax {
			if random.IntN(5) == 0 {
				continue
			}
			b.AddSeries(labels.FromStrings("__name__", fmt.Sprint("m", i/podsMax), "pod", fmt.Sprint(i%podsMax)))
			for k := range time.Duration(samples) {
				b.AddSample(first.Add(d*day+k*day/samples).UnixMilli(), 0, random.Float64())
			}
		}
		must(n.Append(t.Context(), 0, &b))
	}
	must(n.Seal(t.Context()))
	return n
}

// sumOf reads a metric as an export does.
func sumOf(metric string) question {
	return func(ctx context.Context, from api.Source) (string, error) {
		q := must(from.Queryable.Querier(0, first.Add(noisyDays*day).UnixMilli()))
		defer q.Close()
		sum, set := 0.0, q.Select(ctx, true, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", metric))
		for set.Next() {
			for it := set.At().Iterator(nil); it.Next() != chunkenc.ValNone; {
				_, v := it.At()
				sum += v
			}
		}
		return fmt.Sprint(sum), set.Err()
	}
}

// slowRig has as much memory for each day as a node with 1 GiB has for each day of a year.
func slowRig(t *testing.T, live node, shelf *piecetest.Shelf, cacheBytes int64) *rig {
	r := newRig(t, live.DB, shelf)
	r.limit = cacheBytes
	r.Archive.buffer.bytesMax = noisyDays * 190 << 10
	r.Archive.decoded = memory.NewCache[pageKey, *piece.Page](0) // It evicts at random.
	r.disturb = func(_ int64, b []byte) ([]byte, error) {
		time.Sleep(latency)
		return b, nil
	}
	return r
}

// TestNoAnswerNeedsTheCache runs on virtual time, in which only GETs take any. So the time tells how many run at once.
//
//test:unraced
func TestNoAnswerNeedsTheCache(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		twin, live, e := newNoisyNode(t), newNode(t, none), query.New(query.Options{})
		shelf := shelfOf(t, twin)
		over := func(text string) question {
			return promQL(e, query.Request{Query: text, Start: first, End: first.Add(noisyDays * day), Step: 12 * time.Hour})
		}
		for name, together := range map[string][]question{
			"dashboard":     {over(`max(avg_over_time(m0[12h]))`), over(`max(avg_over_time(m1[12h]))`), over(`max(avg_over_time(m2[12h]))`)},
			"two selectors": {over(`max(m2 / on (pod) m1)`)},
			"some series":   {over(`max(m1{pod=~"[159].*"})`)},
			"export":        {sumOf("m1")},
		} {
			var want []string
			var needed int64 // one by one, each with an empty cache that has room for all
			for _, ask := range together {
				want = append(want, must(ask(t.Context(), sourceOf(twin.DB))))
				r := slowRig(t, live, shelf, 10<<30)
				must(ask(t.Context(), r.Source(sourceOf(live.DB))))
				needed += r.bytes.Load()
			}
			most := needed * 3 / 2
			if name == "export" { // Each block of series reads the last pages of the block before again.
				most = needed * 4
			}
			for cache, limit := range map[string]int64{"no": 0, "a small": needed / 10, "a middling": 5 << 20, "an unwritable": 10 << 30} {
				r, began := slowRig(t, live, shelf, limit), time.Now()
				if cache == "an unwritable" {
					r.Archive.files.dir = filepath.Join(os.DevNull, "cache")
					r.Archive.files.put(nil, span{}, nil) // Only a failed write tells.
				}
				var panels sync.WaitGroup
				for i, ask := range together {
					panels.Go(func() {
						if got, err := ask(t.Context(), r.Source(sourceOf(live.DB))); got != want[i] || err != nil {
							t.Errorf("%s with %s cache: %v %s", name, cache, err, differ(got, want[i]))
						}
					})
				}
				panels.Wait()
				waits, report := int64(time.Since(began)/latency), t.Logf
				if r.gets.Load() < 3*waits || r.bytes.Load() > most {
					report = t.Errorf
				}
				report("%s with %s cache: %d GETs in %d waits, %d of %d bytes", name, cache, r.gets.Load(), waits, r.bytes.Load(), needed)
			}
		}
	})
}

// TestTheQueueForArchivedDays has so little memory that each query counts as a large one.
func TestTheQueueForArchivedDays(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const panelsMax = 10
		live, shelf := newNode(t, not(old)), shelfOf(t, newNode(t, old))
		for _, failure := range []error{nil, bucket.ErrAway} {
			shared := memory.New(32<<20, memory.Options{WaitMax: time.Second})
			e := query.New(query.Options{ConcurrentMax: 2, QueueMax: panelsMax - 2, QueueWait: time.Second, Timeout: time.Hour, Memory: shared})
			r, began := newRig(t, live.DB, shelf), time.Now()
			r.limit, r.Archive.buffer = 0, newBuffer(shared.Use("archive"))
			r.disturb = func(_ int64, b []byte) ([]byte, error) {
				time.Sleep(time.Minute)
				return b, failure
			}
			ask := func(request query.Request) error {
				_, err := promQL(e, request)(t.Context(), r.Source(sourceOf(live.DB)))
				return err
			}
			// The first selector is local, and must not make a waiting query hold memory.
			slow := query.Request{Query: `g / g offset 2d`, Start: first.Add(3*day + 12*time.Hour), Coarsest: plan.RawOnly}
			local, impatient := slow, slow
			local.Query, impatient.Timeout = "g", time.Second
			var panels sync.WaitGroup
			for i := range panelsMax {
				if i == panelsMax-1 {
					if err := ask(impatient); !strings.Contains(fmt.Sprint(err), "timed out in the queue for archived days") {
						t.Errorf("a query with a short timeout: %v", err)
					}
				}
				panels.Go(func() {
					if err := ask(slow); (err == nil) != (failure == nil) {
						t.Errorf("the bucket says %v, and a panel %v", failure, err)
					}
				})
				synctest.Wait()
			}
			if err := ask(slow); !errors.Is(err, query.ErrQueueFull) {
				t.Errorf("one query too many: %v", err)
			}
			if err := ask(local); err != nil || time.Since(began) > impatient.Timeout || shared.Bytes() > 1<<20 {
				t.Errorf("a local query after %s, beside %d bytes: %v", time.Since(began), shared.Bytes(), err)
			}
			panels.Wait()
			if failure != nil && time.Since(began) > time.Minute {
				t.Errorf("the panels have waited %s for one outage", time.Since(began))
			}
			if r.Archive.buffer.bytes > 0 {
				t.Errorf("the buffer keeps %d bytes after the last query", r.Archive.buffer.bytes)
			}
		}
	})
}
