package block

import (
	"slices"

	"github.com/varve-db/varve/chunks/column"
)

// Times are ascending timestamps that never change.
type Times struct {
	// All is nil where a crowded TimesCache has left them out. Then Rhythm is exact, and tells them.
	All    []int64
	Rhythm column.Rhythm
	// First and Last need no look at All.
	First, Last int64
}

// newTimes describes timestamps.
func newTimes(all []int64) Times {
	t := Times{All: all, Rhythm: column.RhythmOf(all)}
	if n := len(all); n > 0 {
		t.First, t.Last = all[0], all[n-1]
	}
	return t
}

// Len returns the number of timestamps.
func (t *Times) Len() int {
	if t.All == nil && t.Rhythm.Exact() {
		return int((t.Last-t.First)/t.Rhythm.Every) + 1
	}
	return len(t.All)
}

// At returns timestamp k.
func (t *Times) At(k int) int64 {
	if t.Rhythm.Exact() {
		return t.Rhythm.At(k)
	}
	return t.All[k]
}

// UpTo returns how many of the timestamps are not after ms.
func (t *Times) UpTo(ms int64) int {
	if t.All == nil && t.Rhythm.Exact() && ms >= t.First {
		return int((min(ms, t.Last)-t.First)/t.Rhythm.Every) + 1
	}
	return t.Rhythm.UpTo(ms, t.All)
}

// AppendTo appends the timestamps to dst.
func (t *Times) AppendTo(dst []int64) []int64 {
	if t.All != nil {
		return append(dst, t.All...)
	}
	before, n := len(dst), t.Len()
	dst = slices.Grow(dst, n)[:before+n]
	t.Rhythm.Fill(dst[before:])
	return dst
}

// Same reports whether two times are known to be equal, without a look at the timestamps.
func (t *Times) Same(other *Times) bool {
	return t.First == other.First && t.Last == other.Last && t.Rhythm == other.Rhythm && sameSlice(t.All, other.All)
}

// slice returns timestamps [from, to), of which there is one at least.
func (t *Times) slice(from, to int) Times {
	if to-from == len(t.All) {
		return *t
	}
	part := Times{Rhythm: t.Rhythm.Behind(from), First: t.At(from), Last: t.At(to - 1)}
	if t.All != nil {
		part.All = t.All[from:to:to]
	}
	return part
}

// RhythmOf returns the rhythm that the timestamps of runs have together, if it finds one.
// It looks only at the timestamps of runs that lack the distance of the longest run.
func RhythmOf(runs []*SealedEntry) column.Rhythm {
	if len(runs) == 0 {
		return column.Rhythm{}
	}
	longest := slices.MaxFunc(runs, func(a, b *SealedEntry) int { return a.Len() - b.Len() })
	every, first := longest.Rhythm.Every, runs[0].First
	if span := runs[len(runs)-1].Last - first; every == 0 || span < 0 || span > 1<<60 { // below 0 if an int64 does not hold it
		return column.Rhythm{}
	}
	early, late, at := int64(0), int64(0), first
	// fits takes in the next n timestamps, which have a rhythm of that distance.
	fits := func(part column.Rhythm, n int) bool {
		early, late = min(early, part.First-at), max(late, part.First+part.Late-at)
		at += int64(n) * every
		return 2*(late-early) < every
	}
	for _, run := range runs {
		if run.Rhythm.Every == every {
			if !fits(run.Rhythm, run.Len()) {
				return column.Rhythm{}
			}
			continue
		}
		for k := range run.Len() {
			if !fits(column.Rhythm{First: run.At(k)}, 1) {
				return column.Rhythm{}
			}
		}
	}
	return column.Rhythm{First: first + early, Every: every, Late: late - early}
}
