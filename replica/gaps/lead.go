package gaps

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
)

// speakWithin is how long a new leader keeps the gaps of a source that has not published.
const speakWithin = time.Minute

// tend takes what a node has sent, and brings the rows up to date. The caller leads, and holds writing.
func (k *Keeper) tend(q question) error {
	oldest := gap.Earliest
	if k.o.Oldest != nil {
		oldest = k.o.Oldest()
	}
	present := k.presentMap()
	return k.edit(func(rows map[string]row) {
		now := k.o.Now()
		k.led = cmp.Or(k.led, now)
		k.replaceLocked(func(g gap.Gap) bool {
			if g.Cause.Policy().ShardAbsent {
				return q.own
			}
			if g.Cause == gap.Damage {
				return now.Sub(k.openings[g.ID].last) > heardFor && now.Sub(k.led) > heardFor
			}
			return now.Sub(k.led) > speakWithin && k.spoke[g.Cause].Before(k.heard)
		}, q.Found)
		for _, r := range q.Lost {
			r.Under = 0
			r.narrow(present)
			if old, ok := rows[r.ID]; ok {
				r.Had = nil // It may be the gap of another shard.
				grown := r.Min < old.Min || r.Max > old.Max
				if r.Widen(&old.Gap); !grown {
					r.Ended = old.Ended
				}
			}
			rows[r.ID] = r
		}
		coverOlder(rows, q.Older)
		followClock(rows, now)
		k.loseSilentImportsLocked(rows, now)
		k.settleQuietLocked(rows, now)
		for id, r := range rows {
			r.narrow(present)
			r.Ended = k.ages.Redated(r.Ended, now)
			spoken := k.spokenLocked(r.Cause, now)
			switch {
			case r.Max < oldest, r.Accepted && spoken && find(k.pending, id) == nil: // The next outage is not accepted.
				delete(rows, id)
				continue
			case k.lastsLocked(&r.Gap):
				endless(&r.Gap)
			case r.Cause == gap.Recording && r.Max == gap.Open:
				r.State, r.Max, r.Ended = gap.Lost, now.UnixMilli(), now.UTC()
			}
			rows[id] = r
		}
		k.boundLocked(rows)
	})
}

// spokenLocked reports whether the pending gaps of a cause are those of this leader's own source.
func (k *Keeper) spokenLocked(cause gap.Cause, now time.Time) bool {
	return k.spoke[cause].After(k.heard) || now.Sub(k.led) > speakWithin
}

// boundLocked merges lost gaps of one outage, and others while a tenant has too many. A peer bounds its own gaps.
func (k *Keeper) boundLocked(rows map[string]row) {
	for _, decide := range []func([]gap.Gap) []gap.Merge{mergeVacancies, gap.MergeRecordings, gap.MergeClosest} {
		own := slices.DeleteFunc(sorted(rows), func(r row) bool { return r.Mirrors.Peer != "" || k.lastsLocked(&r.Gap) })
		for _, m := range decide(gapsOf(own)) {
			rows[m.Into.ID] = row{Gap: m.Into}
			delete(rows, m.Gone)
		}
	}
}

// Keep replaces the pending gaps of a cause that outlast a restart. They need no ID. This node has to lead the first shard.
func (k *Keeper) Keep(ctx context.Context, cause gap.Cause, gaps []gap.Gap) error {
	return k.lockAndEdit(ctx, func(rows map[string]row) {
		maps.DeleteFunc(rows, func(_ string, r row) bool { return r.Cause == cause && r.Pending() })
		for _, g := range gaps {
			rows[g.Key()] = row{Gap: g.Identified()}
		}
	})
}

// Narrow replaces a stored gap, most of whose samples have come back, with the lost gaps of the rest.
// This node has to lead the first shard.
func (k *Keeper) Narrow(ctx context.Context, id string, rest []gap.Gap) error {
	return k.lockAndEdit(ctx, func(rows map[string]row) {
		old, stored := rows[id]
		if !stored {
			return
		}
		delete(rows, id)
		for _, g := range rest {
			if g.Tenant != "" && g.Spares(g.Tenant) {
				continue
			}
			r := lostRow(g, old.Ended)
			rows[r.ID] = r
		}
	})
}
