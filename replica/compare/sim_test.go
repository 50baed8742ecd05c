package compare

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/sim"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// simNode is a node with a whole database.
type simNode struct {
	store   *pebblekv.Store
	host    *log.Host
	replica *replica.Replica
	db      *tsdb.DB
	cancel  context.CancelFunc
	jobs    sync.WaitGroup
	busy    atomic.Bool // flushes, seals or deletes
	steps   int
}

// width is that of partitions: a minute, so that a storm has some.
const width = time.Minute

func startNode(n sim.Identity) (sim.Node, error) {
	s := &simNode{steps: int(n.ID) * 30}
	var err error
	if s.store, err = pebblekv.Open("db", pebblekv.Options{FS: n.Disk.Files(), Now: time.Now, Reserve: -1}); err != nil {
		return nil, err
	}
	if groups, err := log.Groups(s.store); err != nil {
		return nil, err
	} else if len(groups) == 0 {
		var b kv.Batch
		if err := log.Found(&b, replica.Group, 10, log.Member{ID: 1}, log.Member{ID: 2}, log.Member{ID: 3}); err != nil {
			return nil, err
		}
		if err := s.store.Apply(&b, kv.Sync); err != nil {
			return nil, err
		}
	}
	s.replica = replica.New(replica.Options{})
	s.db, err = tsdb.Open(context.Background(), s.store, tsdb.Options{
		Now: time.Now, Random: n.Random, Shared: s.replica, EpochAgeMax: 10 * time.Second, Width: width,
	})
	if err != nil {
		return nil, err
	}
	if s.host, err = log.Open(log.Options{ID: n.ID, Store: s.store, Send: n.Send, Random: n.Random, KeepFor: time.Hour}); err != nil {
		return nil, err
	}
	if err := s.replica.Open(s.host, s.db); err != nil {
		return nil, err
	}
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	s.jobs.Go(func() { _ = s.replica.Run(ctx) })
	return s, nil
}

// Step implements sim.Node.
func (s *simNode) Step(now time.Time) error {
	if err := s.host.Step(now); err != nil {
		return err
	}
	if s.steps++; s.steps%100 == 0 {
		s.run(func() { _ = s.db.Step(context.Background()) })
	}
	return nil
}

// run does something that takes time, if nothing else does.
func (s *simNode) run(f func()) {
	if s.busy.CompareAndSwap(false, true) {
		s.jobs.Go(func() {
			defer s.busy.Store(false)
			f()
		})
	}
}

// Receive implements sim.Node.
func (s *simNode) Receive(from uint64, frame []byte) { s.host.Receive(from, frame) }

// Stop implements sim.Node.
func (s *simNode) Stop() {
	s.cancel()
	s.replica.Close()
	_ = s.host.Close()
	_ = s.db.Close()
	s.jobs.Wait()
	_ = s.store.Close()
}

// send appends some samples, most of now and some late ones, without waiting.
func send(w *sim.World, n *simNode) {
	b := new(series.Batch)
	late := time.Duration(0)
	if w.Random.IntN(20) == 0 {
		late = time.Duration(w.Random.Int64N(int64(2 * width)))
	}
	for s := range 5 {
		b.AddSeries(labels.FromStrings("__name__", "m", "s", strconv.Itoa(s)))
		b.AddSample(time.Now().Add(-late).UnixMilli(), 0, w.Random.Float64())
	}
	go func() {
		ctx, cancel := w.Timeout(3 * time.Second)
		defer cancel()
		_, _ = n.db.Append(ctx, 0, b)
	}()
}

// remove deletes a minute of a series, on all replicas.
func remove(w *sim.World, n *simNode) {
	d := tsdb.Deletion{Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "s", "3")}}}
	d.Max = time.Now().Add(-time.Duration(w.Random.Int64N(int64(2 * width)))).UnixMilli()
	d.Min = d.Max - width.Milliseconds()
	go func() {
		ctx, cancel := w.Timeout(10 * time.Second)
		defer cancel()
		_, _ = n.replica.Delete(ctx, d)
	}()
}

// observer compares what nodes have at one moment with what others have at another one.
type observer struct {
	t        *testing.T
	w        *sim.World
	seen     []side // some of each node
	compared int
}

