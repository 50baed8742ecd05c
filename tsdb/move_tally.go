package tsdb

import (
	"fmt"

	"github.com/varve-db/varve/tsdb/block"
)

// Tally counts what moves. A holder erases nothing until each replica of the owner has reported the tally of the export.
type Tally struct {
	Samples   uint64 `json:"samples"`
	Exemplars uint64 `json:"exemplars"`
	Windows   uint64 `json:"windows"`
}

// String returns the counts for a person.
func (t Tally) String() string {
	return fmt.Sprintf("%d samples, %d exemplars and %d windows", t.Samples, t.Exemplars, t.Windows)
}

func (t *Tally) add(g block.Generation) {
	for _, f := range g.Flushes {
		if f.Derived != nil {
			t.Windows += f.Samples
			continue
		}
		t.Samples += f.Samples
		t.Exemplars += f.Exemplars
	}
}

// finishedStage is what an adopted stage has added to its partition. It is not stored: after a start the move is tried again.
type finishedStage struct {
	attempt uint64
	Tally
}

// Takes returns nil unless a partition lies behind the horizon, where nothing that is adopted would stay.
func (u *upkeep) Takes(p PartitionKey) error {
	if horizon := u.horizon.Load(); p.Start+u.width.Milliseconds() <= horizon {
		return fmt.Errorf("retention has dropped all before %s there", formatTime(horizon))
	}
	return nil
}
