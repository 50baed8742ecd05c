package tsdb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/view"
)

// ErrIncomplete means that a partition was sealed without some of its rows.
var ErrIncomplete = errors.New("the partition is incomplete there")

// Standing is how far a replica has written the shared log into its partitions.
type Standing struct {
	Unflushed uint64 `json:"unflushed"` // the first epoch that is not in them
	Deleted   uint64 `json:"deleted"`   // the last deletion that was carried out or passed over
	Moved
}

// Manifest describes the copy of a partition.
type Manifest struct {
	Standing
	Generations []block.ID `json:"generations"` // of samples and of windows, in key order
	// Sources are the numbers of the generations that its windows were made of, gone or not.
	Sources []uint32 `json:"sources"`
}

// Offer is a partition as it was at one moment, for another replica. It must be closed.
type Offer struct {
	Manifest
	upkeep *upkeep
	view   *view.View
	rows   []kv.Iterator // one for each generation
}

// Offer returns a partition for a replica that stands at need, if this one is a sound source: it
// knows of no damage there, has flushed at least as far, and has the same deletions behind it.
func (u *upkeep) Offer(ctx context.Context, p PartitionKey, need Standing) (*Offer, error) {
	if u.epochs.Unflushed() < need.Unflushed {
		if err := u.flushFrozen(ctx); err != nil {
			return nil, err
		}
	}
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	here, err := u.standing()
	if err != nil {
		return nil, err
	}
	v, err := u.current.Acquire()
	if err != nil {
		return nil, err
	}
	o := &Offer{Manifest: Manifest{Standing: here}, upkeep: u}
	o.view = u.current.WithoutEpochs(v, p.partition().Of(v.Generations), p.partition().Of(v.Derived))
	if err = o.sound(p, need); err == nil {
		err = o.open()
	}
	if err != nil {
		return nil, errors.Join(err, o.Close())
	}
	return o, nil
}

// standing is exact while the caller holds flushMu.
func (u *upkeep) standing() (Standing, error) {
	if u.unsettled {
		return Standing{}, errUnsettled
	}
	deleted, err := u.deletions.last()
	moved, _ := u.moves.position()
	return Standing{u.epochs.Unflushed(), deleted, moved}, err
}

func (o *Offer) sound(p PartitionKey, need Standing) error {
	_, changing := o.upkeep.moves.position()
	switch u := o.upkeep; {
	case slices.ContainsFunc(o.view.All(), func(g *view.Generation) bool { return g.Incomplete }):
		return ErrIncomplete
	case u.damages.IsMarked(p.partition()):
		return errors.New("the partition awaits repair there too")
	case o.Unflushed < need.Unflushed || o.Adopted < need.Adopted:
		return errors.New("it lags behind this node")
	case o.Deleted != need.Deleted:
		return errors.New("one of the two nodes has a deletion under way")
	case o.Erased != need.Erased || slices.ContainsFunc(changing, func(l Leaving) bool { return l.Covers(p.Start) }):
		return errors.New("one of the two nodes has a move between shards under way")
	case p.Start+u.width.Milliseconds() <= u.horizon.Load():
		return errors.New("it has dropped the partition")
	}
	return nil
}

// open pins the rows: later flushes add to a generation, and seals take its summaries.
func (o *Offer) open() error {
	for _, g := range o.view.All() {
		it, err := o.upkeep.store.Scan(g.ID.Span())
		if err != nil {
			return err
		}
		o.rows, o.Generations = append(o.rows, it), append(o.Generations, g.ID)
		if d := g.Derivation(); d != nil {
			o.Sources = append(o.Sources, d.Sources...)
		}
	}
	return nil
}

// Rows visits all rows in key order. It fails at the first that cannot be read.
func (o *Offer) Rows(visit func(key, value []byte) error) error {
	for i, it := range o.rows {
		if err := visitRows(it, o.Generations[i].Prefix(), visit); err != nil {
			return fmt.Errorf("read %s: %w", o.Generations[i], err)
		}
	}
	return nil
}

func visitRows(it kv.Iterator, from []byte, visit func(key, value []byte) error) error {
	for ok := it.SeekGE(from); ok; ok = it.Next() {
		value := it.Value()
		if it.Err() != nil {
			break
		}
		if err := visit(it.Key(), value); err != nil {
			return err
		}
	}
	return it.Err()
}

// Close gives the rows back.
func (o *Offer) Close() (err error) {
	for _, it := range o.rows {
		err = errors.Join(err, it.Close())
	}
	o.upkeep.current.Release(o.view)
	return err
}
