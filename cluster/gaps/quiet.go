package gaps

import (
	"time"

	"github.com/varve-db/varve/gap"
)

// settleQuietLocked makes the quiet rows of recordings ordinary ones on a server that has ceased to be a region.
// In a region, the source of cuts stores these rows, and finds out whether samples were late.
func (k *Keeper) settleQuietLocked(rows map[string]row, now time.Time) {
	if !k.spoke[gap.Cut].IsZero() || now.Sub(k.led) <= speakWithin {
		return
	}
	for id, r := range rows {
		if r.Cause == gap.Recording {
			r.Quiet = false
			r.Latent = false
			rows[id] = r
		}
	}
}
