package tsdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// ErrBusy means that a repair has changed nothing, because other work was in its way.
var ErrBusy = errors.New("other work is in the way")

// Fetch gets another replica's Offer for one that stands at need. It passes the manifest to begin,
// and then each row to row. It returns nil only if all rows have come.
type Fetch func(need Standing, begin func(Manifest) error, row func(key, value []byte) error) error

// Standing returns how far this replica is.
func (u *upkeep) Standing() (Standing, error) {
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	return u.standing()
}

// repair is the replacement of one partition.
type repair struct {
	*upkeep
	partition view.Partition
	old       []*view.Generation // in the view; hidden ones are not among them
	need      Standing
	manifest  Manifest
	numbers   map[uint32]uint32 // of generations here, by those at the source
	writer    *block.Writer
	key       []byte
}

// Repair replaces a partition, with its windows, by that of another replica, and ends its mark.
//
// The path of a repair, and what each step relies on. It holds sealMu, so no seal, deletion or
// downsampling changes the partition meanwhile.
//
//  1. Close the partition's open generation, and note how far this replica is. Later flushes write
//     to a new generation, which stays: samples are a set, so it does not matter that the copy may
//     have them too.
//  2. Fetch the rows from a source that is at least as far (Offer), under new numbers. Store them.
//     Nobody reads them yet, and the next start removes rows that the directory does not list.
//  3. Verify them as varve check does.
//  4. Wait until this replica has flushed as far as the source: a start takes every epoch that a
//     generation names for flushed.
//  5. Switch in one synced batch, unless retention has dropped something of the partition.
func (u *upkeep) Repair(ctx context.Context, p PartitionKey, fetch Fetch) error {
	if err := u.epochs.Recovered(ctx); err != nil {
		return err
	}
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	r := &repair{upkeep: u, partition: p.partition(), writer: block.NewWriter(u.store)}
	defer r.writer.Abandon()
	if err := r.prepare(); err != nil {
		return err
	}
	if r.expired() {
		return r.switchOver(nil)
	}
	if err := fetch(r.need, r.begin, r.row); err != nil {
		return err
	}
	made, err := r.ingest(ctx)
	if err == nil {
		err = r.catchUp(ctx)
	}
	if err == nil {
		err = r.switchOver(made)
	}
	if err != nil {
		for _, id := range r.manifest.Generations {
			u.rows.discard(r.renumbered(id))
		}
	}
	return err
}

func (r *repair) expired() bool { return r.partition.Start+r.width.Milliseconds() <= r.horizon.Load() }

func (r *repair) prepare() (err error) {
	r.flushMu.Lock()
	defer r.flushMu.Unlock()
	if r.need, err = r.standing(); err != nil {
		return err
	}
	r.generations.close(func(g *openGeneration) bool { return g.partition == r.partition })
	v, err := r.current.Acquire()
	if err != nil {
		return err
	}
	defer r.current.Release(v)
	r.old = slices.Concat(r.partition.Of(v.Generations), r.partition.Of(v.Derived))
	return nil
}

// begin gives the source's generations numbers of this replica, in the same order.
func (r *repair) begin(m Manifest) error {
	numbers := slices.Clone(m.Sources)
	for _, id := range m.Generations {
		if keyOf(id).partition() != r.partition || id.IsMonth() {
			return fmt.Errorf("the copy has %s, which is not of the partition", id)
		}
		numbers = append(numbers, id.Generation)
	}
	slices.Sort(numbers)
	r.flushMu.Lock()
	defer r.flushMu.Unlock()
	r.manifest, r.numbers = m, map[uint32]uint32{}
	for _, n := range slices.Compact(numbers) {
		r.numbers[n] = r.generations.next
		r.generations.next++
	}
	return nil
}

func (r *repair) renumbered(id block.ID) block.ID {
	id.Generation = r.numbers[id.Generation]
	return id
}

// row gives each generation tables of its own, so that none spans other partitions.
func (r *repair) row(key, value []byte) error {
	id, ok := block.IDOf(key)
	if !ok || !slices.Contains(r.manifest.Generations, id) {
		return fmt.Errorf("the copy has the row %x, which is of none of its generations", key)
	}
	id = r.renumbered(id)
	if last, _ := block.IDOf(r.key); last != id {
		if err := r.writer.Cut(); err != nil {
			return err
		}
	}
	r.key = id.AppendKey(r.key[:0], key)
	return r.writer.Set(r.key, value)
}

