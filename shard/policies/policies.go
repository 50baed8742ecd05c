package policies

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/shard/keymove"
)

// The first shard keeps the policies of keyspaces, and both the map and the other shards follow them.
//
//  1. Each other shard's leader fetches them, at intervals and after a change. So no late call brings older ones.
//  2. The first shard's leader makes the map want each keyspace where its policy says. Moves take it there.

var (
	// methodPolicies takes the hash of the caller's policies.
	methodPolicies       = call.JSONMethod[call.Raw, policyList]{Name: "policies", At: call.KeysLeader}
	methodPoliciesChange = call.JSONMethod[call.None, call.None]{Name: "policies-changed", At: call.KeysLeader}
	// methodWant replies with the map. It may take the name of a keyspace that was deleted.
	methodWant  = call.JSONMethod[call.Raw, call.Raw]{Name: "want-keyspaces", At: call.Leader}
	methodClear = call.JSONMethod[keyspacePart, struct{}]{Name: "clear-keyspace", At: call.KeysLeader}
)

const (
	// followInterval lies between two looks of a leader at the policies.
	followInterval = 2 * time.Second
	// fetchMax ends a fetch of the policies from a node that sends heartbeats and no reply.
	fetchMax = time.Minute
	// arriveWait is how long a declaration waits for its keyspace to arrive.
	arriveWait = 3 * time.Second
	// tellWait is how long it waits for a shard that has none of the keys.
	tellWait = time.Second
	// movedWait is how long a call follows keys that move.
	movedWait = 6 * time.Second
)

// errKeysMoved is how these methods say call.ErrOtherMap between nodes.
var errKeysMoved error = &call.Error{Code: "keys-moved", Text: unit.ErrElsewhere.Error()}

// Options connect a Placer to its node.
type Options struct {
	Directory *directory.Directory
	Client    *call.Client
	// Samples and Keys are the logs of this node's shard.
	Samples, Keys lead.Group
	Policies      *policy.Catalog
	Units         *unit.Catalog
	// Fits returns why a database does not fit where it is wanted, or nil.
	Fits func(context.Context, placement.Name, placement.Number) error
	Log  *slog.Logger
}

// Placer is what doors ask of the shards. It implements keys/api/kv.Placer and keys/api/kv.Drops.
type Placer struct {
	o       Options
	copying chan struct{} // has an element while this node copies policies
	mover   atomic.Pointer[keymove.Mover]
}

// New returns a Placer. It needs no data model, so those can be built on it.
func New(o Options) *Placer { return &Placer{o: o, copying: make(chan struct{}, 1)} }

// Stores are the keys of this node's shard.
type Stores struct {
	Records    *record.Store
	Documents  *document.Store
	Kinds      map[placement.Kind]unit.Kind
	Mover      *keymove.Mover
	Replicated kv.Replicated
	// CatchUp returns once this node has applied both logs.
	CatchUp func(context.Context) error
	// DropCopies and DropMemory delete a keyspace of their engine, and call forget for its policy.
	DropCopies func(ctx context.Context, name string, force bool, forget func() error) error
	DropMemory func(ctx context.Context, name string, forget func() error) error
}

// Shard carries out at this node's shard what Placers ask. It implements member.Keys.
type Shard struct {
	*Placer
	stores Stores
}

// policyList is the first shard's policies. All is nil if the caller has them.
type policyList struct {
	All map[string]*policy.Policy `json:"all"` // nil for a damaged one
}

// keyspacePart is what a call is to clear.
type keyspacePart struct {
	Name  string        `json:"name"`
	Slots placement.Set `json:"slots"`
	// Return is set by a store that returns. The call then has any name, and no slots.
	Return *returnStep `json:"return,omitempty"`
}

// Serve lets other nodes call this one.
func (p *Placer) Serve(to call.Registry, stores Stores) *Shard {
	s := &Shard{p, stores}
	p.mover.Store(stores.Mover)
	to = repeatable{to}
	methodPolicies.Serve(to, p.servePolicies)
	methodPoliciesChange.Serve(to, func(ctx context.Context, none call.None) (call.None, error) {
		return none, p.Copy(ctx, stores.Records)
	})
	methodClear.Serve(to, s.serveClear)
	methodAccept.Serve(to, s.serveAccept)
	methodQuarantine.Serve(to, s.serveQuarantine)
	methodCollections.Serve(to, s.serveCollections)
	methodWant.Serve(to, func(ctx context.Context, dropped call.Raw) (call.Raw, error) {
		if len(dropped) > 0 {
			return p.serveDropped(ctx, string(dropped))
		}
		err := p.want(ctx)
		return p.Map().Encode(), err
	})
	return s
}

// repeatable has callers try again after a write that is not confirmed.
type repeatable struct{ call.Registry }

// Handle implements call.Registry.
func (r repeatable) Handle(name string, m call.Method) {
	r.Registry.Handle(name, call.Method{At: m.At, Serve: func(ctx context.Context, c *call.Call) error {
		err := m.Serve(ctx, c)
		if errors.Is(err, kv.ErrUnconfirmed) {
			return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
		}
		return err
	}})
}

