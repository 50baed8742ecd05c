package tsdb

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/memory/heaptest"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

const roomLimit = 64 << 20

// roomNode is a database with a memory limit and a running flusher, on the clock of a bubble.
type roomNode struct {
	*DB
	t        *testing.T
	pool     *memory.Pool
	registry *prometheus.Registry
}

func startRoomNode(t *testing.T, store kv.Store, limit int64, shared SharedLog) *roomNode {
	n := &roomNode{t: t, pool: memory.NewPool(limit), registry: prometheus.NewRegistry()}
	o := testOptions()
	o.Now, o.Registerer, o.Shared = time.Now, n.registry, shared
	o.Memory.Pool, o.EpochBytesMax = n.pool, limit/8
	n.DB = openDB(t, store, o)
	var running sync.WaitGroup
	running.Go(func() { _ = n.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return n
}

// longSeries returns a sample of each of some series with a long label. They spread over many
// metrics and labels, so that none is to blame.
func longSeries(from, count int) *series.Batch {
	b := new(series.Batch)
	for i := from; i < from+count; i++ {
		b.AddSeries(labels.FromStrings("__name__", fmt.Sprint("m", i%50), fmt.Sprint("l", i%7), fmt.Sprint(i, strings.Repeat("v", 900))))
		b.AddSample(time.Now().UnixMilli(), 0, 1)
	}
	return b
}

func (n *roomNode) mustFit() {
	n.t.Helper()
	const slack = 4 << 20 // Pages come in slabs.
	if held := n.pool.SeriesBytes(); held > n.pool.SeriesMax()+slack {
		n.t.Fatalf("the series hold %d bytes of %d", held, n.pool.SeriesMax())
	}
}

func (n *roomNode) created() int {
	return int(counterOf(n.t, n.registry, "varve_tsdb_created_series_total"))
}

//test:unraced
func TestFloodFitsBesideSteadySeries(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const steady, flood = 2000, 90_000
		n := startRoomNode(t, memkv.New(memkv.Options{}), roomLimit, nil)
		for second := -45; second < flood/1000; second++ {
			if second%15 == 0 {
				mustAppend(t, n.DB, 0, longSeries(flood, steady))
			}
			if second >= 0 {
				mustAppend(t, n.DB, 0, longSeries(second*1000, 1000))
			}
			n.mustFit()
			time.Sleep(time.Second)
		}
		if p := n.Pressure(); p.Waited > 0 || p.EndedEarly.IsZero() {
			t.Errorf("%+v, want early flushes and no wait", p)
		}
		if stored := len(readAll(t, n.DB, 0)); stored != steady+flood || n.created() != stored {
			t.Errorf("%d series are stored and %d were created, want %d", stored, n.created(), steady+flood)
		}
	})
}

//test:unraced
func TestOnlyYoungSeriesMakeWayForARequest(t *testing.T) {
	for _, scrapes := range []int{1, 4} {
		bubble.Test(t, func(t *testing.T) {
			const count = 12_000
			n := startRoomNode(t, memkv.New(memkv.Options{}), roomLimit, nil)
			for range scrapes {
				mustAppend(t, n.DB, 0, longSeries(0, count))
				time.Sleep(15 * time.Second)
			}
			if n.table.Len() != count {
				t.Fatalf("without a request, %d of %d series are in memory", n.table.Len(), count)
			}
			n.pool.Want(roomLimit / 2)
			time.Sleep(10 * time.Second)
			if left := n.table.Len(); scrapes == 1 && left > count/4 || scrapes > 1 && left != count {
				t.Errorf("after %d scrapes, %d of %d series stay in memory", scrapes, left, count)
			}
			if stored := len(readAll(t, n.DB, 0)); stored != count {
				t.Errorf("%d of %d series are stored", stored, count)
			}
		})
	}
}

//test:unraced
func TestWriteLargerThanTheShare(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const count = 50_000
		n := startRoomNode(t, memkv.New(memkv.Options{}), roomLimit, nil)
		b := longSeries(0, count)
		b.Source = series.History
		b.Recognize(n.Recognize(0)) // which enters the epoch
		outcome, err := n.Append(t.Context(), 0, b)
		b.Reset()
		n.mustFit()
		if stored := len(readAll(t, n.DB, 0)); err != nil || outcome.Samples != count || stored != count {
			t.Errorf("%d samples are reported and %d stored, want %d: %v", outcome.Samples, stored, count, err)
		}
		if waited := n.Pressure().Waited; waited > 0 {
			t.Errorf("the import's wait of %s counts as harm", waited)
		}
	})
}

func TestOnlyNewSeriesWaitForAStuckFlush(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		store := stuckStore{memkv.New(memkv.Options{}), make(chan struct{})}
		goOn := sync.OnceFunc(func() { close(store.goOn) })
		defer goOn()
		n := startRoomNode(t, store, roomLimit, nil)
		var err error
		sent := 0
		for ; err == nil; sent += 500 {
			_, err = n.Append(t.Context(), 0, longSeries(sent, 500))
			synctest.Wait()
			n.mustFit()
		}
		if waited := n.Pressure().Waited; !errors.Is(err, ErrNoRoom) || waited < roomWaitMax {
			t.Fatalf("after a wait of %s: %v", waited, err)
		}
		mustAppend(t, n.DB, 0, longSeries(0, 500))
		mustAppend(t, n.DB, 0, longSeries(sent, 10))
		goOn()
		mustAppend(t, n.DB, 0, longSeries(sent, 5000))
		time.Sleep(2 * time.Minute)
		if waited := n.Pressure().Waited; waited > 0 {
			t.Errorf("a wait of %s still counts", waited)
		}
	})
}

