package policies

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/record"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// The map records the deletion of a keyspace after its keys are gone. The client gets its answer once the
// keyspace's shards have logged that map. So a store whose map lacks the record has no key that was written
// after the deletion, and removes all that it has. A store quarantines a keyspace instead if it has served
// under its outdated map, or if the newest map may have forgotten the record.

// Dropped implements keys/api/kv.Drops.
func (p *Placer) Dropped(ctx context.Context, space record.Keyspace) error {
	if len(p.Map().Serving()) == 1 {
		return nil
	}
	if err := p.recordDrop(ctx, space); err != nil {
		return api.Unavailable("the keys are deleted, but a restore could bring them back; repeat the request: %v", err)
	}
	return nil
}

func (p *Placer) recordDrop(ctx context.Context, space record.Keyspace) error {
	client := p.o.Client
	reply, err := methodWant.Ask(ctx, client.Leader, placement.First, call.Raw(space.Name()))
	if err != nil {
		return err
	}
	m, err := placement.Decode(reply)
	if err != nil {
		return err
	}
	p.o.Directory.Hear(m)
	parts := m.PartsOf(space.Unit())
	if placed := m.PlaceOf(space.Unit()); placed != nil && placed.Move != nil {
		parts = append(slices.Clip(parts), placement.Part{Shard: placed.Move.To})
	}
	// The others keep the record for a first shard that is lost.
	return p.tell(ctx, m, parts, client.Bring)
}

