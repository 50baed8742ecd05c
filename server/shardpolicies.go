package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/record"
	"github.com/varve-db/varve/model/unit"
)

// The first shard keeps the policies of keyspaces, and both the map and the other shards follow them.
//
//  1. Each other shard's leader fetches them, at intervals and after a change. So no late call brings older ones.
//  2. The first shard's leader makes the map want each keyspace where its policy says. Moves take it there.

const (
	methodPolicies       = "policies"
	methodPoliciesChange = "policies-changed"
	methodWant           = "want-keyspaces"
	methodClear          = "clear-keyspace"

	// arriveWait is how long a declaration waits for its keyspace to arrive.
	arriveWait = 3 * time.Second
	// tellWait is how long it waits for a shard that has none of the keys.
	tellWait = time.Second
)

// errKeysMoved is unit.ErrElsewhere between nodes.
var errKeysMoved error = &call.Error{Code: "keys-moved", Text: unit.ErrElsewhere.Error()}

// placer implements keys.Placer.
type placer struct {
	*clustered
	values  *values
	copying chan struct{} // has an element while this node copies policies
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

// cleared is the reply to methodClear.
type cleared struct {
	Repeated bool `json:"repeated,omitempty"`
}

// jobs lets other nodes call this one, and returns what follows the policies.
func (p *placer) jobs() []job {
	if p == nil {
		return nil
	}
	p.serveAtKeyspaces(methodPolicies, p.servePolicies)
	p.serveAtKeyspaces(methodPoliciesChange, func(ctx context.Context, _ *call.Call) error { return p.copyPolicies(ctx) })
	p.serveAtKeyspaces(methodClear, p.serveClear)
	p.serveAtKeyspaces(methodQuarantine, p.serveQuarantine)
	p.Shards().Server.Handle(methodCollections, call.Method{Serve: p.serveCollections})
	p.Shards().Server.Handle(methodWant, call.Method{At: call.Leader, Serve: func(ctx context.Context, c *call.Call) error {
		if len(c.Body) > 0 {
			return p.serveDropped(ctx, c)
		}
		if err := p.want(ctx); err != nil {
			return err
		}
		return c.Reply(p.Map().Encode())
	}})
	group, step := p.Group(join.GroupSamples), p.want
	if p.Relays() {
		group, step = p.values.own, p.copyPolicies
	}
	return []job{{"quarantine", p.reportQuarantine}, {"places of keyspaces", func(ctx context.Context) error {
		failing := false
		lead.Every(ctx, group, settingsLook, nil, func(ctx context.Context) {
			err := step(ctx)
			if err != nil && !failing && ctx.Err() == nil {
				p.node.log.Warn("the policies of keyspaces cannot be followed now", "error", err)
			}
			failing = err != nil
		})
		return nil
	}}}
}

// serveAtKeyspaces has this node serve a method whenever it leads its shard's keyspaces.
func (p *placer) serveAtKeyspaces(method string, serve func(context.Context, *call.Call) error) {
	p.Shards().Server.Handle(method, call.Method{Serve: func(ctx context.Context, c *call.Call) error {
		err := kv.ErrNotLeader
		if p.values.own.View().Here {
			err = serve(ctx, c)
		}
		if errors.Is(err, kv.ErrNotLeader) || errors.Is(err, kv.ErrUnconfirmed) {
			return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
		}
		return err
	}})
}

// soundPolicy takes a policy that the first shard has in quarantine for damaged, so that nothing follows it.
func (p *placer) soundPolicy(name string) (one policy.Policy, declared bool, damage error) {
	if !p.Relays() && p.values.units.Quarantined(placement.Name{Kind: placement.Keyspace, Name: name}) {
		return one, true, unit.ErrQuarantined
	}
	return p.values.policies.Get(name)
}

// listPolicies returns the policies of this node, and their hash.
func (p *placer) listPolicies() (list policyList, hash []byte, err error) {
	names, err := p.values.policies.Names()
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

func (p *placer) servePolicies(ctx context.Context, c *call.Call) error {
	if p.Shards().Unsure() { // It may have yet to repeat the deletion of a keyspace.
		return fmt.Errorf("%w: shard 1 was reset or restored, and has not heard all shards", call.ErrUnavailable)
	}
	if err := p.values.own.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	list, hash, err := p.listPolicies()
	if err != nil {
		return err
	}
	if slices.Equal(hash, c.Body) {
		list.All = nil
	}
	return c.ReplyJSON(list)
}

// copyPolicies gives this node's shard, whose keyspaces it leads, the policies that the first shard has now.
func (p *placer) copyPolicies(ctx context.Context) error {
	if !p.Relays() {
		return nil
	}
	select {
	case p.copying <- struct{}{}:
		defer func() { <-p.copying }()
	case <-ctx.Done():
		return ctx.Err()
	}
	term := p.values.own.View().OwnTerm()
	own, hash, err := p.listPolicies()
	if err != nil {
		return err
	}
	first, err := call.JSON[policyList](p.Shards().Client.Leader(ctx, placement.First, call.Request{Method: methodPolicies, Body: hash}))
	if err != nil || first.All == nil {
		return err
	}
	store := func(name string, to *policy.Policy) {
		if err == nil && p.values.own.View().OwnTerm() != term { // Another leader may have copied newer ones.
			err = kv.ErrNotLeader
		}
		if err == nil {
			err = p.values.keys.Records().CopyPolicy(ctx, record.NewKeyspace([]byte(name)), to)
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
func (p *placer) misplaced(m *placement.Map) map[placement.Name]placement.Number {
	wrong := map[placement.Name]placement.Number{}
	names, _ := p.values.policies.Names() // Get fails too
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
func (p *placer) want(ctx context.Context) error {
	if !p.directory().Grown() {
		return nil
	}
	if err := p.values.own.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	if len(p.misplaced(p.Shards().Logged())) == 0 {
		return nil
	}
	if err := p.Use(feature.Fleet); err != nil {
		return err
	}
	var refused error
	_, err := p.Shards().Change(ctx, func(next *placement.Map) error {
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

// Map implements keys.Placer.
func (p *placer) Map() *placement.Map { return p.Shards().Newest() }

// MayPlace implements keys.Placer.
func (p *placer) MayPlace() error { return p.Use(feature.Fleet) }

// Count implements keys.Placer.
func (p *placer) Count(space record.Keyspace, key []byte) {
	if p.values.hot.tracker.Due() {
		p.values.sampleKey(space.Name(), string(key))
	}
}

// Settle implements keys.Placer.
func (p *placer) Settle(ctx context.Context, space record.Keyspace) error {
	if !p.directory().Grown() {
		return nil
	}
	client := p.Shards().Client
	if len(p.misplaced(p.Map())) > 0 {
		reply, err := client.Leader(ctx, placement.First, call.Request{Method: methodWant})
		m, wrong := placement.Decode(reply)
		if err == nil && wrong == nil {
			p.Shards().Hear(m)
		} else if _, concerned := p.misplaced(p.Map())[space.Unit()]; concerned {
			return door.Unavailable("the policy is stored, but the keyspace cannot be placed yet: %v", err)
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
			_, err = client.Leader(ctx, shard, call.Request{Method: methodPoliciesChange})
		}
		return err
	})
	if err != nil {
		return door.Unavailable("the policy is stored, but not all shards of the keyspace have it yet: %v", err)
	}
	p.awaitArrival(ctx, space.Unit())
	return nil
}

// tell calls send for all further shards. It waits only for those of parts, and returns only their errors.
func (*placer) tell(ctx context.Context, m *placement.Map, parts []placement.Part,
	send func(context.Context, placement.Number) error,
) error {
	failed := make([]error, len(m.Shards)+1)
	briefly, cancel := context.WithTimeout(ctx, tellWait)
	defer cancel()
	var all sync.WaitGroup
	for _, shard := range m.Serving() {
		switch {
		case shard == placement.First:
		case slices.ContainsFunc(parts, func(one placement.Part) bool { return one.Shard == shard }):
			all.Go(func() { failed[shard] = send(ctx, shard) })
		default:
			all.Go(func() { _ = send(briefly, shard) })
		}
	}
	all.Wait()
	return errors.Join(failed...)
}

// awaitArrival waits a little for a keyspace or a database to lie where it is wanted.
func (c *clustered) awaitArrival(ctx context.Context, name placement.Name) {
	ctx, cancel := context.WithTimeout(ctx, arriveWait)
	defer cancel()
	for ctx.Err() == nil {
		changed := c.Shards().Changed()
		m := c.Shards().Newest()
		if m.Paused || m.Arrived(name) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Clear implements keys.Placer. It follows the slots that move meanwhile.
func (p *placer) Clear(ctx context.Context, space record.Keyspace) error {
	until := time.Now().Add(movedWait)
	for left := placement.Everything; !left.Empty(); {
		parts := p.Map().PartsOf(space.Unit())
		next := &parts[slices.IndexFunc(parts, func(one placement.Part) bool { return !one.Slots.Intersect(left).Empty() })]
		question := keyspacePart{Name: space.Name(), Slots: next.Slots.Intersect(left)}
		_, err := askLeader[cleared](ctx, p.clustered, next.Shard, methodClear, question)
		switch {
		case err == nil:
			left = left.Without(question.Slots)
			until = time.Now().Add(movedWait)
		case !errors.Is(err, errKeysMoved) || time.Now().After(until) || !sleep.For(ctx, movedPause):
			return door.Unavailable("the keyspace is not deleted whole: shard %d: %v", next.Shard, err)
		}
	}
	return nil
}

func (p *placer) serveClear(ctx context.Context, c *call.Call) error {
	var asked keyspacePart
	if err := json.Unmarshal(c.Body, &asked); err != nil {
		return err
	}
	if asked.Return != nil {
		if err := p.serveReturn(ctx, asked.Return); err != nil {
			return err
		}
		return c.ReplyJSON(cleared{Repeated: true})
	}
	err := p.values.keys.Records().Clear(ctx, record.NewKeyspace([]byte(asked.Name)), &asked.Slots)
	if errors.Is(err, unit.ErrElsewhere) || errors.Is(err, unit.ErrFrozen) && !errors.Is(err, unit.ErrQuarantined) {
		return errKeysMoved
	}
	if err != nil {
		return err
	}
	return c.ReplyJSON(cleared{})
}

// A call follows keys that move for movedWait, and pauses between two tries.
const movedWait, movedPause = 6 * time.Second, 20 * time.Millisecond