// ingest stores and verifies the copy, and returns its generations.
func (r *repair) ingest(ctx context.Context) (made []block.Generation, err error) {
	tables, err := r.writer.Tables()
	if err == nil {
		err = r.store.Ingest(ctx, tables)
	}
	if err != nil {
		return nil, fmt.Errorf("store the copy: %w", err)
	}
	for _, id := range r.manifest.Generations {
		g, err := r.verifyCopy(ctx, r.renumbered(id))
		if err != nil {
			return nil, err
		}
		if d := g.Flushes[0].Derived; d != nil {
			for i, source := range d.Sources {
				d.Sources[i] = r.numbers[source]
			}
		}
		made = append(made, g)
	}
	return made, nil
}

// verifyCopy checks a generation from another node as varve check does, and returns it.
func (u *upkeep) verifyCopy(ctx context.Context, id block.ID) (g block.Generation, err error) {
	v, err := block.VerifyWithin(ctx, u.store, id, u.jobs.Budget.Part(verifyPart).Bytes, nil)
	switch {
	case err != nil:
		return g, fmt.Errorf("verify the copy: %w", err)
	case v.Damaged > 0:
		return g, fmt.Errorf("verify the copy of %s: %w: %s", id, block.ErrCorrupt, firstLine(v.Damage[0].Reason))
	case !v.Readable:
		return g, fmt.Errorf("verify the copy of %s: %w: it has no summary", id, block.ErrCorrupt)
	}
	if g, err = block.ReadGeneration(u.store, id); err != nil {
		return g, fmt.Errorf("verify the copy: %w", err)
	}
	return g, nil
}

// repairWaitMax is how long a repair waits for the log, or for readers of old rows.
const repairWaitMax = 10 * time.Second

// await calls done until it returns true or fails.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	for waited := time.Duration(0); waited < repairWaitMax; waited += backlogLook {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !sleep.For(ctx, backlogLook) {
			return ctx.Err()
		}
	}
	return fmt.Errorf("%w: %s", ErrBusy, what)
}

func (r *repair) catchUp(ctx context.Context) error {
	return await(ctx, "this node has not flushed as far as the source", func() (bool, error) {
		err := r.flushFrozen(ctx)
		return r.epochs.Unflushed() >= r.manifest.Unflushed, err
	})
}

// switchOver makes the copy readable in place of the old, the hidden and the unreadable generations.
func (r *repair) switchOver(made []block.Generation) error {
	r.flushMu.Lock() // a flush must not find its epoch in the view, and then gone
	defer r.flushMu.Unlock()
	r.dropMu.Lock()
	defer r.dropMu.Unlock()
	if view.AnyDropped(r.old) || r.expired() && len(made) > 0 {
		return fmt.Errorf("%w: %w", ErrBusy, errDropped)
	}
	r.moves.mu.Lock() // the switch must not end the mark of an adoption that the copy may lack
	defer r.moves.mu.Unlock()
	if r.moves.missed > r.need.Adopted {
		return fmt.Errorf("%w: another shard has given samples meanwhile", ErrBusy)
	}
	r.hiddenMu.Lock()
	gone := slices.Concat(r.old, r.hidden[r.partition])
	r.hiddenMu.Unlock()
	unreadable := slices.DeleteFunc(r.stored.StillUnreadable(), func(id block.ID) bool { return keyOf(id).partition() != r.partition })
	var batch kv.Batch
	for _, g := range gone {
		g.DeleteSummaries(&batch)
	}
	for _, id := range unreadable {
		block.Generation{ID: id}.DeleteSummaries(&batch)
	}
	for _, g := range made {
		g.AddSummary(&batch)
	}
	if err := r.store.Apply(&batch, kv.Sync); err != nil {
		return fmt.Errorf("switch to the copy: %w", err)
	}
	r.show(made, gone)
	r.rows.discard(unreadable...)
	return nil
}

func (r *repair) show(made []block.Generation, gone []*view.Generation) {
	var unnamed []*view.Generation // hidden, and no reader is left to remove them
	for _, g := range gone {
		if g.Dropped.Store(true); !g.Named() {
			unnamed = append(unnamed, g)
		}
	}
	r.current.Swap(func(v *view.View) {
		v.Remove(r.partition, func(g *view.Generation) bool { return g.Dropped.Load() })
		for _, g := range made {
			v.Set(g)
		}
	})
	r.hiddenMu.Lock()
	delete(r.hidden, r.partition)
	r.hiddenMu.Unlock()
	r.damages.Repaired(r.partition)
	r.changes.changed()
	r.metadata.Forget()
	delete(r.sealRests, r.partition)
	delete(r.downsampleRests, r.partition)
	for _, g := range unnamed {
		r.rows.Remove(g.Generation)
	}
}
