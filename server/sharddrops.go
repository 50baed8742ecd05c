package server

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/record"
	"github.com/varve-db/varve/model/unit"
	"github.com/varve-db/varve/server/keyspaces"
)

// The map records the deletion of a keyspace after its keys are gone. The client gets its answer once the
// keyspace's shards have logged that map. So a store whose map lacks the record has no key that was written
// after the deletion, and removes all that it has.

// Dropped implements keys.Drops.
func (p *placer) Dropped(ctx context.Context, space record.Keyspace) error {
	if len(p.Map().Serving()) == 1 {
		return nil
	}
	if err := p.recordDrop(ctx, space); err != nil {
		return door.Unavailable("the keys are deleted, but a restore could bring them back; repeat the request: %v", err)
	}
	return nil
}

func (p *placer) recordDrop(ctx context.Context, space record.Keyspace) error {
	client := p.Shards().Client
	reply, err := client.Leader(ctx, placement.First, call.Request{Method: methodWant, Body: []byte(space.Name())})
	if err != nil {
		return err
	}
	m, err := placement.Decode(reply)
	if err != nil {
		return err
	}
	p.Shards().Hear(m)
	parts := m.PartsOf(space.Unit())
	if placed := m.PlaceOf(space.Unit()); placed != nil && placed.Move != nil {
		parts = append(slices.Clip(parts), placement.Part{Shard: placed.Move.To})
	}
	// The others keep the record for a first shard that is lost.
	return p.tell(ctx, m, parts, client.Bring)
}

// serveDropped serves a call of methodWant that names a keyspace. Release 0.3.0 takes that call too, and records nothing.
func (p *placer) serveDropped(ctx context.Context, c *call.Call) error {
	next, err := p.Shards().Change(ctx, func(next *placement.Map) error {
		next.Drop(string(c.Body))
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	return c.Reply(next.Encode())
}

// KnowsDrops implements keys.Drops.
func (p *placer) KnowsDrops() error {
	closed := p.Shards().Closed
	if p.Relays() { // Only the first shard has memory keyspaces, and copies need no lease.
		closed = p.Shards().Behind
	}
	if err := closed(); err != nil {
		return door.Unavailable("%v", err)
	}
	return nil
}

// Align implements member.Keys.
func (p *placer) Align(ctx context.Context) error { return p.keyMoves.Align(ctx) }

// Repeat implements member.Keys.
func (p *placer) Repeat(ctx context.Context, d placement.Drop) error {
	question := keyspacePart{Name: d.Keyspace, Repeat: d.Revision}
	repeated, err := askLeader[cleared](ctx, p.clustered, p.Shards().Shard(), methodClear, question)
	if errors.Is(err, errKeysMoved) || err == nil && !repeated.Repeated {
		p.node.log.Error("deleted keys may be back: the leader of this shard's keys runs an older release", "keyspace", d.Keyspace)
		return nil
	}
	return err
}

// repeatDrop removes a keyspace from this shard, unless its map has the deletion. This node leads its keys.
func (p *placer) repeatDrop(ctx context.Context, d placement.Drop) error {
	fence := p.values.transactions.Replicated().Fence()
	if err := p.Barrier(ctx, join.GroupSamples); err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	if logged := p.Shards().Logged(); logged.Revision >= d.Revision {
		return nil
	}
	space := record.NewKeyspace([]byte(d.Keyspace))
	had, declared, damage := p.values.policies.Get(d.Keyspace)
	own := !p.Relays() && declared && damage == nil // A further shard has only copies of the policies.
	forget := func() error { return p.values.keys.Records().CopyPolicy(ctx, space, nil) }
	_, database := policy.Database(d.Keyspace)
	switch {
	case own && had.Copies > 0: // The policy names the deleted copies. Those of a later declaration have another id.
		return p.values.sites.Drop(ctx, d.Keyspace, true, forget)
	case had.Copies > 0:
		if err := p.copyPolicies(ctx); err != nil {
			return err
		}
	case own && had.Engine == policy.Memory && !database:
		return keyspaces.NewEngine(p.values.keyspaces).Drop(ctx, d.Keyspace, forget)
	}
	err := p.values.kinds[placement.Keyspace].Clear(ctx, fence, unit.Unit{Name: space.Unit(), Slots: placement.Everything})
	if err != nil || !own {
		return err
	}
	placed := p.Map().PlaceOf(space.Unit())
	if placed == nil || placed.Wanted == placement.First {
		return forget()
	}
	// It was declared again, and stays where it is. The rest of the deleted policy, such as a ttl, must not apply to its keys.
	bare := policy.Policy{Shard: policy.Shard(placed.Wanted)}
	if placed.Wanted == placement.All {
		bare.Shard = policy.Split
	}
	if bare, err = bare.Complete(d.Keyspace); err != nil { // A database of Redis takes no shard without regions.
		return forget()
	}
	return p.values.keys.Records().CopyPolicy(ctx, space, &bare)
}
