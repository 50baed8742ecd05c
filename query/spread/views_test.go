package spread

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/cache"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// evenReplica has the same series in every shard, with a sample of one value at the times 1 to samples.
type evenReplica struct {
	storage.Queryable
	series, samples int
	value           float64
	warnings        annotations.Annotations
	raised          atomic.Int64 // is added to value
	freezes         bool         // once it has a view
	frozen          atomic.Bool
	changes         changes
	behind          error        // of its barrier
	open            atomic.Int64 // snapshots
	deletions       uint64
	reading         func() // is called for each series that is read; it may be nil
	incomplete      atomic.Uint64
	slow            chan struct{} // its barrier waits for a value, unless it is nil
	cuts            atomic.Int64  // connections to it that were closed
}

func (r *evenReplica) Barrier(context.Context, time.Duration) (time.Duration, error) {
	if r.slow != nil {
		<-r.slow
	}
	return 0, r.behind
}
func (r *evenReplica) Tenant(string) (series.TenantID, cache.Changes) { return 0, &r.changes }
func (r *evenReplica) Health() Health {
	return Health{Deletions: r.deletions, Incomplete: r.incomplete.Load()}
}

func (r *evenReplica) Snapshot(context.Context, series.TenantID) (api.Source, func(), error) {
	r.open.Add(1)
	r.frozen.Store(r.freezes)
	return api.Source{Queryable: r, Exemplars: evenExemplars{r}}, func() { r.open.Add(-1) }, nil
}

func (r *evenReplica) Columns(_, maxt int64) (exec.Querier, error) {
	return evenQuerier{r: r, maxt: maxt}, nil
}
func (r *evenReplica) ExactColumns(mint, maxt int64) (exec.Querier, error) {
	return r.Columns(mint, maxt)
}

type evenQuerier struct {
	exec.Windowed
	r    *evenReplica
	maxt int64
}

func (evenQuerier) CoverageOf(context.Context, []*labels.Matcher) []plan.Coverage { return nil }
func (evenQuerier) Earliest() int64                                               { return math.MinInt64 }
func (evenQuerier) Close() error                                                  { return nil }
func (q evenQuerier) Warnings() annotations.Annotations                           { return q.r.warnings }
func (q evenQuerier) Len() int                                                    { return q.r.series }
func (evenQuerier) Labels(i int) labels.Labels {
	return labels.FromStrings("i", fmt.Sprintf("%04d", i))
}
func (q evenQuerier) Reader() exec.Reader { return evenReader{q} }

func (q evenQuerier) Select(context.Context, int64, int64, []*labels.Matcher) (exec.Selection, error) {
	return q, nil
}

type evenReader struct{ evenQuerier }

func (evenReader) Close() {}

func (q evenReader) Read(context.Context, int) (*chunks.Columns, error) {
	if q.r.reading != nil {
		q.r.reading()
	}
	c := new(chunks.Columns)
	for at := range min(int64(q.r.samples), q.maxt) {
		c.Times = append(c.Times, at+1)
		c.Values = append(c.Values, q.r.value+float64(q.r.raised.Load()))
	}
	return c, nil
}

// evenExemplars has as many series as its replica. It meets damage if that has warnings.
type evenExemplars struct{ r *evenReplica }

func (e evenExemplars) ExemplarQuerier(context.Context) (storage.ExemplarQuerier, error) {
	return e, nil
}

func (e evenExemplars) Select(int64, int64, ...[]*labels.Matcher) (found []exemplar.QueryResult, _ error) {
	e.r.incomplete.Add(uint64(len(e.r.warnings)))
	for i := range e.r.series {
		found = append(found, exemplar.QueryResult{SeriesLabels: evenQuerier{}.Labels(i)})
	}
	return found, nil
}

// evenConn loses what is sent to a frozen replica.
type evenConn struct {
	net.Conn
	to *evenReplica
}

func (c evenConn) Write(b []byte) (int, error) {
	if c.to.frozen.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c evenConn) Close() error {
	c.to.cuts.Add(1)
	return c.Conn.Close()
}