// Run follows the policies whenever this node leads, until ctx ends.
func (s *Shard) Run(ctx context.Context) error {
	group, step := s.o.Samples, s.want
	if !s.o.Directory.InFirstShard() {
		group, step = s.o.Keys, func(ctx context.Context) error { return s.Copy(ctx, s.stores.Records) }
	}
	failing := false
	lead.Every(ctx, group, followInterval, nil, func(ctx context.Context) {
		err := health.RunJob(ctx, "policies of keyspaces", health.Brief, step)
		if err != nil && !failing && ctx.Err() == nil {
			s.o.Log.Warn("the policies of keyspaces cannot be followed now", "error", err)
		}
		failing = err != nil
	})
	return nil
}

// follow repeats try while the keys move, and returns its last error.
func (p *Placer) follow(ctx context.Context, try func() error) (err error) {
	_ = call.Follow(ctx, p.o.Directory, movedWait, func() error {
		err = try()
		if errors.Is(err, errKeysMoved) || errors.Is(err, unit.ErrElsewhere) {
			return call.ErrOtherMap
		}
		return nil
	})
	return err
}

// soundPolicy takes a policy that the first shard has in quarantine for damaged, so that nothing follows it.
func (p *Placer) soundPolicy(name string) (one policy.Policy, declared bool, damage error) {
	if p.o.Directory.InFirstShard() && p.o.Units.Quarantined(placement.Name{Kind: placement.Keyspace, Name: name}) {
		return one, true, unit.ErrQuarantined
	}
	return p.o.Policies.Get(name)
}

// listPolicies returns the policies of this node, and their hash.
func (p *Placer) listPolicies() (list policyList, hash []byte, err error) {
	names, err := p.o.Policies.Names()
	list.All = make(map[string]*policy.Policy, len(names))
	for _, name := range names {
		if one, declared, damage := p.soundPolicy(name); damage != nil {
			list.All[name] = nil
		} else if declared {
			list.All[name] = &one
		}
	}
	text, wrong := json.Marshal(list)
	return list, fmt.Append(nil, xxh3.Hash128(text)), errors.Join(err, wrong)
}

func (p *Placer) servePolicies(ctx context.Context, known call.Raw) (list policyList, err error) {
	if p.o.Directory.Unsure() { // It may have yet to repeat the deletion of a keyspace.
		return list, fmt.Errorf("%w: shard 1 was reset or restored, and has not heard all shards", call.ErrUnavailable)
	}
	if err := p.o.Keys.Barrier(ctx); err != nil {
		return list, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	list, hash, err := p.listPolicies()
	if err != nil {
		return list, err
	}
	if slices.Equal(hash, known) {
		list.All = nil
	}
	return list, nil
}

// Copy gives this node's shard, whose keyspaces it leads, the policies that the first shard has now.
func (p *Placer) Copy(ctx context.Context, records *record.Store) error {
	return p.copyReleasing(ctx, records, "")
}

// copyReleasing is Copy. It also replaces the pinned policy of a keyspace whose quarantine ends.
func (p *Placer) copyReleasing(ctx context.Context, records *record.Store, released string) error {
	if p.o.Directory.InFirstShard() {
		return nil
	}
	if !sleep.Lock(ctx, p.copying) {
		return ctx.Err()
	}
	defer func() { <-p.copying }()
	term := p.o.Keys.View().OwnTerm()
	own, hash, err := p.listPolicies()
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, fetchMax)
	defer cancel()
	first, err := methodPolicies.Ask(limited, p.o.Client.Leader, placement.First, hash)
	if err != nil || first.All == nil {
		return err
	}
	store := func(name string, to *policy.Policy) {
		if err == nil && p.o.Keys.View().OwnTerm() != term { // Another leader may have copied newer ones.
			err = kv.ErrNotLeader
		}
		if err == nil && (name == released || !p.pinned(name, to)) {
			err = records.CopyPolicy(ctx, record.NewKeyspace([]byte(name)), to)
		}
	}
	for name, wanted := range first.All {
		if has := own.All[name]; wanted != nil && (has == nil || !has.Equal(*wanted)) {
			store(name, wanted)
		}
	}
	for name := range own.All {
		if _, kept := first.All[name]; !kept {
			store(name, nil)
		}
	}
	return err
}

// misplaced returns the keyspaces that a map does not want where their policies say, if it can.
func (p *Placer) misplaced(m *placement.Map) map[placement.Name]placement.Number {
	wrong := map[placement.Name]placement.Number{}
	names, _ := p.o.Policies.Names() // Get fails too
	for i := range m.Placed {
		if m.Placed[i].Kind == placement.Keyspace {
			names = append(names, m.Placed[i].Name.Name)
		}
	}
	for _, name := range names {
		one, _, damage := p.soundPolicy(name)
		id, wanted, present := placement.Name{Kind: placement.Keyspace, Name: name}, one.Shard.Number(), placement.First
		if placed := m.PlaceOf(id); placed != nil {
			present = placed.Wanted
		}
		possible := wanted == placement.All || m.Shard(wanted) != nil && m.Shard(wanted).State == placement.Active
		if damage == nil && wanted != present && possible {
			wrong[id] = wanted
		}
	}
	return wrong
}

