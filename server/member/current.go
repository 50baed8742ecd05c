package member

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/varve-db/varve/cluster/join"
)

// ErrDiverged means that this node may have the only copy of some writes.
var ErrDiverged = errors.New("this node has acknowledged writes that the cluster lacks, so it takes no part. " +
	`Do not empty its folder: see docs/operating/CLUSTER-FAILURES.md#a-node-has-writes-that-the-cluster-lacks`)

const problemDiverged = "diverged"

func (m *Member) diverged() error {
	if m.board.get().Problems[problemDiverged] != "" {
		return ErrDiverged
	}
	return nil
}

// CatchUp returns once this node has applied all that was acknowledged in both logs.
func (m *Member) CatchUp(ctx context.Context) error {
	if err := m.diverged(); err != nil {
		return err
	}
	if err := m.Barrier(ctx, join.GroupSamples); err != nil {
		return err
	}
	return m.Barrier(ctx, join.GroupValues)
}

// Staleness returns how long ago this node was last known to have all of both logs. The store
// records that too, so the age is known after a restart without a majority.
func (m *Member) Staleness() (age time.Duration, known bool) {
	age = max(m.Age(join.GroupSamples), m.Age(join.GroupValues))
	if stored, _, err := join.Look(m.options.Folder, m.store); err == nil && !stored.Complete.IsZero() {
		age = min(age, max(m.options.Now().Sub(stored.Complete), 0))
	}
	return age, age < math.MaxInt64 // the age of the zero time
}

// Faults returns the texts of this node's problems that concern its data.
func (m *Member) Faults() (texts []string) {
	if err := m.Damage().Err(); err != nil { // it knows before the problem is published
		return []string{err.Error()}
	}
	published := m.board.get().Problems
	for _, kind := range []string{"damage", "repair", problemDiverged, "split"} {
		if text := published[kind]; text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}