// A write that has entered the epoch leaves it before it waits. Otherwise it holds up the flush for which it waits.
func TestAWaitingWriteLeavesItsEpoch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startRoomNode(t, memkv.New(memkv.Options{}), roomLimit, nil)
		mustAppend(t, n.DB, 0, longSeries(0, 3000))
		synctest.Wait()
		b := longSeries(0, 10)
		b.Recognize(n.Recognize(0))
		defer b.Reset()
		n.pool.Holder("others").Add(n.pool.SeriesMax() - n.pool.SeriesBytes())
		if _, err := n.Append(t.Context(), 0, b); err != nil {
			t.Error(err)
		}
	})
}

// TestEpochsFollowTheSeries has more series than an epoch of the configured size could hold.
//
//test:unraced
func TestEpochsFollowTheSeries(t *testing.T) {
	for _, c := range []struct {
		tenants, each int
		short         bool
	}{{8, 20_000, false}, {1000, 160, false}, {8, 38_000, true}} {
		bubble.Test(t, func(t *testing.T) {
			n := startRoomNode(t, forgetfulStore{memkv.New(memkv.Options{})}, 2*roomLimit, nil)
			var b series.Batch
			encoded := encodedSeries("fleet", c.each)
			scrape := func(times int) {
				for range times {
					for tenant := range series.TenantID(c.tenants) {
						steadyBatch(&b, encoded, time.Now().UnixMilli(), 1)
						mustAppend(t, n.DB, tenant, &b)
						synctest.Wait()
					}
					time.Sleep(time.Minute)
				}
			}
			scrape(4)
			if p := n.Pressure(); p.ShortEpochs != c.short || n.created() != c.tenants*c.each {
				t.Errorf("%+v: %+v, and %d series were created", c, p, n.created())
			}
			if c.short {
				return
			}
			first := n.epochs.open().ID
			scrape(20)
			if epochs := n.epochs.open().ID - first; epochs != 2 || n.created() != c.tenants*c.each {
				t.Errorf("%+v: %d epochs in 20 minutes, and %d series were created", c, epochs, n.created())
			}
		})
	}
}

// TestSmallestReplicaBoundsTheEpochs lets a follower with a quarter of the leader's memory catch up.
//
//test:unraced
func TestSmallestReplicaBoundsTheEpochs(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const flood = 60_000
		l := new(testLog)
		leader := startRoomNode(t, memkv.New(memkv.Options{}), 4*roomLimit, l)
		l.leader, l.replicas = leader.DB, []*DB{leader.DB}
		leader.FitReplicas(Replicas{Limit: roomLimit, Member: "small", AllKnown: true})
		if err := l.Turn(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		for from := 0; from < flood; from += 1000 {
			mustAppend(t, leader.DB, 0, longSeries(from, 1000))
			synctest.Wait()
		}
		follower := startRoomNode(t, slowIngester{memkv.New(memkv.Options{})}, roomLimit, following{})
		for i, e := range l.entries {
			var err error
			if at := uint64(testBase + i + 1); e.record == nil {
				err = follower.Turn(t.Context(), at, false)
			} else if err = follower.AwaitOwnFlush(t.Context()); err == nil {
				err = follower.Follow(e.epoch, at, e.record, nil)
			}
			if err != nil {
				t.Fatal(err)
			}
			follower.mustFit()
		}
		mustEqualReplicas(t, leader.DB, follower.DB, flood)
	})
}

type slowIngester struct{ *memkv.Store }

func (s slowIngester) Ingest(ctx context.Context, tables []kv.Table) error {
	time.Sleep(time.Second)
	return s.Store.Ingest(ctx, tables)
}

//test:unraced
func TestEpochsCountTheirHeap(t *testing.T) {
	now := testNow.UnixMilli()
	h := &histogram.Histogram{Count: 3, Sum: 1, PositiveSpans: []histogram.Span{{Length: 3}}, PositiveBuckets: []int64{1, 0, 0}}
	trace := series.AppendLabels(nil, labels.FromStrings("trace_id", strings.Repeat("f", 32)))
	encoded := encodedSeries("counted", 20_000)
	for name, add := range map[string]func(b *series.Batch, i int64){
		"late samples": func(b *series.Batch, i int64) { b.AddSample(now-i, 0, 1) },
		"histograms":   func(b *series.Batch, i int64) { b.AddHistogram(series.Histogram{Timestamp: now + i, Int: h}) },
		"exemplars":    func(b *series.Batch, i int64) { b.AddEncodedExemplar(now+i, 1, trace) },
	} {
		o := testOptions()
		o.Memory.Pool = memory.NewPool(1 << 30)
		db := openDB(t, forgetfulStore{memkv.New(memkv.Options{})}, o)
		before := heaptest.Live()
		for i := range int64(10) {
			var b series.Batch
			for _, ls := range encoded {
				b.AddEncodedRow(ls)
				add(&b, i)
			}
			mustAppend(t, db, 0, &b)
		}
		counted, taken := db.table.Bytes()+db.room.epochs.Bytes(), heaptest.Live()-before
		if max(counted-taken, taken-counted) > taken*15/100 {
			t.Errorf("%s: %d bytes are counted, and %d taken", name, counted, taken)
		}
	}
	runtime.KeepAlive(encoded)
}
