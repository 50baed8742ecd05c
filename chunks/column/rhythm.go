package column

import (
	"sort"

	"github.com/varve-db/varve/internal/vector"
)

// Rhythm is what is known of ascending timestamps without a look at them, which may be
// far from the processor's caches: number k lies at First + k*Every or, if Late is not 0,
// up to that much after it. Nothing is known if Every is 0; then all are.
type Rhythm struct{ First, Every, Late int64 }

// RhythmOf returns the rhythm of timestamps. They have none if one is missing, or strays
// from its place by half the distance of neighbours.
func RhythmOf(times []int64) Rhythm {
	n := int64(len(times))
	if n < 2 {
		return Rhythm{}
	}
	first, between := times[0], times[n-1]-times[0]
	if between < n-1 || between > 1<<60 { // below 0 if an int64 does not hold it
		return Rhythm{}
	}
	every := between / (n - 1)
	if every*(n-1) != between || times[1]-first != every {
		// Samples are mostly whole seconds apart, which those at both ends may hide.
		const second = 1000
		whole := (every + second/2) / second * second
		if apart := whole*(n-1) - between; max(apart, -apart) < whole/4 {
			every = whole
		}
	}
	early, late, at := int64(0), int64(0), first
	for _, t := range times {
		early, late = min(early, t-at), max(late, t-at)
		if 2*(late-early) >= every {
			return Rhythm{}
		}
		at += every
	}
	return Rhythm{First: first + early, Every: every, Late: late - early}
}

// Exact reports whether all timestamps are known.
func (r Rhythm) Exact() bool { return r.Every > 0 && r.Late == 0 }

// Holds reports whether r is the rhythm of times too, of which the first has number k.
func (r Rhythm) Holds(k int, times []int64) bool {
	at := r.At(k)
	for _, t := range times {
		if t < at || t > at+r.Late {
			return false
		}
		at += r.Every
	}
	return r.Every > 0
}

// At returns timestamp k of an exact rhythm.
func (r Rhythm) At(k int) int64 { return r.First + int64(k)*r.Every }

// Fill sets times to the first timestamps of an exact rhythm.
func (r Rhythm) Fill(times []int64) {
	i := vector.Progression(times, r.First, r.Every)
	t, every := r.At(i), r.Every
	for ; i+4 <= len(times); i += 4 {
		four := times[i : i+4 : i+4]
		four[0], four[1], four[2], four[3] = t, t+every, t+2*every, t+3*every
		t += 4 * every
	}
	for ; i < len(times); i++ {
		times[i] = t
		t += every
	}
}

// UpTo returns how many of times, whose rhythm r is, are not after t.
func (r Rhythm) UpTo(t int64, times []int64) int {
	switch {
	case r.Every == 0:
		return sort.Search(len(times), func(i int) bool { return times[i] > t })
	case t < r.First || len(times) == 0:
		return 0
	}
	at := int(min(uint64(t-r.First)/uint64(r.Every), uint64(len(times)-1)))
	if t < r.At(at)+r.Late && times[at] > t { // that one is late
		return at
	}
	return at + 1
}

// Apart reports whether the first timestamps of two rhythms are known to differ.
func (r Rhythm) Apart(from Rhythm) bool {
	return r.Every > 0 && from.Every > 0 && (r.First+r.Late < from.First || from.First+from.Late < r.First)
}

// Behind returns the rhythm of the timestamps from number k on.
func (r Rhythm) Behind(k int) Rhythm {
	r.First += int64(k) * r.Every
	return r
}
