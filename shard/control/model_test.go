package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/lead/leadtest"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/shard/move"
)

const (
	day         = int64(24 * time.Hour / time.Millisecond)
	sampleBytes = 1 << 20
)

var (
	tenants = []string{"a", "b", "c"}
	errAway = errors.New("the node is away")
)

type sample struct {
	tenant string
	slot   placement.Slot
	time   int64
	id     int
}

// deletion removes one day of a tenant.
type deletion struct {
	tenant string
	day    int64
}

func (d deletion) matches(s sample) bool { return s.tenant == d.tenant && s.time/day == d.day }

// shard is the model of three nodes that agree.
type shard struct {
	logged *placement.Map
	stored map[sample]bool
	// A shard that is away still takes samples from a sender that is cut off with it.
	away, full bool
	// deleted counts the deletions that it has carried out. While it is slow it carries out none.
	deleted int
	slow    bool
	usage   placement.Usage // what its nodes report beside their samples
}

// world runs the real job loop and the real mover on the first shard's nodes, against model shards.
type world struct {
	t      *testing.T
	groups [3]leadtest.Group
	nodes  [3]*Control
	turn   chan struct{}

	mu        sync.Mutex
	random    *rand.Rand
	unruly    bool // Calls and changes fail, come late or come twice.
	settings  Settings
	leader    int
	current   *placement.Map
	changed   chan struct{}
	shards    map[placement.Number]*shard
	spares    []Spare
	named     int
	late      []call.Request
	deletions []deletion
	absences
	ledger
}

// ledger is what the world knows and no node does.
type ledger struct {
	// expected has each acknowledged sample that was not deleted. False means that a deletion or a loss may take it.
	expected map[sample]bool
	written  int
	// origin is the shard that had a sample when the counting began, and copies counts what moved since.
	origin map[sample]placement.Number
	copies int
	calls  int
}

// withWorld runs a test on virtual time. The test takes its context from w.t, which is inside the bubble.
func withWorld(t *testing.T, seed uint64, test func(w *world)) {
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(30*24*time.Hour + time.Hour)
		w := &world{
			t: t, turn: make(chan struct{}, 1), random: rand.New(rand.NewPCG(seed, 0)), current: placement.Initial(),
			changed: make(chan struct{}), settings: Settings{DetourAfter: 30 * time.Second, CopyRate: 1 << 20},
			ledger: ledger{expected: map[sample]bool{}, origin: map[sample]placement.Number{}},
		}
		w.shards = map[placement.Number]*shard{1: {logged: w.current, stored: map[sample]bool{}}}
		ctx, end := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer end()
		for i := range w.nodes {
			w.nodes[i] = New(w.options(i))
		}
		for i := range w.nodes {
			all.Go(func() { _ = w.nodes[i].Run(ctx) }) // It returns no error.
			all.Go(func() {
				lead.While(ctx, &w.groups[i], func(ctx context.Context) { move.NewJob(nodeMaps{w, i}, w, move.JobOptions{}).Run(ctx) })
			})
		}
		all.Go(func() {
			for sleep.For(ctx, 3*time.Second) {
				w.found()
			}
		})
		w.groups[0].Lead()
		test(w)
	})
}

// locked runs f under the world's lock.
func locked[T any](w *world, f func() T) T {
	w.mu.Lock()
	defer w.mu.Unlock()
	return f()
}

func (w *world) set(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) options(i int) Options {
	return Options{
		Shard: placement.First, Group: &w.groups[i], Maps: nodeMaps{w, i}, Calls: w, Now: time.Now, Log: slog.New(slog.DiscardHandler),
		Settings: func() Settings { return locked(w, func() Settings { return w.settings }) },
		Spares:   func() []Spare { return locked(w, func() []Spare { return slices.Clone(w.spares) }) },
		Roster: func() []placement.Presence {
			return locked(w, func() []placement.Presence { return w.rosterLocked(1) })
		},
		Inquiry:  Inquiry{Absent: w.absent},
		Random:   func() uint64 { return locked(w, w.random.Uint64) },
		Describe: func(next *placement.Map) { next.Shards[0].Nodes, next.Shards[0].ID = firstNodes(), "first" },
		Moves:    func(context.Context) ([]move.Progress, error) { return nil, nil },
		Measure: func(days bool, _ []placement.Name) (u placement.Usage, full bool, err error) {
			w.set(func() { u, full = w.shards[1].measure(days), w.shards[1].full })
			return u, full, nil
		},
		Deletions: func() (logged, done uint64) {
			count := uint64(locked(w, func() int { return len(w.deletions) }))
			return count, count
		},
	}
}

