package gaps

import (
	"time"

	"github.com/varve-db/varve/gap"
)

// ForRules is a Keeper as rules use it.
type ForRules struct{ *Keeper }

// Recorded is Keeper.Recorded, unless the gap of the input is only presumed, or is a quiet cut.
// The source of cuts finds out whether the round has missed samples.
func (k ForRules) Recorded(tenant, name string, at time.Time, input *gap.Gap) {
	if !input.Presumed && (!input.Quiet || input.Cause != gap.Cut) {
		k.Keeper.Recorded(tenant, name, at, input)
	}
}
