package retention

import (
	"math"
	"slices"
	"time"
)

// Outlook predicts which partitions the next step of the retention job will drop to keep Policy.BytesMax.
// An import asks for it, so that it need not wait for that step.
type Outlook struct {
	// DueBefore is the millisecond before which compacted data does not fit, or math.MinInt64.
	DueBefore int64
	// Waits says that this drop waits for the grace.
	Waits bool
	// Tight says that the stored and the arriving bytes exceed BytesMax, so a compaction may change DueBefore.
	Tight bool
	// Hurried counts the partitions that the next step will have compacted early.
	Hurried int
}

// Outlook takes the bytes that are about to be flushed. It changes nothing.
func (h History) Outlook(parts []Partition, arriving uint64, now time.Time) Outlook {
	o := Outlook{DueBefore: math.MinInt64, Tight: h.Policy.BytesMax > 0 && totalBytes(parts)+arriving > h.Policy.BytesMax}
	plan := h.planEviction(parts, now)
	o.Hurried = len(plan.compactEarly)
	// What only an earlier policy keeps does not count yet, but goes when that grace ends.
	afterGraces := History{Policy: h.Policy}
	unexpired := slices.DeleteFunc(slices.Clone(parts), func(p Partition) bool { return h.Policy.tooOld(&p, now) })
	due := afterGraces.planEviction(unexpired, now).due
	if len(due) == 0 {
		return o
	}
	o.DueBefore = due[len(due)-1].End
	guarded := h.Policy.Grace > 0 && (h.Guard.Waits() || !h.Guard.allows(due, plan.counted, now))
	o.Waits = guarded || plan.keptFrom < o.DueBefore
	return o
}

// TightBelow returns the spare bytes below which a store above its size loses history without the grace.
// The space for a compaction comes on top.
func TightBelow(bytesMax uint64) uint64 { return diskMargin(bytesMax) }