func firstNodes() []placement.Node {
	return []placement.Node{
		{Name: "f0", Address: "0", Zone: "z0"}, {Name: "f1", Address: "1", Zone: "z1"}, {Name: "f2", Address: "2", Zone: "z2"},
	}
}

func (s *shard) measure(days bool) placement.Usage {
	u := s.usage
	u.Bytes = int64(len(s.stored)) * sampleBytes
	u.DiskUsed += u.Bytes
	if days {
		bytes := map[int64]int64{}
		for one := range s.stored {
			bytes[one.time/day] += sampleBytes
		}
		for d, size := range bytes {
			u.Days = append(u.Days, placement.Day{Start: d * day, End: (d + 1) * day, Bytes: size})
		}
		slices.SortFunc(u.Days, func(a, b placement.Day) int { return int(b.Start/day - a.Start/day) })
	}
	return u
}

// mishapLocked reports whether something goes wrong, once in n times.
func (w *world) mishapLocked(n int) bool { return w.unruly && w.random.IntN(n) == 0 }

// elect has another node lead the first shard.
func (w *world) elect() {
	var before, after int
	w.set(func() {
		before = w.leader
		after = (before + 1) % len(w.nodes)
		w.leader = after
	})
	w.groups[before].Resign()
	w.groups[after].Lead()
}

// addSpares starts nodes in three zones.
func (w *world) addSpares(count int) {
	w.set(func() {
		for range count {
			name := fmt.Sprintf("n%03d", w.named)
			node := placement.Node{Name: name, Address: name, Zone: fmt.Sprint("z", w.named%3)}
			w.spares = append(w.spares, Spare{Spare: placement.Spare{Node: node}})
			w.named++
		}
	})
}

// found makes one forming shard active, as replica/join does.
func (w *world) found() {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.current.Shards, func(s placement.Shard) bool { return s.State == placement.Forming })
	if i < 0 {
		return
	}
	w.shards[placement.Number(i+1)] = &shard{logged: w.current, stored: map[sample]bool{}, deleted: len(w.deletions)}
	if _, err := w.changeLocked(func(next *placement.Map) error {
		next.Shards[i].ID = fmt.Sprint("id", next.Revision)
		next.Shards[i].State = placement.Active
		return nil
	}); err != nil {
		w.t.Error(err)
	}
}

// nodeMaps is one node's directory.
type nodeMaps struct {
	*world
	node int
}

func (w *world) Logged() *placement.Map {
	return locked(w, func() *placement.Map { return w.current })
}

func (w *world) Newest(_ context.Context, m *placement.Map, n placement.Number) (int64, error) {
	newest := int64(math.MinInt64)
	err := w.at(m, func() {
		for s := range w.shards[n].stored {
			newest = max(newest, s.time)
		}
	}, n)
	return newest, err
}

func (d nodeMaps) Newest() *placement.Map { return d.Logged() }
func (nodeMaps) Hear(*placement.Map)      {}

func (d nodeMaps) Changed() <-chan struct{} {
	return locked(d.world, func() chan struct{} { return d.changed })
}

