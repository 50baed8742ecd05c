package strong_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/cluster/entry"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/cluster/sim"
	"github.com/varve-db/varve/cluster/strong"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

const tenantGroup = 1

// replica is a node with tenants in one log, and records in another.
type replica struct {
	id       uint64
	host     *log.Host
	base     kv.Store
	names    *log.Group
	tenants  *tenant.Registry
	rows     *strong.Store
	records  *record.Store
	sweeping atomic.Bool
	trial    *trial
}

func (r *replica) Receive(from uint64, frame []byte) { r.host.Receive(from, frame) }

func (r *replica) Stop() {
	_ = r.host.Close() // its disk may be gone
	r.records.Close()
}

func (r *replica) Step(now time.Time) error {
	if err := r.host.Step(now); err != nil {
		return err
	}
	if now.UnixMilli()%500 == 0 && r.sweeping.CompareAndSwap(false, true) {
		go func() {
			defer r.sweeping.Store(false)
			ctx, cancel := r.trial.Timeout(2 * time.Second)
			defer cancel()
			_, _ = r.records.SweepDue(ctx, now, 10) // what it leaves is seen at the end
		}()
	}
	return nil
}

// registrations is the machine of the tenants' log.
type registrations struct {
	tenants *tenant.Registry
	group   atomic.Pointer[log.Group]
}

func (m *registrations) Apply(e *log.Entry) (any, error) {
	kind, body, err := entry.Cut(e.Data)
	if err == nil && kind == entry.Registration {
		var b kv.Batch
		e.Mark(&b)
		err = m.tenants.Follow(body, &b)
	}
	if g := m.group.Load(); g != nil && err == nil {
		g.Release(e.Index)
	}
	return nil, err
}

// trial is one run of a cluster under load.
type trial struct {
	*sim.World
	plant    string // a fault that has to be found
	watched  bool   // writes log their changes, and so pass through a lane
	nextID   int
	asked    []*asked
	history  []porcupine.Operation
	known    map[string]string // the last value that a client has seen, by key
	tags     map[string]string // by value
	numbers  map[string]series.TenantID
	problems []string
}

func (c *trial) blame(format string, v ...any) {
	c.problems = append(c.problems, fmt.Sprintf(format, v...))
}

func (c *trial) start(id sim.Identity) (sim.Node, error) {
	r := &replica{id: id.ID, base: id.Disk.Open(), trial: c}
	host, err := log.Open(log.Options{ID: id.ID, Store: r.base, Send: id.Send, Now: time.Now, Random: id.Random})
	if err != nil {
		return nil, err
	}
	r.host = host
	r.tenants, err = tenant.Open(context.Background(), r.base, tenant.Options{Share: func(_ string, registration []byte) error {
		ctx, cancel := c.Timeout(3 * time.Second)
		defer cancel()
		_, err := r.names.Propose(ctx, append(entry.Begin(nil, entry.Registration), registration...), nil)
		return err
	}})
	if err != nil {
		return nil, err
	}
	machine := &registrations{tenants: r.tenants}
	if r.names, err = host.Group(tenantGroup, machine); err != nil {
		return nil, err
	}
	machine.group.Store(r.names)
	if r.rows, err = strong.Open(host, group, r.base); err != nil {
		return nil, err
	}
	var replicated kv.Replicated = r.rows
	switch c.plant {
	case "fence":
		replicated = nil
	case "confirmation":
		replicated = credulous{r.rows}
	}
	options := record.Options{WritesMax: 100, Transactions: txn.New(r.rows, replicated, txn.Options{})}
	if c.watched {
		options.Policies = policy.NewCatalog(options.Transactions, slog.New(slog.DiscardHandler))
	}
	r.records = record.New(r.rows, options)
	return r, nil
}

// credulous takes what it reads for the present.
type credulous struct{ *strong.Store }

func (s credulous) Fence() kv.Store { return credulousFence{s.Store.Fence()} }