func (o *observer) look(id uint64) {
	n, ok := o.w.Node(id).(*simNode)
	if !ok || n == nil {
		return
	}
	db := n.db
	c, err := meanwhile(o.w, func() (tsdb.Contents, error) { return db.Contents(nil, 1000) })
	if err != nil {
		return // its power went
	}
	own := side{fmt.Sprint(id), c}
	others := slices.DeleteFunc(slices.Clone(o.seen), func(s side) bool { return s.name == own.name })
	for _, other := range others {
		keys, _ := common([]side{own, other})
		v := judge(own, []side{other}, keys, func(tsdb.PartitionKey) bool { return false })
		o.compared += v.compared
		if len(v.differences) > 0 {
			o.t.Fatalf("after %s: false alarm: %+v\n%+v\n%+v", o.w.Age(), v.differences, own, other)
		}
	}
	if o.seen = append(o.seen, own); len(o.seen) > 12 {
		o.seen = o.seen[1:]
	}
}

// TestStormsRaiseNoAlarm compares replicas while they lose power and connections, get late
// samples, delete, drop, and seal whenever they like.
func TestStormsRaiseNoAlarm(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_SIM_SEEDS", 2, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { sim.Run(t, seed, startNode, storm) })
	}
}

func storm(t *testing.T, w *sim.World) {
	for id := range uint64(3) {
		w.Boot(id+1, sim.NewDisk())
	}
	o := &observer{t: t, w: w}
	w.Weather = sim.Storm
	w.Weather.PowerLossAll = time.Minute
	const length = 150 * time.Second
	for w.Age() < length+30*time.Second {
		if w.Weather != (sim.Weather{}) && w.Age() >= length {
			w.Heal()
		}
		n, ok := w.Node(1 + uint64(w.Random.IntN(3))).(*simNode)
		if ok && n != nil && w.Age() < length {
			if w.Random.IntN(20) == 0 {
				send(w, n)
			}
			if w.Random.IntN(500) == 0 {
				n.run(func() { _, _ = n.db.Seal(context.Background()) })
			}
			if w.Random.IntN(2000) == 0 {
				remove(w, n)
			}
			if w.Random.IntN(5000) == 0 {
				go func() {
					_ = n.replica.DropBefore(context.Background(), time.Now().Add(-2*width).Truncate(width).UnixMilli())
				}()
			}
		}
		if w.Random.IntN(100) == 0 {
			o.look(1 + uint64(w.Random.IntN(3)))
		}
		w.Step()
	}
	if o.compared < 10 {
		t.Errorf("only %d partitions were compared", o.compared)
	}
	plant(t, w)
}

// plant takes a minute of a series from one replica alone, which has to be named.
func plant(t *testing.T, w *sim.World) {
	t.Helper()
	each := func(f func(n *simNode) error) {
		for _, id := range w.Nodes() {
			n := w.Node(id).(*simNode)
			if _, err := meanwhile(w, func() (any, error) { return nil, f(n) }); err != nil {
				t.Fatalf("node %d: %v", id, err)
			}
		}
		for range 300 {
			w.Step()
		}
	}
	at := time.Now()
	for id := range uint64(3) { // one of them leads
		send(w, w.Node(id+1).(*simNode))
	}
	for range 300 {
		w.Step()
	}
	each(func(n *simNode) error { return n.db.Flush(context.Background()) })
	each(func(n *simNode) error { _, err := n.db.Seal(context.Background()); return err })
	victim := w.Node(2).(*simNode)
	_, err := meanwhile(w, func() (tsdb.DeletionReport, error) {
		return victim.db.Delete(context.Background(), tsdb.Deletion{
			Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "s", "1")}},
			Min:       at.Add(-2 * width).UnixMilli(), Max: at.Add(time.Second).UnixMilli(),
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	var sides []side
	for _, id := range w.Nodes() {
		c, err := w.Node(id).(*simNode).db.Contents(nil, 1000)
		if err != nil {
			t.Fatal(err)
		}
		sides = append(sides, side{fmt.Sprint(id), c})
	}
	keys, _ := common(sides)
	for i, own := range sides {
		v := judge(own, slices.Concat(sides[:i], sides[i+1:]), keys, func(tsdb.PartitionKey) bool { return false })
		if len(v.differences) == 0 {
			t.Fatalf("node %s does not see that node 2 lacks samples: %+v\n%+v", own.name, v, sides)
		}
		for _, d := range v.differences {
			if !slices.Equal(d.Outvoted, []string{"2"}) {
				t.Errorf("node %s blames %q: %+v", own.name, d.Outvoted, d)
			}
		}
	}
}

// meanwhile lets time pass until f has returned.
func meanwhile[T any](w *sim.World, f func() (T, error)) (result T, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = f()
	}()
	for {
		select {
		case <-done:
			return result, err
		default:
			w.Step()
		}
	}
}
