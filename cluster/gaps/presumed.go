package gaps

import (
	"time"

	"github.com/varve-db/varve/gap"
)

// ForRules is a Keeper as rules use it.
type ForRules struct{ *Keeper }

// Recorded is Keeper.Recorded, unless the gap of the input is only presumed.
func (k ForRules) Recorded(tenant, name string, at time.Time, input *gap.Gap) {
	if !input.Presumed {
		k.Keeper.Recorded(tenant, name, at, input)
	}
}
