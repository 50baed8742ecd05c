package tsdb

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// A replica marks a partition that it cannot trust. Answers about it say that they are incomplete,
// and no other replica gets it as a copy. A hidden partition is marked and not read at all: it may
// hold deleted samples, or lack rows without knowing. Its rows stay in the store until Repair.
//
// Marks are in memory. Whoever watches the database keeps them, and sets them again after a start.

// Flaw says what is wrong with a partition.
type Flaw uint8

// The flaws of partitions.
const (
	Unreadable     Flaw = iota // rows cannot be read
	Incomplete                 // it was sealed without some rows
	MissedDeletion             // a deletion passes it over, and hides it
	Discarded                  // it is hidden, because its damaged rows leave the store
)

// Watcher is told of damaged partitions.
type Watcher struct {
	// Found must have stored the flaw when it returns nil. It must not call the database.
	Found func(p PartitionKey, flaw Flaw, reason error) error
	// Repairs says that other replicas have the data. Then the database marks what it finds, and
	// a seal fails rather than leave out damaged rows.
	Repairs bool
}

// marks are the partitions that await repair.
type marks struct {
	watcher Watcher // set before the database's jobs run

	hiddenMu sync.Mutex // a leaf
	hidden   map[view.Partition][]*view.Generation
}

func (p PartitionKey) partition() view.Partition {
	return view.Partition{Tenant: p.Tenant, Start: p.Start}
}

func keyOf(id block.ID) PartitionKey { return PartitionKey{id.Tenant, id.Start} }

// Watch has w told of the damage that is known and of all that is met. It is called once, before
// the database's jobs run.
func (u *upkeep) Watch(w Watcher) error {
	u.watcher = w
	if w.Repairs {
		u.jobs.Repair = func(id block.ID, err error) { u.found(keyOf(id), Unreadable, err) }
	}
	u.damages.Watch(func(d read.Damage, err error) {
		if !d.ID.IsMonth() { // a damaged month is dropped
			u.found(keyOf(d.ID), Unreadable, err)
		}
	})
	v, err := u.current.Acquire()
	if err != nil {
		return err
	}
	defer u.current.Release(v)
	for _, g := range v.All() {
		if g.Incomplete && w.Repairs {
			u.found(keyOf(g.ID), Incomplete, fmt.Errorf("%s was made without rows that could not be read", g.ID))
		}
	}
	return nil
}

// found tells the watcher of damage.
func (u *upkeep) found(p PartitionKey, flaw Flaw, reason error) {
	if u.watcher.Repairs {
		u.Mark(p)
	}
	if u.watcher.Found == nil {
		return
	}
	if err := u.watcher.Found(p, flaw, reason); err != nil {
		u.log.Error("a damaged partition is not on record", "tenant", p.Tenant, "start", formatTime(p.Start), "error", err)
	}
}

// Mark marks a partition until Repair has replaced it.
func (u *upkeep) Mark(p PartitionKey) {
	u.damages.Mark(p.partition())
	u.changes.changed()
}

// Unmark ends the mark of an incomplete partition that no replica has whole. A hidden one keeps it.
func (u *upkeep) Unmark(p PartitionKey) {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	u.hiddenMu.Lock()
	_, hidden := u.hidden[p.partition()]
	u.hiddenMu.Unlock()
	if !hidden {
		u.damages.Unmark(p.partition())
	}
}

// Repairs reports whether other replicas have this one's data.
func (u *upkeep) Repairs() bool { return u.watcher.Repairs }

// Hide marks a partition, and takes what it has now from new readers. The watcher stores the flaw
// first, so that no start shows the partition again.
func (u *upkeep) Hide(p PartitionKey, flaw Flaw, reason error) error {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	return u.hideLocked(p, flaw, reason)
}

// hideLocked needs sealMu: no repair may come between the record and the mark.
func (u *upkeep) hideLocked(p PartitionKey, flaw Flaw, reason error) error {
	if err := u.watcher.Found(p, flaw, reason); err != nil {
		return err
	}
	u.flushMu.Lock()
	defer u.flushMu.Unlock()
	u.dropMu.Lock()
	defer u.dropMu.Unlock()
	if u.epochs.closed.Load() {
		return ErrClosed
	}
	u.damages.Mark(p.partition())
	u.generations.close(func(g *openGeneration) bool { return g.partition == p.partition() })
	var taken []*view.Generation
	u.current.Swap(func(v *view.View) { taken = v.Remove(p.partition(), func(*view.Generation) bool { return true }) })
	u.changes.changed()
	u.hiddenMu.Lock()
	defer u.hiddenMu.Unlock()
	if u.hidden == nil {
		u.hidden = map[view.Partition][]*view.Generation{}
	}
	u.hidden[p.partition()] = append(u.hidden[p.partition()], taken...)
	return nil
}

// missAllLocked hides all partitions that a deletion may concern. The caller holds sealMu.
func (u *upkeep) missAllLocked(d Deletion, reason error) error {
	if !u.watcher.Repairs {
		return nil
	}
	v, err := u.current.Acquire()
	if err != nil {
		return err
	}
	days := v.Days(d.Tenant, d.Min, d.Max, u.width.Milliseconds())
	u.current.Release(v)
	for _, day := range days {
		if err := u.hideLocked(PartitionKey{day.Tenant, day.Start}, MissedDeletion, reason); err != nil {
			return err
		}
	}
	return nil
}

// partitionDamage is damage that stops a deletion in one partition.
type partitionDamage struct {
	error
	in PartitionKey
}

func (d *partitionDamage) Unwrap() error { return d.error }

// damageIn names the partition in an error of damage.
func damageIn(p view.Partition, err error) error {
	if !block.IsDamage(err) {
		return err
	}
	return &partitionDamage{err, PartitionKey{p.Tenant, p.Start}}
}

// passOver hides the partition whose damage has stopped a deletion, and reports whether the
// deletion can be tried without it.
func (u *upkeep) passOver(err error) (again bool, _ error) {
	damage, ok := errors.AsType[*partitionDamage](err)
	if !ok || !u.watcher.Repairs {
		return false, err
	}
	err = u.Hide(damage.in, MissedDeletion, damage)
	return err == nil, err
}

// IncompleteAnswers counts how often a querier has had to say that its answer lacks damaged data.
func (c *catalog) IncompleteAnswers() uint64 { return c.readable.Damages.Warned() }

// StillDamaged reports whether a partition is marked, or has rows that are known to be unreadable.
// Retention and seals take such rows away.
func (c *catalog) StillDamaged(p PartitionKey) bool {
	parts, err := c.DamagedParts()
	return err != nil || c.readable.Damages.IsMarked(p.partition()) ||
		slices.ContainsFunc(parts, func(d DamagedPart) bool { return d.Tenant == p.Tenant && d.Start == p.Start && d.Part != partSetAside })
}
