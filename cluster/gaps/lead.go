package gaps

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// speakWithin is how long a new leader keeps the gaps of a source that has not published.
	speakWithin = time.Minute
	// rowsMax bounds the lost gaps of a tenant.
	rowsMax = 200
)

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
			if g.Cause == gap.Shard || g.Cause == gap.Detour {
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
		k.loseSilentImportsLocked(rows, now)
		k.settleQuietLocked(rows, now)
		for id, r := range rows {
			r.narrow(present)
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
		bound(rows)
	})
}

// spokenLocked reports whether the pending gaps of a cause are those of this leader's own source.
func (k *Keeper) spokenLocked(cause gap.Cause, now time.Time) bool {
	return k.spoke[cause].After(k.heard) || now.Sub(k.led) > speakWithin
}

// bound merges the closest lost gaps of one cause while a tenant has too many.
func bound(rows map[string]row) {
	if len(rows) <= rowsMax {
		return
	}
	byTenant := map[string][]row{}
	for _, r := range rows {
		if !r.Pending() && !r.Accepted && !r.Quiet && r.Mirrors.Peer == "" { // A peer bounds its own gaps.
			byTenant[r.Tenant] = append(byTenant[r.Tenant], r)
		}
	}
	for _, list := range byTenant {
		slices.SortFunc(list, func(a, b row) int {
			return cmp.Or(cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.Min, b.Min), cmp.Compare(a.ID, b.ID))
		})
		for len(list) > rowsMax {
			at, least := 0, 2*gap.Open
			for i := range len(list) - 1 {
				if apart := list[i+1].Min - list[i].Max; list[i].Cause == list[i+1].Cause && apart < least {
					at, least = i, apart
				}
			}
			if list[at].Widen(&list[at+1].Gap); list[at].Text != list[at+1].Text {
				list[at].Text = "several gaps with the cause " + string(list[at].Cause) + " are merged"
			}
			if list[at].Cause == gap.Import {
				list[at].Source = "several" // No single import ends it.
			}
			rows[list[at].ID] = list[at]
			delete(rows, list[at+1].ID)
			list = slices.Delete(list, at+1, at+2)
		}
	}
}

// Keep replaces the pending gaps of a cause that outlast a restart. They need no ID. This node has to lead the first shard.
func (k *Keeper) Keep(ctx context.Context, cause gap.Cause, gaps []gap.Gap) error {
	if !sleep.Lock(ctx, k.writing) {
		return ctx.Err()
	}
	defer k.writing.Unlock()
	return k.edit(func(rows map[string]row) {
		maps.DeleteFunc(rows, func(_ string, r row) bool { return r.Cause == cause && r.Pending() })
		for _, g := range gaps {
			rows[g.Key()] = row{Gap: g.Identified()}
		}
	})
}