// evenNodes starts the one node of shard 1 and replicas of shard 2, and returns the first.
func evenNodes(t *testing.T, m *placement.Map, replicas ...*evenReplica) (first *Node) {
	listeners := make([]net.Listener, len(replicas))
	known := map[placement.Number][]call.Replica{}
	for i := range replicas {
		var err error
		if listeners[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
		shard := placement.Number(min(i+1, 2))
		known[shard] = append(known[shard], call.Replica{Node: placement.Node{Address: listeners[i].Addr().String()}, Self: i == 0})
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		// On a busy machine a hedge would pass the replica whose failure is tested.
		waits := len(replicas) > 2 && replicas[1].slow == nil
		if waits && address == listeners[2].Addr().String() && testutil.CollectAndCount(first.metrics.restarts) == 0 {
			return nil, errors.New("the second replica waits for a restart")
		}
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return evenConn{conn, replicas[slices.IndexFunc(listeners, func(l net.Listener) bool { return l.Addr().String() == address })]}, err
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for i, replica := range slices.Backward(replicas) {
		store := memkv.New(memkv.Options{})
		var b kv.Batch
		b.Set(directory.Key(directory.KindMap), m.Encode())
		err := store.Apply(&b, kv.NoSync)
		d, errOpen := directory.Open(store, directory.Options{Shard: placement.Number(min(i+1, 2))})
		if err := errors.Join(err, errOpen); err != nil {
			t.Fatal(err)
		}
		client := call.NewClient(call.Options{
			Directory: d, Replicas: func(n placement.Number) []call.Replica { return known[n] },
			Dial: dial,
		})
		t.Cleanup(client.Close)
		server := call.NewServer(d, lead.Alone, lead.Alone)
		first = New(Options{
			Directory: d, Caller: client, Serve: server.Handle, Replica: replica, Pulls: query.New(query.Options{ConcurrentMax: 1}),
			Logger: slog.New(slog.DiscardHandler),
		})
		first.Handle("cut", func(_ context.Context, _ *View, _ []byte, send func([]byte) error) error {
			return errors.Join(send([]byte("half")), call.ErrUnavailable)
		})
		running.Go(func() { _ = server.Run(t.Context(), listeners[i]) })
	}
	return first
}

var lowSlots = placement.Range(0, placement.Slots/2)

// halvedMap has given the low slots to shard 2, with their samples from a time on.
func halvedMap(t *testing.T, moved int64) *placement.Map {
	m, err := placement.Initial().Next(func(next *placement.Map) error {
		next.Shards = append(next.Shards, placement.Shard{Number: 2, ID: "2", State: placement.Active})
		err := next.Switch(lowSlots, 2, math.MinInt64)
		next.Moved(1, lowSlots, moved)
		next.Shard(2).Erasing = placement.Range(placement.Slots/2, placement.Slots)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// readEven visits all series, the last one first if backward.
func readEven(ctx context.Context, s *Source, backward bool, visit func(low bool, c *chunks.Columns)) error {
	return s.Run(func() error {
		q, err := s.Columns(0, math.MaxInt32)
		if err != nil {
			return err
		}
		set, err := q.Select(ctx, 0, math.MaxInt32, nil)
		if err != nil {
			return err
		}
		r := set.Reader()
		defer r.Close()
		for i := range set.Len() {
			if backward {
				i = set.Len() - 1 - i
			}
			c, err := r.Read(ctx, i)
			if err != nil {
				return err
			}
			visit(lowSlots.Has(placement.NewHasher("").Labels(set.Labels(i))), c)
		}
		return nil
	})
}

// Each shard has samples that its map does not give it, and they would win as duplicates.
func TestAShardShowsOnlyWhatItsMapGives(t *testing.T) {
	for _, c := range []struct{ first, second, held, high float64 }{{2.5, 1.5, 2.5, 2.5}, {1.5, 2.5, 2.5, 1.5}} {
		const series, samples = 200, 2000 // several pages
		first := &evenReplica{series: series, samples: samples, value: c.first}
		n := evenNodes(t, halvedMap(t, 3), first, &evenReplica{series: series, samples: samples, value: c.second})
		s, seen := n.Source(t.Context(), Request{}), 0
		err := readEven(t.Context(), s, c.first > c.second, func(low bool, got *chunks.Columns) {
			want := []float64{c.high, c.high, c.high}
			if seen++; low {
				want = []float64{c.held, c.held, c.second}
			}
			if got.Len() != samples || !slices.Equal(got.Values[:3], want) {
				t.Fatalf("series %d has %d samples: %v, want %v", seen, got.Len(), got.Values[:3], want)
			}
		})
		if s.Close(); err != nil || seen != series || first.open.Load() != 0 {
			t.Errorf("%d series, %d open snapshots, %v", seen, first.open.Load(), err)
		}
	}
}

func TestDamageHandsTheReadToAnotherReplica(t *testing.T) {
	damaged := func() *evenReplica {
		return &evenReplica{series: 9, warnings: annotations.Annotations{"damaged": errors.New("damaged")}}
	}
	for warnings, other := range []*evenReplica{{series: 9}, damaged()} {
		s := evenNodes(t, halvedMap(t, 3), &evenReplica{}, damaged(), other).Source(t.Context(), Request{})
		err := readEven(t.Context(), s, false, func(bool, *chunks.Columns) {})
		if got := s.Views().Warnings(); err != nil || len(got) != warnings {
			t.Errorf("got %v, %v; want %d warnings", got, err, warnings)
		}
		s.Close()
	}
}

func TestTheFirstShardIsAlwaysAsked(t *testing.T) {
	m, err := halvedMap(t, 3).Next(func(next *placement.Map) error {
		next.Shard(2).Erasing = placement.Set{}
		err := next.Switch(placement.Range(0, placement.Slots), 2, 0)
		next.Bound(1, placement.Range(0, placement.Slots), math.MinInt64)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	s := evenNodes(t, m, &evenReplica{behind: lead.ErrNoLeader}, &evenReplica{}).Source(t.Context(), Request{})
	defer s.Close()
	err = readEven(t.Context(), s, false, nil)
	if missing, ok := errors.AsType[*MissingError](err); !ok || missing.Shard != placement.First {
		t.Errorf("got %v", err)
	}
}

func TestACutStreamIsNotComplete(t *testing.T) {
	s := evenNodes(t, halvedMap(t, 3), &evenReplica{}, &evenReplica{}).Source(t.Context(), Request{})
	defer s.Close()
	frames := 0
	err := s.Run(func() error {
		if _, err := s.Columns(0, 1); err != nil {
			return err
		}
		return s.Views().Call(t.Context(), 2, "cut", nil, func([]byte) error {
			frames++
			return nil
		})
	})
	if !errors.Is(err, api.ErrUnavailable) || frames != 2 {
		t.Errorf("%d attempts ended with %v", frames, err)
	}
}

func TestChangesOfShardsHaveNoGap(t *testing.T) {
	c := &changes{latest: map[placement.Number]moment{}}
	report := func(began uint64, known, now moment, since int64) uint64 {
		return c.report([]*handle{{asked: opening{Known: known}, opened: opened{Moment: now, Since: since}}}, began)
	}
	at := func(mark uint64) moment { return moment{Origin: 1, Version: 1, Mark: mark} }
	expect := func(what string, mark uint64, want int64) {
		t.Helper()
		if got := c.Since(mark); got != want {
			t.Errorf("%s: got %d, want %d", what, got, want)
		}
	}
	first := report(0, moment{}, at(1), math.MinInt64)
	expect("its own report", first, math.MaxInt64)
	fast := report(first, at(1), at(3), 100)
	expect("a later report", first, 100)
	expect("the later one itself", fast, math.MaxInt64)
	expect("a view that reports after a newer one", report(first, at(1), at(2), 200), 100)
	mark := c.Mark()
	report(mark, at(3), moment{Origin: 2, Version: 1, Mark: 3}, math.MaxInt64)
	expect("another replica", mark, math.MinInt64)
	mark = c.Mark()
	report(mark, at(3), moment{Origin: 2, Version: 2, Mark: 3}, math.MaxInt64)
	expect("another version", mark, math.MinInt64)
}

func TestTheCacheFollowsAnotherShard(t *testing.T) {
	other := &evenReplica{series: 20, samples: 100, value: 1}
	n := evenNodes(t, halvedMap(t, 3), &evenReplica{}, other)
	engine := query.New(query.Options{CacheBytes: 1 << 20, CacheCostMin: -1})
	last := func() (value float64) {
		s := n.Source(t.Context(), Request{})
		defer s.Close()
		r, err := engine.Run(t.Context(), s, query.Request{
			Query: `max(m)`, Start: time.UnixMilli(1), End: time.UnixMilli(100), Step: time.Millisecond,
		})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		return r.Value.(promql.Matrix)[0].Floats[99].F
	}
	last()
	other.raised.Store(1)
	if got := last(); got != 1 {
		t.Errorf("got %v, which is not the kept result", got)
	}
	other.changes.latest = map[placement.Number]moment{}
	other.changes.report([]*handle{{opened: opened{Moment: moment{Origin: 1}}}}, 0)
	if got := last(); got != 2 {
		t.Errorf("got %v after the shard has reported a change", got)
	}
}

func TestALostHedgeKeepsItsConnection(t *testing.T) {
	late := &evenReplica{slow: make(chan struct{})}
	s := evenNodes(t, halvedMap(t, 3), &evenReplica{}, late, &evenReplica{series: 20}).Source(t.Context(), Request{})
	defer s.Close()
	err := readEven(t.Context(), s, false, func(bool, *chunks.Columns) {})
	cuts := late.cuts.Load()
	close(late.slow)
	if err != nil || cuts > 0 {
		t.Errorf("%d connections were cut, %v", cuts, err)
	}
}

func TestARequestLeavesAReplicaThatFreezes(t *testing.T) {
	other := &evenReplica{series: 20}
	s := evenNodes(t, halvedMap(t, 3), &evenReplica{}, &evenReplica{freezes: true}, other).Source(t.Context(), Request{})
	defer s.Close()
	seen := 0
	if err := readEven(t.Context(), s, false, func(bool, *chunks.Columns) { seen++ }); err != nil || seen == 0 {
		t.Errorf("%d series, %v", seen, err)
	}
}
