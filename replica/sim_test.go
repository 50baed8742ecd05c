package replica

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/sim"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// simNode is a node with a whole database.
type simNode struct {
	id      uint64
	store   *pebblekv.Store
	host    *log.Host
	replica *Replica
	db      *tsdb.DB
	cancel  context.CancelFunc
	jobs    sync.WaitGroup
	busy    atomic.Bool // flushes or seals
	steps   int
}

// founded is the place before the first entry.
const founded = 10

func startNode(n sim.Identity) (sim.Node, error) {
	return startNodeWith(n, pebblekv.Options{Reserve: -1})
}

func startNodeWith(n sim.Identity, o pebblekv.Options) (sim.Node, error) {
	return startNodeOver(n, o, func(s *simNode) kv.Store { return s.store })
}

// startNodeOver gives the database the store that wrap returns.
func startNodeOver(n sim.Identity, o pebblekv.Options, wrap func(*simNode) kv.Store) (sim.Node, error) {
	s := &simNode{id: n.ID}
	var err error
	o.FS, o.Now = n.Disk.Files(), time.Now
	if s.store, err = pebblekv.Open("db", o); err != nil {
		return nil, err
	}
	if groups, err := log.Groups(s.store); err != nil {
		return nil, err
	} else if len(groups) == 0 {
		var b kv.Batch
		if err := log.Found(&b, Group, founded, log.Member{ID: 1}, log.Member{ID: 2}, log.Member{ID: 3}); err != nil {
			return nil, err
		}
		if err := s.store.Apply(&b, kv.Sync); err != nil {
			return nil, err
		}
	}
	s.replica = New(Options{})
	s.replica.KeepDeletionsIn(s.store)
	s.db, err = tsdb.Open(context.Background(), wrap(s), tsdb.Options{
		Now: time.Now, Random: n.Random, Shared: s.replica, EpochAgeMax: 30 * time.Second, Width: time.Hour,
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
	s.jobs.Go(func() { s.replica.chores.run(ctx) })
	s.jobs.Go(func() { s.replica.drops.run(ctx) })
	return s, nil
}

// Step implements sim.Node.
func (s *simNode) Step(now time.Time) error {
	if err := s.host.Step(now); err != nil {
		return err
	}
	if s.steps++; s.steps%100 == int(s.id) && s.busy.CompareAndSwap(false, true) {
		s.jobs.Go(func() { // a flush waits for requests, and these for a majority
			defer s.busy.Store(false)
			_ = s.db.Step(context.Background())
			_ = s.db.SealDue(context.Background())
			s.replica.Release()
		})
	}
	return nil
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

// sender appends one batch after the other, at whichever node leads, until each is
// acknowledged.
type sender struct {
	number int
	times  []int64 // of batches; all but the last are acknowledged
	result chan error
	busy   bool
}

// seriesOf returns the labels of the sender's series in a batch, which change.
func (c *sender) seriesOf(batch int) (list []labels.Labels) {
	for s := range 10 {
		list = append(list, labels.FromStrings("__name__", "m", "sender", strconv.Itoa(c.number), "s", strconv.Itoa((s+batch/20)%30)))
	}
	return list
}

func (c *sender) step(w *sim.World, calm bool) {
	if c.busy {
		select {
		case err := <-c.result:
			c.busy = false
			if err != nil {
				break
			}
			c.times = append(c.times, time.Now().UnixMilli())
		default:
			return
		}
	}
	if len(c.times) == 0 {
		c.times = append(c.times, time.Now().UnixMilli())
	}
	n, ok := w.Node(1 + uint64(w.Random.IntN(3))).(*simNode)
	if calm || !ok || n == nil || w.Random.IntN(10) > 0 {
		return
	}
	batch := len(c.times) - 1
	b := new(series.Batch)
	for _, ls := range c.seriesOf(batch) {
		b.AddSeries(ls)
		b.AddSample(c.times[batch], 0, float64(batch))
	}
	c.busy = true
	go func() {
		ctx, cancel := w.Timeout(3 * time.Second)
		defer cancel()
		_, err := n.db.Append(ctx, 0, b)
		c.result <- err
	}()
	synctest.Wait()
}

// TestReplicas has senders write to three whole databases through power losses, cuts and lost
// messages. Each acknowledged sample is on every replica afterwards, and all hold the same.
func TestReplicas(t *testing.T) {
	length := time.Minute
	for seed := range uint64(seeds.Count(t, "VARVE_SIM_SEEDS", 3, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			var first uint64
			for again := range 2 {
				trace := sim.Run(t, seed, startNode, func(t *testing.T, w *sim.World) { replicas(t, w, length) })
				if again == 0 {
					first = trace
				} else if trace != first {
					t.Errorf("the seed ran in two ways")
				}
				if t.Failed() || seed > 0 {
					break
				}
			}
		})
	}
}

func replicas(t *testing.T, w *sim.World, length time.Duration) {
	for id := range uint64(3) {
		w.Boot(id+1, sim.NewDisk())
	}
	senders := make([]*sender, 3)
	for i := range senders {
		senders[i] = &sender{number: i, result: make(chan error, 1)}
	}
	w.Weather = sim.Storm
	for w.Age() < length+15*time.Second {
		if w.Weather != (sim.Weather{}) && w.Age() >= length {
			w.Heal()
		}
		for _, c := range senders {
			c.step(w, w.Age() >= length)
		}
		w.Step()
	}
	for _, id := range w.Nodes() { // one of them leads and ends the epoch
		db := w.Node(id).(*simNode).db
		if _, err := meanwhile(w, func() (any, error) { return nil, db.Flush(context.Background()) }); err != nil {
			t.Fatalf("node %d: flush: %v", id, err)
		}
	}
	for range 100 { // until the others know
		w.Step()
	}
	var digests []string
	acknowledged := 0
	for _, id := range w.Nodes() {
		n := w.Node(id).(*simNode)
		data := samplesOf(t, n.db)
		for _, c := range senders {
			acknowledged += len(c.times) - 1
			for batch := range len(c.times) - 1 {
				for _, ls := range c.seriesOf(batch) {
					if !slices.Contains(data[ls.String()], c.times[batch]) {
						t.Fatalf("node %d lacks batch %d of sender %d", id, batch, c.number)
					}
				}
			}
		}
		if _, err := meanwhile(w, func() ([]tsdb.SealReport, error) { return n.db.Seal(context.Background()) }); err != nil {
			t.Fatalf("node %d: seal: %v", id, err)
		}
		digest, err := n.db.SealedDigest()
		if err != nil {
			t.Fatal(err)
		}
		digests = append(digests, digest)
		w.Note(id, digest, n.replica.Log().Status().Applied)
	}
	w.Note(acknowledged)
	if acknowledged < 100 {
		t.Errorf("only %d batches were acknowledged", acknowledged)
	}
	if slices.ContainsFunc(digests, func(d string) bool { return d != digests[0] }) {
		t.Errorf("the replicas differ: %v", digests)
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

// samplesOf returns the times of all samples by series.
func samplesOf(t *testing.T, db *tsdb.DB) map[string][]int64 {
	t.Helper()
	q, err := db.Queryable(0).Querier(0, time.Now().Add(time.Hour).UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	defer q.Close()
	out := map[string][]int64{}
	set := q.Select(context.Background(), false, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", "m"))
	for set.Next() {
		it := set.At().Iterator(nil)
		name := set.At().Labels().String()
		for it.Next() != chunkenc.ValNone {
			out[name] = append(out[name], it.AtT())
		}
	}
	if err := set.Err(); err != nil {
		t.Fatal(err)
	}
	return out
}
