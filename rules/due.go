package rules

import (
	"context"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/rules/rows"
)

// How the rounds that recordings miss in a cluster with shards become a lost gap.
//
//  1. Each group has a due round. All earlier rounds are stored, lie in a gap, or have failed by their rule's own fault.
//  2. The schedule loses a round that fails for lack of a shard, and the rounds that it skips (rounds.go).
//  3. Each second the evaluator stores its gaps in the first shard, and then its due rounds.
//  4. The group's next evaluator begins with the stored round. So its step 2 also covers notes that were lost.

// duePrefix begins the key of a row: N | "due" | dueID u64. The value is Unix milliseconds in decimal.
var duePrefix = keyspace.AppendString([]byte{keyspace.Node}, "due")

// DueRounds has the due round of each group with recordings in Unix milliseconds, by a hash of the group's name.
type DueRounds map[uint64]int64

// dueID is the same on nodes that keep a file in different folders.
func (e *environment) dueID(id rows.GroupID) uint64 {
	return xxhash.Sum64(fmt.Appendf(nil, "%s\xff%s\xff%s", e.TenantName(id.Tenant), filepath.Base(id.Source), id.Name))
}

// hasDueRound reports whether a group has recordings that can miss a round.
func (p *plan) hasDueRound() bool { return p.records() && !p.catchesUp() }

// readDueRounds returns those that the first shard has stored. A group whose row is damaged begins like a new group.
func (e *environment) readDueRounds() (DueRounds, error) {
	all := DueRounds{}
	if e.Shards.Several == nil {
		return all, nil
	}
	damaged := func(_ []byte, err error) {
		e.Log.Error("the due rounds of rule groups cannot be read whole", "err", err)
	}
	err := kv.Walk(e.store, duePrefix, keyspace.PrefixEnd(duePrefix), damaged, func(key, value []byte) bool {
		if at, err := strconv.ParseInt(string(value), 10, 64); err == nil && len(key) == len(duePrefix)+8 {
			all[binary.BigEndian.Uint64(key[len(duePrefix):])] = at
		}
		return true
	})
	return all, err
}

// inheritDueRoundLocked takes step 4. This node's memory is ahead of the row if it has evaluated the group before.
// The group has not started.
func (r *Ruler) inheritDueRoundLocked(g *Group) {
	id := r.env.dueID(g.id)
	if stored, ok := r.leading.due[id]; ok {
		g.rounds.due.Store(max(stored, r.lastDue[id]))
		g.rounds.Inherit(time.UnixMilli(g.rounds.due.Load()))
	}
}

// dueRoundsLocked returns those of the leadership. A group that runs elsewhere, or has yet to start, has 0.
func (r *Ruler) dueRoundsLocked() DueRounds {
	all := DueRounds{}
	for _, t := range r.leading.tenants {
		for id, p := range t.plansElsewhere() {
			if p.hasDueRound() {
				all[r.env.dueID(id)] = 0
			}
		}
		for _, g := range t.list() {
			id, at := r.env.dueID(g.id), g.rounds.due.Load()
			if other, shared := all[id]; g.wanted.Load().hasDueRound() && (!shared || at < other) {
				all[id] = at
			}
		}
	}
	return all
}

// keepDueRounds takes step 3 until the leadership ends. A failure only widens the gap that a successor may note.
func (r *Ruler) keepDueRounds(ctx context.Context, l *leadership) {
	shards := r.env.Shards
	for shards.Several != nil && sleep.For(ctx, retryEvery) {
		if shards.FirstAway() || len(l.due) == 0 && !shards.Several() || !sleep.Lock(ctx, r.mu) {
			continue
		}
		var due DueRounds
		if shards.Sharded() {
			due = r.dueRoundsLocked()
		}
		r.mu.Unlock()
		if r.env.Gaps.missed.Swap(false) && r.env.Gaps.Keeper.Sync(ctx) != nil {
			r.env.Gaps.missed.Store(true)
		} else if err := r.storeDueRounds(ctx, l, due); err != nil {
			r.env.Log.Debug("the due rounds of rule groups are not stored yet", "err", err)
		}
	}
}

// storeDueRounds writes the rounds that have changed, and deletes those of groups that are gone.
func (r *Ruler) storeDueRounds(ctx context.Context, l *leadership, due DueRounds) error {
	key := func(id uint64) []byte { return keyspace.AppendUint64(slices.Clip(duePrefix), id) }
	var batch kv.Batch
	for id := range l.due {
		if _, defined := due[id]; !defined {
			batch.Delete(key(id))
		}
	}
	for id, at := range due {
		if at != 0 && at != l.due[id] {
			batch.Set(key(id), strconv.AppendInt(nil, at, 10))
		}
	}
	if len(batch.Ops()) == 0 {
		return nil
	}
	err := r.env.apply(ctx, l.lease, rows.GroupID{}, &batch)
	if err == nil {
		l.due = due
	}
	return err
}
