package rules

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/rules/rows"
)

// How the rounds that recordings miss in a cluster with shards become a lost gap.
//
//  1. Each group has a due round. All earlier rounds are stored, lie in a gap, or have failed by their rule's own fault.
//  2. A group notes a gap when a round fails for lack of a shard, and when it goes on with a later round than the due one.
//  3. Each second the evaluator stores its gaps in the first shard, and then its due rounds.
//  4. The group's next evaluator begins with the stored round. So its step 2 also covers notes that were lost.

// duePrefix begins the key of a row: N | "due" | dueID u64. The value is Unix milliseconds in decimal.
var duePrefix = keyspace.AppendString([]byte{keyspace.Node}, "due")

// DueRounds has the due round of each group with recordings in Unix milliseconds, by a hash of the group's name.
type DueRounds map[uint64]int64

var (
	errNoPartial = errors.New("no alert needs a partial result of this rule")
	errUnwritten = errors.New("store results")
)

// dueID is the same on nodes that keep a file in different folders.
func (e *environment) dueID(id rows.GroupID) uint64 {
	return xxhash.Sum64(fmt.Appendf(nil, "%s\xff%s\xff%s", e.TenantName(id.Tenant), filepath.Base(id.Source), id.Name))
}

// missable returns the metrics whose rounds the plan can miss.
func (p *plan) missable() (names []string) {
	if p.definition == nil || p.catchesUp() {
		return nil
	}
	return slices.DeleteFunc(p.outputs(), func(name string) bool { return name == alertsMetric || name == forStateMetric })
}

func (g *Group) dueRound() time.Time {
	g.tenant.mu.Lock()
	defer g.tenant.mu.Unlock()
	return g.tenant.due[g.id]
}

// setDueRound forgets the round if it is zero, or if the cluster has no shards.
func (g *Group) setDueRound(at time.Time) {
	sharded := g.tenant.env.Shards.Sharded()
	g.tenant.mu.Lock()
	defer g.tenant.mu.Unlock()
	if sharded && !at.IsZero() {
		g.tenant.due[g.id] = at
	} else {
		delete(g.tenant.due, g.id)
	}
}

// goOnWith names the next round that the group will run.
func (g *Group) goOnWith(ctx context.Context, p *plan, next time.Time) {
	g.peers.progress.Store(&progress{p, next})
	if due := g.dueRound(); due.IsZero() || next.Sub(due) < p.interval || g.miss(ctx, p, p.missable(), due, next) {
		g.setDueRound(next)
	}
}

// noteFailures follows a round.
func (g *Group) noteFailures(ctx context.Context, at time.Time) {
	if !g.dueRound().Equal(at) {
		return
	}
	var names []string
	for _, r := range g.rules {
		if r.recording != nil && r.err != nil && g.tenant.env.lacksShard(r.err) {
			names = append(names, r.name)
		}
	}
	if next := at.Add(g.interval); g.miss(ctx, g.plan, names, at, next) {
		g.setDueRound(next)
	}
}

// lacksShard reports whether an absent shard can explain a rule's failure.
func (e *environment) lacksShard(err error) bool {
	_, late := errors.AsType[promql.ErrQueryTimeout](err)
	causes := []error{errNoPartial, errUnwritten, e.Shards.Unavailable, context.DeadlineExceeded}
	return late || slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// miss notes the gap of some rounds. It returns false on a node that may no longer lead: its successor may still run them.
func (g *Group) miss(ctx context.Context, p *plan, names []string, from, before time.Time) bool {
	env := g.tenant.env
	if len(names) == 0 || env.Gaps.Keeper == nil {
		return true
	}
	if env.Confirm(ctx) != nil {
		return false
	}
	slices.Sort(names)
	env.Gaps.Keeper.Lose(gap.Gap{
		Tenant: env.TenantName(g.id.Tenant), Cause: gap.Owed, Source: "shards", Names: slices.Compact(names),
		Min: from.Add(-p.offset).UnixMilli(), Max: before.Add(-p.offset).UnixMilli() - 1,
		Text:   "recordings have missed rounds, as a shard was absent or slow",
		Advice: "Once all shards are back, run varve rules backfill for these rules and times, and then varve gaps forget.",
	})
	env.Gaps.missed.Store(true)
	return true
}

// readDueRounds returns those that the first shard has stored. A group whose row is damaged begins like a new group.
func (e *environment) readDueRounds() (DueRounds, error) {
	all := DueRounds{}
	if e.Shards.Upgraded == nil {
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
// The caller also holds the tenant's lock.
func (r *Ruler) inheritDueRoundLocked(g *Group) {
	id := r.env.dueID(g.id)
	if stored, ok := r.leading.due[id]; ok {
		g.tenant.due[g.id] = time.UnixMilli(max(stored, r.lastDue[id]))
	}
}

// dueRoundsLocked returns those of the leadership. A group that runs elsewhere, or has yet to start, has 0.
func (r *Ruler) dueRoundsLocked() DueRounds {
	all := DueRounds{}
	for _, t := range r.leading.tenants {
		for id, p := range t.plansElsewhere() {
			if len(p.missable()) > 0 {
				all[r.env.dueID(id)] = 0
			}
		}
		for _, g := range t.list() {
			id, at := r.env.dueID(g.id), max(g.dueRound().UnixMilli(), 0)
			if other, shared := all[id]; len(g.wanted.Load().missable()) > 0 && (!shared || at < other) {
				all[id] = at
			}
		}
	}
	return all
}

// keepDueRounds takes step 3 until the leadership ends. A failure only widens the gap that a successor may note.
func (r *Ruler) keepDueRounds(ctx context.Context, l *leadership) {
	shards := r.env.Shards
	for shards.Upgraded != nil && sleep.For(ctx, retryEvery) {
		// An evaluator of an older release would leave its rows behind.
		if shards.FirstAway() || len(l.due) == 0 && !shards.Upgraded() || !sleep.Lock(ctx, r.mu) {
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
func (r *Ruler) storeDueRounds(ctx context.Context, l *leadership, due DueRounds) (err error) {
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
	switch {
	case len(batch.Ops()) == 0:
		return nil
	case l.lease != nil:
		err = l.lease.save(ctx, rows.GroupID{}, &batch)
	default:
		err = r.env.store.Apply(&batch, kv.Sync)
	}
	if err == nil {
		l.due = due
	}
	return err
}
