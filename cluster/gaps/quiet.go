package gaps

import (
	"time"

	"github.com/varve-db/varve/gap"
)

// A quiet gap may lack nothing, as when a peer only restarts. Its source knows that only in the end.
//
//  1. Recordings in a quiet gap get a quiet row of their own. Answers name the row, but no list shows it.
//  2. The source gives its verdict before it withdraws the gap.
//  3. The row goes if no samples were late. It becomes an ordinary row if some were, if no verdict comes,
//     or if the gap ceases to be quiet.

// verdict is when a source has last judged a gap of a Key, when that gap opened, and when the source has last found late samples.
type verdict struct{ given, opened, late time.Time }

// Judge takes step 2 for a pending gap. Late says that samples were missing in it.
func (k *Keeper) Judge(g *gap.Gap, late bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	v := k.verdicts[g.Key()]
	v.given = k.o.Now()
	v.opened = g.Opened
	if late {
		v.late = v.given
	}
	k.verdicts[g.Key()] = v
}

// settleQuietLocked takes step 3.
func (k *Keeper) settleQuietLocked(rows map[string]row, now time.Time) {
	for id, r := range rows {
		cause := find(k.pending, r.Source)
		if !r.Quiet || cause != nil && cause.Quiet || cause == nil && !k.spokenLocked(gap.Cut, now) {
			continue
		}
		delete(rows, id)
		v := k.verdicts[r.Source]
		if cause == nil && v.given.After(k.heard) && v.opened.Equal(r.Opened) && v.late.Before(r.Opened) {
			continue
		}
		r.Quiet = false
		r = lostRow(r.Gap, now)
		if old, known := rows[r.ID]; known {
			r.Widen(&old.Gap)
		}
		rows[r.ID] = r
	}
}