func (d nodeMaps) Turn(ctx context.Context) (func(), error) {
	select {
	case d.turn <- struct{}{}:
		return func() { <-d.turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Change runs edit outside the lock, and again if another change came first.
func (d nodeMaps) Change(_ context.Context, edit func(next *placement.Map) error) (next *placement.Map, err error) {
	for overtaken := true; overtaken; {
		present := d.Logged()
		if next, err = present.Next(edit); err != nil {
			return nil, err
		}
		time.Sleep(5 * time.Millisecond)
		d.set(func() {
			switch overtaken = d.current != present; {
			case overtaken:
			case d.leader != d.node || d.mishapLocked(20):
				err = errAway
			default:
				d.logLocked(next)
				if d.mishapLocked(20) {
					err = errors.New("the entry may have been logged")
				}
			}
		})
	}
	return next, err
}

func (w *world) changeLocked(edit func(next *placement.Map) error) (*placement.Map, error) {
	next, err := w.current.Next(edit)
	if err == nil {
		w.logLocked(next)
	}
	return next, err
}

// logLocked makes a map the current one, and checks the invariants.
func (w *world) logLocked(next *placement.Map) {
	for i := range w.current.Shards {
		was := &w.current.Shards[i]
		is := &next.Shards[i]
		if !is.Slots.Without(was.Slots).Intersect(was.Erasing).Empty() {
			w.t.Errorf("shard %d gets slots that it has yet to erase", is.Number)
		}
		if is.State == placement.Ended && was.State != placement.Ended {
			w.endLocked(is)
		}
	}
	w.spares = slices.DeleteFunc(w.spares, func(s Spare) bool { return next.ShardOf(s.Name) != nil })
	w.current = next
	w.shards[1].logged = next
	close(w.changed)
	w.changed = make(chan struct{})
	w.checkLocked()
}

// endLocked has the nodes of a shard empty their folders and become spares. Those of a lost one are gone.
func (w *world) endLocked(s *placement.Shard) {
	for _, n := range s.Nodes {
		if !s.Lost {
			w.spares = append(w.spares, Spare{Spare: placement.Spare{Node: n}})
		}
	}
	if ended := w.shards[s.Number]; ended != nil && s.Lost {
		for one := range ended.stored {
			if w.expected[one] {
				w.expected[one] = false
			}
		}
	}
	delete(w.shards, s.Number)
}

func isGiven(given []placement.Hold, s sample) bool {
	for i := range given {
		if given[i].Slots.Has(s.slot) && s.time < given[i].Before {
			return true
		}
	}
	return false
}

// checkLocked expects each sample at its owner or at a holder below its bound, and no deleted one
// at a shard that has carried out the deletion.
func (w *world) checkLocked() {
	seen := make([]bool, w.written)
	for n, s := range w.shards {
		given := w.current.Gives(n)
		for one := range s.stored {
			_, known := w.expected[one]
			switch {
			case !known && s.deleted == len(w.deletions):
				w.t.Errorf("shard %d has the deleted %v", n, one)
			case isGiven(given, one):
				seen[one.id] = true
			case !w.current.Shard(n).Erasing.Has(one.slot):
				w.t.Errorf("shard %d has %v, which the map neither gives it nor has it erase", n, one)
			}
		}
	}
	for one, certain := range w.expected {
		if certain && !seen[one.id] {
			w.t.Errorf("%v is lost at revision %d", one, w.current.Revision)
			delete(w.expected, one)
		}
	}
}

// write sends a sample of some days ago to a shard that owns its slot by the map that it has logged.
func (w *world) write(count, daysBack int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for range count {
		s := sample{
			tenant: tenants[w.random.IntN(len(tenants))], slot: placement.Slot(w.random.IntN(placement.Slots)),
			time: time.Now().UnixMilli() - int64(w.random.IntN(daysBack+1))*day, id: w.written,
		}
		var willing []placement.Number
		for _, n := range w.current.Serving() {
			if one := w.shards[n].logged.Shard(n); one.Slots.Has(s.slot) && !w.shards[n].full {
				willing = append(willing, n)
			}
		}
		if len(willing) == 0 {
			continue
		}
		n := willing[w.random.IntN(len(willing))]
		to := w.shards[n]
		to.stored[s] = true
		w.written++
		w.origin[s] = n
		// A deletion that waits for an absent shard may take what that shard alone is sent meanwhile.
		w.expected[s] = to.deleted == len(w.deletions) || !to.away && w.current.Shard(n).Slots.Has(s.slot)
	}
}

// delete numbers a deletion. Shards that are away or slow carry it out later.
func (w *world) delete(daysBack int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d := deletion{tenants[w.random.IntN(len(tenants))], time.Now().UnixMilli()/day - int64(daysBack)}
	w.deletions = append(w.deletions, d)
	for s := range w.expected {
		if d.matches(s) {
			delete(w.expected, s)
		}
	}
	w.catchUpLocked()
}

func (w *world) catchUpLocked() {
	for _, s := range w.shards {
		for ; !s.away && !s.slow && s.deleted < len(w.deletions); s.deleted++ {
			for one := range s.stored {
				if w.deletions[s.deleted].matches(one) {
					delete(s.stored, one)
				}
			}
		}
	}
}

// at brings a map to some shards, and runs serve if they serve it.
func (w *world) at(m *placement.Map, serve func(), shards ...placement.Number) error {
	time.Sleep(10 * time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range shards {
		s := w.shards[n]
		if s == nil || s.away || w.mishapLocked(30) {
			return errAway
		}
		if s.logged.Revision < m.Revision {
			s.logged = m
		}
		if s.logged.Version != m.Version {
			return call.ErrOtherMap
		}
	}
	serve()
	return nil
}

func (w *world) Survey(_ context.Context, m *placement.Map, n placement.Number) (list []move.Partition, err error) {
	err = w.at(m, func() {
		for s := range w.shards[n].stored {
			p := move.Partition{Tenant: s.tenant, Start: s.time / day * day, End: (s.time/day + 1) * day, Bytes: sampleBytes}
			if !slices.Contains(list, p) {
				list = append(list, p)
			}
		}
	}, n)
	return list, err
}

func (w *world) Copy(_ context.Context, m *placement.Map, u move.Unit) (err error) {
	return errors.Join(w.at(m, func() {
		from := w.shards[u.From]
		to := w.shards[u.To]
		if from.deleted != to.deleted {
			err = errors.New("the shards have other deletions")
			return
		}
		for s := range from.stored {
			if s.tenant == u.Tenant && u.Slots.Has(s.slot) && u.Start <= s.time && s.time < u.End && !to.stored[s] {
				to.stored[s] = true
				w.copies++
			}
		}
	}, u.From, u.To), err)
}

func (*world) Describe(context.Context, *placement.Map, move.Unit) error { return nil }

func (w *world) Erased(_ context.Context, m *placement.Map, n placement.Number) (done bool, err error) {
	err = w.at(m, func() {
		given := m.Gives(n)
		if done = !w.mishapLocked(3); done {
			for s := range w.shards[n].stored {
				if !isGiven(given, s) {
					delete(w.shards[n].stored, s)
				}
			}
		}
	}, n)
	return done, err
}

func (w *world) Replicas(n placement.Number) (replicas []call.Replica) {
	w.mu.Lock()
	defer w.mu.Unlock()
	nodes := w.current.Shard(n).Nodes
	if n == placement.First {
		nodes = firstNodes()
	}
	for _, node := range nodes {
		replicas = append(replicas, call.Replica{Node: node, Silent: w.current.Shard(n).State == placement.Ended || w.down[node.Name]})
	}
	return replicas
}

func (w *world) Node(ctx context.Context, n placement.Number, address string, r call.Request) ([]byte, error) {
	w.set(func() { w.calls++ })
	if n == placement.First {
		return w.pass(ctx, int(address[0]-'0'), r)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.shards[n]
	if s == nil || s.away {
		return nil, errAway
	}
	nodes := w.current.Shard(n).Nodes
	up := slices.DeleteFunc(slices.Clone(nodes), func(node placement.Node) bool { return w.down[node.Name] })
	leads := 2*len(up) > len(nodes) && up[0].Address == address
	return json.Marshal(report{
		Usage: s.measure(len(r.Body) > 0), Leads: leads, Full: s.full && leads, Deleted: uint64(s.deleted), Roster: w.rosterLocked(n),
	})
}

func (w *world) pass(ctx context.Context, node int, r call.Request) ([]byte, error) {
	var reply any
	o, err := call.JSON[order](r.Body, nil)
	if r.Method == methodReport.Name {
		reply, err = w.nodes[node].serveReport(ctx, r.Body)
	} else if err == nil {
		reply, err = w.nodes[node].obey(ctx, o)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(reply)
}

// Leader repeats a call whose reply is lost, as call.Client does, and keeps a copy that comes much later.
func (w *world) Leader(ctx context.Context, _ placement.Number, r call.Request) ([]byte, error) {
	w.set(func() { w.late = append(w.late, r) })
	for {
		reply, err := w.pass(ctx, locked(w, func() int { return w.leader }), r)
		if errors.Is(err, placement.ErrCorrupt) { // No repeat would help.
			return nil, err
		}
		if !errors.Is(err, call.ErrUnavailable) && !locked(w, func() bool { return w.mishapLocked(2) }) {
			return reply, err
		}
	}
}

func (w *world) Bring(_ context.Context, n placement.Number) error {
	m := w.Logged()
	if locked(w, func() bool { return w.mishapLocked(4) }) {
		time.Sleep(2 * time.Second)
	}
	if err := w.at(m, func() {}, n); !errors.Is(err, call.ErrOtherMap) {
		return err
	}
	return nil
}

// do runs a command that has to succeed, at a node that may not lead.
func (w *world) do(c Command) Outcome {
	w.t.Helper()
	o, err := w.nodes[1].Do(w.t.Context(), c)
	if err != nil {
		w.t.Fatalf("%+v: %v", c, err)
	}
	return o
}

// await waits up to an hour for a map, and calls meanwhile every few seconds.
func (w *world) await(what string, done func(m *placement.Map) bool, meanwhile func()) {
	w.t.Helper()
	for until := time.Now().Add(time.Hour); !done(w.Logged()); time.Sleep(3 * time.Second) {
		if time.Now().After(until) || w.t.Failed() {
			w.t.Fatalf("waited for %s: %v; %+v", what, moving(w.Logged()), w.nodes[0].Status(w.t.Context()).Shards)
		}
		meanwhile()
	}
}

func idly() {}

// calm reports whether nothing is under way.
func calm(m *placement.Map) bool {
	return forming(m) == nil && moving(m) == nil && len(m.Returning()) == 0 && !slices.ContainsFunc(m.Holds, func(h placement.Hold) bool {
		return h.Before == placement.Unbounded
	})
}

// grow adds shards, and waits for their history.
func (w *world) grow(shards int, history placement.History) {
	w.t.Helper()
	w.addSpares(3 * shards)
	w.do(Command{Verb: Grow, History: history})
	w.await("the end of a grow", calm, idly)
}