type credulousFence struct{ kv.Store }

func (s credulousFence) Apply(b *kv.Batch, durability kv.Durability) error {
	if len(b.Ops()) == 0 {
		return nil
	}
	return s.Store.Apply(b, durability)
}

func (c *trial) found(t *testing.T) {
	members := []log.Member{{ID: 1}, {ID: 2}, {ID: 3}}
	for _, m := range members {
		disk := sim.NewDisk()
		var b kv.Batch
		err := errors.Join(log.Found(&b, tenantGroup, 0, members...), log.Found(&b, group, 0, members...), disk.Open().Apply(&b, kv.Sync))
		if err != nil {
			t.Fatal(err)
		}
		if c.watched {
			err := txn.New(disk.Open(), nil, txn.Options{}).Update(t.Context(), "", func(tx *txn.Tx) error {
				policy.Set(tx, space.Name(), policy.Policy{Engine: policy.Disk, Watch: true})
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		c.Boot(m.ID, disk)
	}
}

func (c *trial) replica(id uint64) *replica {
	r, _ := c.Node(id).(*replica)
	return r
}

// asked is a request under way, or answered and not looked at yet.
type asked struct {
	began time.Duration
	done  atomic.Bool
	err   error
	look  func()
}

// ask begins a request. Once it is answered and no goroutine runs, look sees to it.
func (c *trial) ask(work func() error, look func(a *asked)) {
	a := &asked{began: c.Age()}
	a.look = func() { look(a) }
	c.asked = append(c.asked, a)
	go func() {
		a.err = work()
		a.done.Store(true)
	}()
}

func (c *trial) collect() {
	c.asked = slices.DeleteFunc(c.asked, func(a *asked) bool {
		if !a.done.Load() {
			return false
		}
		a.look()
		return true
	})
}

// step is what a client asks of a key. Values are never used twice.
type step struct {
	key, action string // get, put, delete
	match       string // the value that has to be there, none, or any if it is empty
	value       string
}

const none = "none"

// result is what the client was told.
type result struct {
	value   string // of get
	existed bool
	failed  bool   // the condition
	present string // the hash of what was there instead
	unknown bool
}

func hashOf(value string) string {
	if value == "" {
		return ""
	}
	_, hash, _ := strings.Cut(record.Record{Payload: []byte(value)}.Tag(), "-")
	return hash
}

// register is what a key has to behave like. Its state is the value.
var register = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		keys := map[string][]porcupine.Operation{}
		for _, op := range history {
			key := op.Input.(step).key
			keys[key] = append(keys[key], op)
		}
		var all [][]porcupine.Operation
		for _, ops := range keys {
			all = append(all, ops)
		}
		return all
	},
	Init: func() any { return "" },
	Step: func(state, input, output any) (bool, any) {
		now, in, out := state.(string), input.(step), output.(result)
		if in.action == "get" {
			return out.value == now, now
		}
		holds := in.match == "" || in.match == now || in.match == none && now == ""
		switch {
		case out.unknown && !holds:
			return true, now
		case out.unknown:
			return true, in.value
		case out.failed:
			return !holds && out.present == hashOf(now), now
		}
		return holds && out.existed == (now != ""), in.value
	},
}

func (c *trial) note(a *asked, in step, out result) {
	op := porcupine.Operation{Input: in, Output: out, Call: int64(a.began), Return: int64(c.Age())}
	if out.unknown {
		op.Return = math.MaxInt64 // it may come at any time, or never
	}
	c.history = append(c.history, op)
}

func (c *trial) get(r *replica, key string, patience time.Duration) {
	c.ask(func() error {
		if c.plant == "barrier" {
			return nil
		}
		ctx, cancel := c.Timeout(patience)
		defer cancel()
		return r.rows.Group().Barrier(ctx)
	}, func(a *asked) {
		if a.err != nil {
			return
		}
		found, err := r.records.Get(space, []byte(key))
		if err != nil {
			return // the node has lost its disk meanwhile
		}
		var out result
		if found != nil {
			out.value = string(found.Payload)
			c.tags[out.value] = found.Tag()
		}
		c.known[key] = out.value
		c.note(a, step{key: key, action: "get"}, out)
	})
}

var space = record.NewKeyspace([]byte("ks"))

func (c *trial) write(r *replica, in step, patience time.Duration) {
	o := record.Operation{Action: record.Put, Space: space, Key: []byte(in.key), Value: []byte(in.value)}
	if in.action == "delete" {
		o.Action, o.Value = record.Delete, nil
	}
	switch in.match {
	case "":
	case none:
		o.If.NoneMatch = record.Tags{Set: true, Any: true}
	default:
		o.If.Match = record.Tags{Set: true, List: []string{c.tags[in.match]}}
	}
	var did record.Result
	c.ask(func() (err error) {
		ctx, cancel := c.Timeout(patience)
		defer cancel()
		did, err = r.records.Write(ctx, &o)
		return err
	}, func(a *asked) {
		out := result{existed: did.Existed}
		if failed, ok := errors.AsType[*record.ConditionError](a.err); ok {
			out.failed = true
			_, out.present, _ = strings.Cut(failed.Present, "-")
		} else if errors.Is(a.err, record.ErrUnknown) || errors.Is(a.err, kv.ErrUnconfirmed) {
			out.unknown = true
		} else if errors.Is(a.err, kv.ErrNotLeader) || errors.Is(a.err, record.ErrBusy) || errors.Is(a.err, kv.ErrClosed) {
			return // surely nothing was written
		} else if a.err != nil {
			c.blame("%v: %v", in, a.err)
			return
		} else if in.action == "put" {
			c.known[in.key], c.tags[in.value] = in.value, did.Tag
		}
		c.note(a, in, out)
	})
}

// more writes that are seen in the rows at the end: some expire, some travel in parts.
func (c *trial) fill(r *replica, patience time.Duration) {
	o := record.Operation{Action: record.Put, Space: record.NewKeyspace([]byte("more")), Key: fmt.Append(nil, c.Random.IntN(20))}
	o.Value, o.Lifetime = fmt.Append(nil, c.nextID), time.Duration(1+c.Random.IntN(3000))*time.Millisecond
	if c.Random.IntN(100) == 0 {
		o.Value, o.Lifetime = make([]byte, log.EntryBytesMax+c.Random.IntN(1<<20)), 0
	}
	c.ask(func() error {
		ctx, cancel := c.Timeout(patience)
		defer cancel()
		_, err := r.records.Write(ctx, &o)
		return err
	}, func(*asked) {})
}

func (c *trial) register(r *replica) {
	name := fmt.Sprint("tenant-", c.Random.IntN(5+int(c.Age()/(100*time.Millisecond))))
	var got *tenant.Tenant
	c.ask(func() (err error) {
		got, err = r.tenants.Register(name)
		return err
	}, func(a *asked) {
		if a.err != nil {
			return
		}
		if was, ok := c.numbers[name]; ok && was != got.ID {
			c.blame("node %d says that %s has number %d, it was %d", r.id, name, got.ID, was)
		}
		c.numbers[name] = got.ID
	})
}

// load begins a request now and then, mostly at the leader.
func (c *trial) load() {
	if len(c.asked) > 30 || c.Random.IntN(3) == 0 {
		return
	}
	nodes := c.Nodes()
	r := c.replica(nodes[c.Random.IntN(len(nodes))])
	if r == nil {
		return
	}
	patience := time.Duration(50+c.Random.IntN(4000)) * time.Millisecond
	c.nextID++
	key := string(rune('a' + c.Random.IntN(3)))
	in := step{key: key, action: "put", value: strconv.Itoa(c.nextID)}
	kind := c.Random.IntN(16)
	if kind < 5 {
		c.get(r, key, patience)
		return
	}
	for _, id := range nodes { // also one that only thinks that it leads
		if other := c.replica(id); other != nil && other.rows.Leads() && c.Random.IntN(4) > 0 {
			r = other
		}
	}
	switch kind {
	case 5, 6, 7, 8, 9:
		in.match = c.known[key]
	case 10:
		in.match = none
	case 11:
		in.action, in.value, in.match = "delete", "", c.known[key]
	case 12:
		c.fill(r, patience)
		return
	case 13:
		c.register(r)
		return
	case 14:
		if c.Random.IntN(20) == 0 {
			r.rows.Group().Transfer(nodes[c.Random.IntN(len(nodes))])
			r.names.Transfer(nodes[c.Random.IntN(len(nodes))])
		}
		return
	}
	c.write(r, in, patience)
}

// settle lets all come back, and checks that all have the same.
func (c *trial) settle() {
	c.Heal()
	for end := c.Age() + 10*time.Second; c.Age() < end; {
		c.Step()
		c.collect()
	}
	digests := map[string]bool{}
	for _, id := range c.Nodes() {
		r := c.replica(id)
		if err := errors.Join(r.names.Status().Err, r.rows.Group().Status().Err); err != nil {
			c.blame("node %d has ended: %v", id, err)
			return
		}
		digests[c.digest(r)] = true
		if c.watched {
			c.replayChanges(r)
		}
		for name, number := range c.numbers {
			if t, ok := r.tenants.Find(name); !ok || t.ID != number {
				c.blame("node %d: %s has number %v, not %d", id, name, t, number)
			}
		}
		if swept, err := r.records.SweepDue(context.Background(), time.Now(), 10); err != nil || swept.Looked > 0 {
			c.blame("node %d has expired rows: %+v, %v", id, swept, err)
		}
	}
	if len(digests) != 1 {
		c.blame("replicas differ: %v", digests)
	}
}

// replayChanges demands that the events of the watched keyspace lead to its keys.
func (c *trial) replayChanges(r *replica) {
	ctx, values := context.Background(), map[string]string{}
	head, err := r.records.Positions(ctx, space)
	for after := uint64(0); err == nil && after < head.Last; {
		var events []record.Event
		events, after, err = r.records.Next(ctx, space, nil, after)
		for _, e := range events {
			values[string(e.Key)] = e.Tag
		}
	}
	for _, key := range []string{"a", "b", "c"} {
		tag := ""
		if found, _ := r.records.Get(space, []byte(key)); found != nil {
			tag = found.Tag()
		}
		if err != nil || values[key] != tag {
			c.blame("node %d: %s has the tag %s, its last event %s, %v", r.id, key, tag, values[key], err)
		}
	}
}

func (c *trial) digest(r *replica) string {
	digest, rows := uint64(0), 0
	for _, family := range []byte{keyspace.Generic, keyspace.Tenants, keyspace.Changes} {
		it, err := r.base.Scan([]byte{family}, []byte{family + 1})
		if err != nil {
			c.blame("node %d: %v", r.id, err)
			return ""
		}
		for ok := it.SeekGE([]byte{family}); ok; ok = it.Next() {
			digest = digest*31 + xxh3.Hash(it.Key())*17 + xxh3.Hash(it.Value())
			rows++
		}
		if err := errors.Join(it.Err(), it.Close()); err != nil {
			c.blame("node %d: %v", r.id, err)
		}
	}
	return fmt.Sprintf("%d rows, %x", rows, digest)
}

// TestLeadershipComesBack has a node read, lose its leadership to one that writes, and lead
// again: what it had read counts no more.
func TestLeadershipComesBack(t *testing.T) {
	c := newTrial("")
	sim.Run(t, 1, c.start, func(t *testing.T, w *sim.World) {
		c.World = w
		c.found(t)
		first := c.leader(t, 0)
		key := []byte("Kkey")
		apply := func(s kv.Store, value string) error {
			var b kv.Batch
			if value != "" {
				b.Set(key, []byte(value))
			}
			var err error
			c.ask(func() error { return s.Apply(&b, kv.Sync) }, func(a *asked) { err = a.err })
			for len(c.asked) > 0 {
				w.Step()
				c.collect()
			}
			return err
		}
		old := first.rows.Fence()
		if err := errors.Join(apply(old, "1"), apply(old, "")); err != nil {
			t.Fatal(err)
		}
		w.Isolate(first.id, true)
		second := c.leader(t, first.id)
		if err := apply(second.rows.Fence(), "2"); err != nil {
			t.Fatal(err)
		}
		_, term := second.rows.Group().Leader()
		w.Isolate(first.id, false)
		for now := uint64(0); now <= term || !first.rows.Leads(); _, now = first.rows.Group().Leader() {
			second.rows.Group().Transfer(first.id)
			w.Step()
		}
		for _, value := range []string{"3", ""} {
			if err := apply(old, value); !errors.Is(err, kv.ErrNotLeader) {
				t.Errorf("a write of %q that depends on the past: %v", value, err)
			}
		}
		if got, err := first.rows.Get(key); err != nil || string(got) != "2" {
			t.Errorf("the value is %q, %v", got, err)
		}
		if err := errors.Join(apply(first.rows.Fence(), "4"), apply(first.rows, "5")); err != nil {
			t.Error(err)
		}
		c.settle()
	})
	for _, problem := range c.problems {
		t.Error(problem)
	}
}

// leader waits until a node other than one leads, and returns it.
func (c *trial) leader(t *testing.T, not uint64) *replica {
	t.Helper()
	for end := c.Age() + time.Minute; c.Age() < end; c.Step() {
		for _, id := range c.Nodes() {
			if r := c.replica(id); id != not && r.rows.Leads() {
				if leader, _ := r.rows.Group().Leader(); leader == id {
					return r
				}
			}
		}
	}
	t.Fatal("nobody leads")
	return nil
}

func newTrial(plant string) *trial {
	return &trial{plant: plant, known: map[string]string{}, tags: map[string]string{}, numbers: map[string]series.TenantID{}}
}

// run returns what a run has brought to light.
func run(t *testing.T, seed uint64, plant string) []string {
	c := newTrial(plant)
	c.watched = plant == "" && seed%2 == 1
	sim.Run(t, seed, c.start, func(t *testing.T, w *sim.World) {
		c.World = w
		c.found(t)
		w.Weather = sim.Storm
		for w.Age() < 20*time.Second && len(c.problems) == 0 {
			w.Step()
			c.collect()
			c.load()
		}
		c.settle()
	})
	if len(c.problems) == 0 && porcupine.CheckOperationsTimeout(register, c.history, 10*time.Second) != porcupine.Ok {
		c.blame("records are not linearizable")
	}
	failed, unknown := 0, 0
	for _, op := range c.history {
		if out := op.Output.(result); out.failed {
			failed++
		} else if out.unknown {
			unknown++
		}
	}
	t.Logf("seed %d: %d operations, %d conditions failed, %d unknown; %d tenants", seed, len(c.history), failed, unknown, len(c.numbers))
	return c.problems
}

// TestSimulation has clients read and write with conditions at three nodes, in a storm.
func TestSimulation(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_SIM_SEEDS", 10, 200)) {
		for _, problem := range run(t, seed, "") {
			t.Errorf("seed %d: %s", seed, problem)
		}
	}
}

// TestPlantedFaults leaves out what the promise of this package rests on.
func TestPlantedFaults(t *testing.T) {
	for _, plant := range []string{"barrier", "fence", "confirmation"} {
		t.Run(plant, func(t *testing.T) {
			for seed := range uint64(seeds.Count(t, "VARVE_SIM_SEEDS", 30, 200)) {
				if problems := run(t, seed, plant); len(problems) > 0 {
					t.Logf("found with seed %d: %s", seed, problems[0])
					return
				}
			}
			t.Error("nothing was found")
		})
	}
}
