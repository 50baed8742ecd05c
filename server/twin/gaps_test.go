package twin

import (
	"encoding/json"
	"fmt"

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

// refuseGaps allows only the buffer of the pair's standby, which a kill takes, and the import of the other tenant.
func (v *varve) refuseGaps(n *node, where string, gaps []gap.Gap) {
	for _, g := range gaps {
		if g.Cause == gap.Import && g.Tenant == otherTenant {
			continue
		}
		if g.Cause != gap.HA || g.Pending() || !v.killed {
			v.w.t.Fatalf("%s at %s has a gap: %+v", where, n.name, g)
		}
	}
}

// announceImport tells the state of an import of all times.
func (v *varve) announceImport(n *node, state string, headers ...string) {
	v.call(n, "POST", fmt.Sprint("/api/v1/gaps/import?id=twin-1&state=", state, "&min=0&max=", gap.Open), nil, headers...)
}
