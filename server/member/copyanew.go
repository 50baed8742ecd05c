package member

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/repair"
)

// parts are what replica/join needs of a running member.
func (m *Member) parts() join.Parts {
	return join.Parts{
		Store: m.store, Peers: book{m}, Groups: m.Logs(), Split: m.keys.gaps.Split,
		Damaged: m.Damage().Err, Differs: m.Damage().Differs, Found: m.queueFindings,
		Directory: m.shards.Directory, Charter: m.charter, Needed: m.needed, Current: m.current, FirstLed: m.shards.Leaders.FirstLed,
	}
}

// KeepStoreWhile has a replaced node keep its store while needed says so. It comes before Run.
func (m *Member) KeepStoreWhile(needed func() bool) { m.needed = needed }

// Replaced returns the folder of the store that a copy has replaced, until that copy has caught up. Untaken says that
// the copy is new, and that Take is yet to come.
func (m *Member) Replaced() (folder string, untaken bool) { return m.node.Replaced(), m.node.Copied() }

// ID returns the Raft id. A node gets another one with each new store.
func (m *Member) ID() uint64 { return m.node.ID() }

// copyAnew is the repairer of the whole store. It does not return success: once the node has
// its turn, Run ends with join.ErrAnew, and the queue notices the new store at the next start.
func (m *Member) copyAnew(ctx context.Context, d repair.Damage) (source string, err error) {
	if err := m.node.CopyAnew(ctx, d.Reason); err != nil {
		return "", fmt.Errorf("%w: %w", repair.ErrWait, err)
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
