package member

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/mend"
	"github.com/varve-db/varve/kv/pebblekv"
)

// parts are what cluster/join needs of a running member.
func (m *Member) parts() join.Parts {
	return join.Parts{
		Store: m.store, Peers: book{m}, Groups: m.groups(),
		Damaged: m.Damage().Err, Found: m.queueFindings, LevelFloor: m.LevelFloor,
		Directory: m.shards.Directory, Charter: m.charter,
	}
}

// copyAnew is the repairer of the whole store. It does not return success: once the node has
// its turn, Run ends with join.ErrAnew, and the queue notices the new store at the next start.
func (m *Member) copyAnew(ctx context.Context, d mend.Damage) (source string, err error) {
	if err := m.node.CopyAnew(ctx, d.Reason); err != nil {
		return "", fmt.Errorf("%w: %w", mend.ErrWait, err)
	}
	<-ctx.Done()
	return "", ctx.Err()
}

// queueFindings queues the damaged tables that a checkpoint of the store has shown. It leaves
// other files to the scrubber, which can mend some of them without a copy.
func (m *Member) queueFindings(found error) {
	var damaged *pebblekv.VerifyError
	if !errors.As(found, &damaged) {
		m.Damage().Scrub()
		return
	}
	for _, lost := range damaged.Lost {
		flaws, err := m.store.RowsIn(lost.File)
		if err != nil || len(flaws) == 0 {
			m.Damage().Scrub()
		}
		for _, f := range flaws {
			f.Reason = lost.Reason
			m.Damage().NoteFlaw(f)
		}
	}
}