// want has the map, which this node decides, want each keyspace where its policy says.
func (p *Placer) want(ctx context.Context) error {
	if !p.o.Directory.Grown() {
		return nil
	}
	if err := p.o.Keys.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	if len(p.misplaced(p.o.Directory.Logged())) == 0 {
		return nil
	}
	var refused error
	_, err := p.o.Directory.Change(ctx, func(next *placement.Map) error {
		changed := false
		refused = nil
		for name, shard := range p.misplaced(next) {
			if err := next.Want(name, shard); err != nil {
				refused = fmt.Errorf("%s stays where it is: %w", name, err)
			} else {
				changed = true
			}
		}
		if !changed {
			return refused
		}
		return nil
	})
	return errors.Join(err, refused)
}

// Map implements keys/api/kv.Placer.
func (p *Placer) Map() *placement.Map { return p.o.Directory.Newest() }

// Settle implements keys/api/kv.Placer.
func (p *Placer) Settle(ctx context.Context, space record.Keyspace) error {
	if !p.o.Directory.Grown() {
		return nil
	}
	client := p.o.Client
	if len(p.misplaced(p.Map())) > 0 {
		reply, err := methodWant.Ask(ctx, client.Leader, placement.First, nil)
		m, wrong := placement.Decode(reply)
		if err == nil && wrong == nil {
			p.o.Directory.Hear(m)
		} else if _, concerned := p.misplaced(p.Map())[space.Unit()]; concerned {
			return api.Unavailable("the policy is stored, but the keyspace cannot be placed yet: %v", err)
		}
	}
	m := p.Map()
	var parts []placement.Part
	if placed := m.PlaceOf(space.Unit()); placed != nil {
		parts = slices.Concat(placed.Parts, m.Goal(placed))
	}
	// All shards that have keys judge the operations of any keyspace, as anchors. They fetch the policies at intervals too.
	err := p.tell(ctx, m, parts, func(ctx context.Context, shard placement.Number) (err error) {
		if m.HasKeys(shard) || slices.ContainsFunc(parts, func(one placement.Part) bool { return one.Shard == shard }) {
			_, err = methodPoliciesChange.Ask(ctx, client.Leader, shard, call.None{})
		}
		return err
	})
	if err != nil {
		return api.Unavailable("the policy is stored, but not all shards of the keyspace have it yet: %v", err)
	}
	p.awaitArrival(ctx, space.Unit())
	return nil
}

// tell calls send for all further shards. It waits only for those of parts, and returns only their errors.
func (*Placer) tell(ctx context.Context, m *placement.Map, parts []placement.Part,
	send func(context.Context, placement.Number) error,
) error {
	briefly, cancel := context.WithTimeout(ctx, tellWait)
	defer cancel()
	return call.All(ctx, m.Serving(), func(ctx context.Context, shard placement.Number) error {
		switch {
		case shard == placement.First:
		case slices.ContainsFunc(parts, func(one placement.Part) bool { return one.Shard == shard }):
			return send(ctx, shard)
		default:
			_ = send(briefly, shard)
		}
		return nil
	})
}

// awaitArrival waits a little for a keyspace or a database to lie where it is wanted.
func (p *Placer) awaitArrival(ctx context.Context, name placement.Name) {
	ctx, cancel := context.WithTimeout(ctx, arriveWait)
	defer cancel()
	for ctx.Err() == nil {
		changed := p.o.Directory.Changed()
		m := p.o.Directory.Newest()
		if m.Paused || m.Arrived(name) {
			return
		}
		sleep.On(ctx, changed)
	}
}

// Clear implements keys/api/kv.Placer. It follows the slots that move meanwhile.
func (p *Placer) Clear(ctx context.Context, space record.Keyspace) error {
	for left := placement.Everything; !left.Empty(); {
		var next placement.Part
		err := p.follow(ctx, func() error {
			parts := p.Map().PartsOf(space.Unit())
			next = parts[slices.IndexFunc(parts, func(one placement.Part) bool { return !one.Slots.Intersect(left).Empty() })]
			question := keyspacePart{Name: space.Name(), Slots: next.Slots.Intersect(left)}
			_, err := methodClear.Ask(ctx, p.o.Client.Leader, next.Shard, question)
			return err
		})
		if err != nil {
			return api.Unavailable("the keyspace is not deleted whole: shard %d: %v", next.Shard, err)
		}
		left = left.Without(next.Slots)
	}
	return nil
}

func (s *Shard) serveClear(ctx context.Context, asked keyspacePart) (struct{}, error) {
	if asked.Return != nil {
		return struct{}{}, s.serveReturn(ctx, asked.Return)
	}
	err := s.stores.Records.Clear(ctx, record.NewKeyspace([]byte(asked.Name)), &asked.Slots)
	if errors.Is(err, unit.ErrElsewhere) || errors.Is(err, unit.ErrFrozen) && !errors.Is(err, unit.ErrQuarantined) {
		return struct{}{}, errKeysMoved
	}
	return struct{}{}, err
}
