package twin

import (
	"encoding/json"

	"github.com/varve-db/varve/gap"
)

// expectNoGaps asks each node for its list. No step loses a sample, or keeps one away for long.
func (v *varve) expectNoGaps() {
	for _, n := range v.everywhere() {
		var list struct{ Data struct{ Gaps []gap.Gap } }
		v.w.must(json.Unmarshal(v.call(n, "GET", "/api/v1/gaps", nil), &list))
		v.refuseGaps(n, "the list", list.Data.Gaps)
	}
}

// refuseGaps allows only the buffer of the pair's standby, which a kill takes.
func (v *varve) refuseGaps(n *node, where string, gaps []gap.Gap) {
	for _, g := range gaps {
		if g.Cause != gap.HA || g.Pending() || !v.killed {
			v.w.t.Fatalf("%s at %s has a gap: %+v", where, n.name, g)
		}
	}
}
