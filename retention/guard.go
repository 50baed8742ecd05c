package retention

import (
	"maps"
	"math"
	"slices"
	"time"
)

// Guard makes an unusually large drop for size wait for the policy's Grace, whatever its cause.
// A store at its size drops about a day in a day, so the guard allows twice that.
type Guard struct {
	// Refilled is when the allowance is whole again, by the believed clock.
	Refilled time.Time
	// Wait counts the grace of an eviction. Its Since is zero if none waits, and its Policy is not used.
	Wait Former
	// Before and Partitions are the end and the count of what that eviction has announced, in the first half of its grace.
	Before     int64
	Partitions int
	// Forced is reported for ForcedFor.
	Forced Forced
}

// Forced is what a tight disk has dropped although the guard would have kept it.
type Forced struct {
	At         time.Time `json:"at"` // of the last such drop
	Start      int64     `json:"start"`
	End        int64     `json:"end"`
	Partitions int       `json:"partitions"`
	Bytes      uint64    `json:"bytes"`
}

const (
	// ForcedFor is how long a forced drop is reported.
	ForcedFor = 24 * time.Hour
	// The allowance refills within allowancePeriod. It has usualDays of history, or as many partitions if those are wider.
	allowancePeriod = 24 * time.Hour
	usualDays       = 2
	// The daily drop follows the compaction of the last day, which may end somewhat earlier than the day before.
	allowanceSlack = 3 * time.Hour
	// Small old days may go faster, up to one in smallShare of all stored days.
	smallShare = 10
)

// Waits reports whether an eviction waits for its grace.
func (g *Guard) Waits() bool { return !g.Wait.Since.IsZero() }

// spend returns what Refilled is after an eviction, and whether the allowance covers that eviction.
func (g *Guard) spend(going, stored []Partition, now time.Time) (refilled time.Time, usual bool) {
	const beyondAllowance = 2
	owed := min(max(g.Refilled.Sub(now), 0), allowancePeriod) // The clock may have gone back.
	owed += time.Duration(min(allowanceShare(going, stored, now), beyondAllowance) * float64(allowancePeriod))
	return now.Add(min(owed, allowancePeriod)), owed <= allowancePeriod+allowanceSlack
}

// allowanceShare returns how much of a whole allowance an eviction takes.
func allowanceShare(going, stored []Partition, now time.Time) float64 {
	if len(going) == 0 {
		return 0
	}
	windowsPerDay := max(dayMs/float64(going[0].End-going[0].Start), 1)
	allowed := usualDays * windowsPerDay
	windows, sizes := float64(len(bytesByEnd(going))), bytesByEnd(stored)

	// Old days are smaller than new ones if the fleet has grown, or if only their downsampled
	// windows are left. One usual day then pushes out several.
	usual := medianOfLast(sizes, int(paceDays*windowsPerDay), now)
	ofBytes := float64(compactedBytes(going)) / (allowed * float64(max(usual, 1)))
	ofHistory := windows * smallShare / float64(len(sizes))
	return min(windows/allowed, max(ofBytes, ofHistory))
}

// bytesByEnd adds up the compacted bytes of each time window.
func bytesByEnd(parts []Partition) map[int64]uint64 {
	sizes := map[int64]uint64{}
	for i := range parts {
		sizes[parts[i].End] += parts[i].compacted()
	}
	return sizes
}

// medianOfLast returns the median size of the last n time windows that have ended, or 0.
func medianOfLast(sizes map[int64]uint64, n int, now time.Time) uint64 {
	var last []uint64
	for _, end := range slices.Backward(slices.Sorted(maps.Keys(sizes))) {
		if end <= now.UnixMilli() && len(last) < n {
			last = append(last, sizes[end])
		}
	}
	if len(last) == 0 {
		return 0
	}
	slices.Sort(last)
	return last[(len(last)-1)/2]
}

// announce lets the waiting eviction cover some partitions.
func (g *Guard) announce(due []Partition) {
	g.Before, g.Partitions = max(g.Before, due[len(due)-1].End), max(g.Partitions, len(due))
}

func (g *Guard) begin(wait Former, due []Partition) {
	g.Wait, g.Before, g.Partitions = wait, due[len(due)-1].End, len(due)
}

// admit returns the millisecond up to which the partitions that are due may go now. It begins and ends the wait.
func (g *grace) admit(due, stored []Partition, now time.Time, t tick) (before int64) {
	const none, all = math.MinInt64, math.MaxInt64
	g.mu.Lock()
	defer g.mu.Unlock()
	guard, wait := &g.history.Guard, g.history.Policy.Grace
	if g.keeper == nil || wait == 0 {
		return all
	}
	_, usual := guard.spend(due, stored, now)
	announced := endingBy(due, guard.Before)
	// A refilled allowance alone ends no wait, because the operator was told a time.
	settled := len(announced) == 0 || usual && len(due) < guard.Partitions
	if guard.Waits() && settled {
		guard.Wait = Former{}
		g.saveLocked()
	}
	switch {
	case !guard.Waits() && usual:
		return all
	case !guard.Waits():
		guard.begin(Former{Since: t.wall}, due)
		guard.Wait.serve(t)
		g.saveLocked()
	case guard.Wait.Served < wait/2:
		guard.announce(due)
	case guard.Wait.Served >= wait:
		// Usual days have come meanwhile. A late flood needs a grace of its own.
		if allowanceShare(due[len(announced):], stored, now) > max(float64(wait)/float64(allowancePeriod), 1) {
			return guard.Before
		}
		return all
	}
	return none
}

// evicted accounts for a drop. Forced says that a tight disk has taken more than admit has allowed.
func (g *grace) evicted(gone, stored []Partition, now time.Time, forced bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	guard := &g.history.Guard
	if g.keeper == nil || g.history.Policy.Grace == 0 {
		return
	}
	refilled, usual := guard.spend(gone, stored, now)
	switch {
	case forced && (!usual || guard.Waits()):
		guard.Refilled = refilled
		guard.Forced.add(gone, now)
		g.log.Warn("the disk is nearly full, so retention.size has dropped history without waiting for retention.grace",
			"partitions", len(gone), "bytes", totalBytes(gone), "start", formatTime(gone[0].Start), "end", formatTime(guard.Forced.End))
	case guard.Waits(): // An announced drop is free, or the next usual day would page again.
		guard.Wait = Former{}
	default:
		guard.Refilled = refilled
	}
	g.saveLocked()
}

// tellEvictionLocked logs once what the guard holds.
func (g *grace) tellEvictionLocked(held *Held) {
	if !held.Any() || held.told == toldData {
		return
	}
	g.history.Guard.Wait.told = toldData
	g.log.Warn("retention.size will drop unusually much history when retention.grace ends: raise it, or delete what has grown",
		append(held.attributes(), "at", held.Until.UTC().Format(time.RFC3339))...)
}

// Recent reports whether the drop is still to be reported.
func (f *Forced) Recent(now time.Time) bool {
	return f.Partitions > 0 && now.Sub(f.At).Abs() < ForcedFor
}

func (f *Forced) add(gone []Partition, now time.Time) {
	if !f.Recent(now) {
		*f = Forced{Start: gone[0].Start}
	}
	f.At, f.End = now.UTC(), gone[len(gone)-1].End
	f.Partitions += len(gone)
	f.Bytes += totalBytes(gone)
}