// serveDropped serves a call of methodWant that names a keyspace.
func (p *Placer) serveDropped(ctx context.Context, name string) (call.Raw, error) {
	next, err := p.o.Directory.Change(ctx, func(next *placement.Map) error {
		next.Drop(name)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	return next.Encode(), nil
}

// KnowsDrops implements keys/api/kv.Drops.
func (p *Placer) KnowsDrops(space record.Keyspace) error {
	if p.o.Units.Quarantined(space.Unit()) {
		return unit.ErrQuarantined
	}
	closed := p.o.Directory.Closed
	if !p.o.Directory.InFirstShard() { // Only the first shard has memory keyspaces, and copies need no lease.
		closed = p.o.Directory.Behind
	}
	if err := closed(); err != nil {
		return api.Unavailable("%v", err)
	}
	return nil
}

// Align implements member.Keys.
func (s *Shard) Align(ctx context.Context) error { return s.stores.Mover.Align(ctx) }

// returnStep is what a node that returns asks of the leader of its shard's keys.
type returnStep struct {
	// Next is the map whose deletions the shard repeats. Without it the shard logs Unchecked.
	Next json.RawMessage `json:"next,omitempty"`
	// Unchecked says that the node serves without an answer of the first shard.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Repeat implements member.Keys.
func (p *Placer) Repeat(ctx context.Context, present, next *placement.Map) error {
	if drops, _ := next.DropsSince(present); len(drops) == 0 {
		return nil
	}
	return p.askReturn(ctx, &returnStep{Next: next.Encode(), Unchecked: !p.o.Directory.Returning()})
}

// SetUnchecked implements member.Keys.
func (s *Shard) SetUnchecked(ctx context.Context, is bool) error {
	if s.o.Directory.Logged().Attempts == 0 { // No further shard has had keys.
		return nil
	}
	if err := s.o.Keys.Barrier(ctx); err != nil {
		return err
	}
	if rows, _, _ := s.o.Units.Rows(); len(rows) == 0 || s.stores.Mover.Unchecked() == is { // Damaged rows serve no key.
		return nil
	}
	return s.askReturn(ctx, &returnStep{Unchecked: is})
}

// askReturn has the leader of this shard's keys take a step.
func (p *Placer) askReturn(ctx context.Context, step *returnStep) error {
	_, err := methodClear.Ask(ctx, p.o.Client.Leader, p.o.Directory.Shard(), keyspacePart{Name: "-", Return: step})
	return err
}

// currentFence returns the fence of this node, which leads its shard's keys, once it has applied both logs.
func (s *Shard) currentFence(ctx context.Context) (kv.Store, error) {
	fence := s.stores.Replicated.Fence()
	if err := s.stores.CatchUp(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	return fence, nil
}

func (s *Shard) serveReturn(ctx context.Context, step *returnStep) error {
	fence, err := s.currentFence(ctx)
	if err != nil {
		return err
	}
	if step.Next == nil {
		return s.stores.Mover.SetUnchecked(ctx, fence, step.Unchecked)
	}
	next, err := placement.Decode(step.Next)
	if err != nil {
		return err
	}
	served := step.Unchecked || s.stores.Mover.Unchecked()
	drops, whole := next.DropsSince(s.o.Directory.Logged())
	for _, d := range drops {
		switch name := (placement.Name{Kind: placement.Keyspace, Name: d.Keyspace}); {
		case s.o.Directory.Logged().Revision >= d.Revision, s.o.Units.Quarantined(name):
		case !served:
			err = s.dropHere(ctx, fence, d.Keyspace)
		case s.hasCopies(name), s.mayServe(fence, name, placement.Everything):
			err = s.stores.Mover.Quarantine(ctx, fence, name, nil)
		}
		if err != nil {
			return fmt.Errorf("repeat the deletion of the keyspace %s: %w", d.Keyspace, err)
		}
	}
	if whole {
		return nil
	}
	return s.quarantineUnproven(ctx, fence, next, served)
}

// quarantineUnproven quarantines each keyspace whose deletion the map next may have forgotten.
func (s *Shard) quarantineUnproven(ctx context.Context, fence kv.Store, next *placement.Map, served bool) error {
	declared, err := s.o.Policies.Names()
	if err != nil {
		return err
	}
	names := slices.Clone(declared)
	err = s.stores.Records.Names("", func(name string) bool {
		names = append(names, name)
		return true
	})
	present, narrowed := s.o.Directory.Logged(), next
	if served {
		narrowed = nil
	}
	for i := 0; err == nil && i < len(names) && present.Revision < next.Revision; i++ {
		name := placement.Name{Kind: placement.Keyspace, Name: names[i]}
		repeated := slices.ContainsFunc(next.Drops, func(d placement.Drop) bool { return d.Keyspace == name.Name })
		byPolicy := s.o.Directory.InFirstShard() && i < len(declared) || served && s.hasCopies(name)
		if !repeated && !next.Kept(name, present) && (byPolicy || s.mayServe(fence, name, next.SlotsOf(name, s.o.Directory.Shard()))) {
			err = s.stores.Mover.Quarantine(ctx, fence, name, narrowed)
		}
	}
	return err
}

// mayServe reports whether this shard owns one of some slots of a keyspace, and may have keys of it in its logs.
func (p *Placer) mayServe(store kv.Reader, name placement.Name, slots placement.Set) bool {
	if row, damage := p.o.Units.Stored(name); damage == nil && row.Owned.Intersect(slots).Empty() {
		return false
	}
	for _, family := range []byte{keyspace.Generic, keyspace.Regional} {
		prefix := keyspace.AppendString([]byte{family}, name.Name)
		found := false
		err := unit.Walk(store, unit.Span{Lower: prefix, Upper: keyspace.PrefixEnd(prefix)}, func(_, _ []byte) (bool, error) {
			found = true
			return false, nil
		})
		if found || err != nil {
			return true
		}
	}
	return false
}

// dropHere removes a keyspace from this shard, whose keys this node leads.
func (s *Shard) dropHere(ctx context.Context, fence kv.Store, name string) error {
	space := record.NewKeyspace([]byte(name))
	had, declared, damage := s.o.Policies.Get(name)
	own := s.o.Directory.InFirstShard() && declared && damage == nil // A further shard has only copies of the policies.
	forget := func() error { return s.stores.Records.CopyPolicy(ctx, space, nil) }
	_, database := policy.Database(name)
	switch {
	case own && had.Copies > 0: // The policy names the deleted copies. Those of a later declaration have another id.
		return s.stores.DropCopies(ctx, name, true, forget)
	case had.Copies > 0:
		if err := s.Copy(ctx, s.stores.Records); err != nil {
			return err
		}
	case own && had.Engine == policy.Memory && !database:
		return s.stores.DropMemory(ctx, name, forget)
	}
	err := s.stores.Kinds[placement.Keyspace].Clear(ctx, fence, unit.Unit{Name: space.Unit(), Slots: placement.Everything})
	if err != nil || !own {
		return err
	}
	placed := s.Map().PlaceOf(space.Unit())
	if placed == nil || placed.Wanted == placement.First {
		return forget()
	}
	// It was declared again, and stays where it is. The rest of the deleted policy, such as a ttl, must not apply to its keys.
	bare := policy.Policy{Shard: policy.Shard(placed.Wanted)}
	if placed.Wanted == placement.All {
		bare.Shard = policy.Split
	}
	if bare, err = bare.Complete(name); err != nil { // A database of Redis takes no shard without regions.
		return forget()
	}
	return s.stores.Records.CopyPolicy(ctx, space, &bare)
}
