package window

import (
	"math"

	"github.com/varve-db/varve/chunks/column"
)

// steady is what is known of windows over samples that keep a rhythm, at steps that are
// a multiple of it: from step to step a window moves by as many samples. Only at both
// ends of the samples it is longer or shorter than others.
type steady struct {
	shape    steadyShape // of From and To, as they are
	from, to int         // the steps whose windows are as long as each other
	rhythm   column.Rhythm
}

// steadyShape decides From and To.
type steadyShape struct {
	samples, steps int
	from, to       int64 // of step 0, as if there were samples before and behind
	stride         int64 // samples a step; 0 if it is not the same for all steps
}

// farthest bounds the times that steady positions are calculated with.
const farthest = 1 << 60

// keepsRhythm reports whether positions in s at n steps may be calculated.
func (s *Samples) keepsRhythm(start, step, span int64, n int) bool {
	if s.Rhythm.Every <= 0 || len(s.Times) == 0 || n == 0 || step < 0 || step > farthest/int64(n) {
		return false
	}
	return max(s.Rhythm.First, start, span) < farthest && min(s.Rhythm.First, start, span) > -farthest
}

// place returns the position of the last sample that is not after ref, as if there were
// samples before and behind, and by how much ref is after its place in the rhythm. It is
// not sure if that sample may be late, or one of those that other steps look for.
func (s *Samples) place(ref, step int64) (at, rest int64, sure bool) {
	at, rest = floorDivided(ref-s.Rhythm.First, s.Rhythm.Every)
	return at, rest, s.Rhythm.Late == 0 || rest >= s.Rhythm.Late && step%s.Rhythm.Every == 0
}

// steadyAfter is After for samples that keep a rhythm. It returns false, and has changed
// nothing, where positions are not sure.
func (s *Samples) steadyAfter(dst []int32, start, step int64) bool {
	if !s.keepsRhythm(start, step, 0, len(dst)) {
		return false
	}
	at, rest, sure := s.place(start, step)
	if sure {
		s.walk(step).fill(dst, at+1, rest)
	}
	return sure
}

// setSteady is Set for samples that keep a rhythm. It returns false, and has changed
// nothing, where positions are not sure.
func (b *Bounds) setSteady(s Samples, n int) bool {
	if !s.keepsRhythm(b.Start, b.Step, b.Range, n) {
		return false
	}
	to, toRest, toSure := s.place(b.Start, b.Step)
	from, fromRest, fromSure := s.place(b.Start-b.Range, b.Step)
	if !toSure || !fromSure {
		return false
	}
	shape := steadyShape{samples: len(s.Times), steps: n, from: from + 1, to: to + 1}
	if b.Step%s.Rhythm.Every == 0 {
		shape.stride = b.Step / s.Rhythm.Every
	}
	b.steady.rhythm = s.Rhythm
	if shape.stride != 0 && shape == b.steady.shape {
		return true // as for the series before
	}
	b.room(n)
	walk := s.walk(b.Step)
	walk.fill(b.From, from+1, fromRest)
	walk.fill(b.To, to+1, toRest)
	b.looks()
	b.steady.shape = shape
	b.steady.from, b.steady.to = shape.alike()
	return true
}

// Newest decides where the steps of a grid find their newest samples, among samples
// whose rhythm is a part of the steps': where it is equal, they find them at the same
// positions.
type Newest struct {
	samples, steps int
	at, stride     int64 // behind that of step 0, and how far the next step's lies
	alive          int64 // the steps for which the last sample is not too old
}

// Newest returns where n steps find their newest samples, of which none is older
// than lookback. It returns false if the positions are not that regular.
func (s *Samples) Newest(start, step, lookback int64, n int) (Newest, bool) {
	if step <= 0 || !s.keepsRhythm(start, step, lookback, n) || step%s.Rhythm.Every != 0 {
		return Newest{}, false
	}
	at, age, sure := s.place(start, step)
	if !sure || age >= lookback {
		return Newest{}, false
	}
	alive := func(last int64) int64 {
		before, _ := floorDivided(last+lookback-start-1, step)
		return max(0, min(before+1, int64(n)))
	}
	newest := Newest{
		samples: len(s.Times), steps: n, at: at + 1, stride: step / s.Rhythm.Every,
		alive: alive(s.Rhythm.At(len(s.Times) - 1)),
	}
	if newest.alive < int64(n) { // it may matter by how much the last sample is late
		newest.alive = alive(s.Time(len(s.Times) - 1))
	}
	return newest, true
}

// Sieve lets through what the steps find, but for the last of all samples.
func (n Newest) Sieve() column.Sieve {
	at := int(positive(n.at-1, n.stride))
	return sieve(n.stride, at, at)
}

// sieve returns a sieve of two positions of every stride.
func sieve(stride int64, first, second int) column.Sieve {
	if stride < 2 || stride > math.MaxInt32/2 {
		return column.Sieve{}
	}
	return column.Sieve{Every: int(stride), First: first, Second: second}
}

// Ends lets through the first and the last samples of the windows over samples that keep
// a rhythm, at steps that are a multiple of it, but for the first and the last of all
// samples. It lets all through where it does not leave out much.
func (s *Samples) Ends(start, step, span int64, n int) column.Sieve {
	if !s.keepsRhythm(start, step, span, n) || step%s.Rhythm.Every != 0 || step/s.Rhythm.Every < 3 {
		return column.Sieve{}
	}
	stride := step / s.Rhythm.Every
	before, _, beforeSure := s.place(start-span, step)
	last, _, lastSure := s.place(start, step)
	if !beforeSure || !lastSure {
		return column.Sieve{}
	}
	return sieve(stride, int(positive(before+1, stride)), int(positive(last, stride)))
}

// sumsStride is how many samples a step takes at least for sums of whole steps to be less
// work than one of each sample.
const sumsStride = 16

// Sums has the samples before the windows and their last ones hold sums, so that the
// difference is that of the window; see Ends.
func (s *Samples) Sums(start, step, span int64, n int) column.Sieve {
	if !s.keepsRhythm(start, step, span, n) || step%s.Rhythm.Every != 0 {
		return column.Sieve{}
	}
	stride := step / s.Rhythm.Every
	if n == 1 {
		stride = column.SamplesMax
	}
	before, _, beforeSure := s.place(start-span, step)
	last, _, lastSure := s.place(start, step)
	if stride < sumsStride || stride > math.MaxInt32 || !beforeSure || !lastSure {
		return column.Sieve{}
	}
	return column.Sieve{Every: int(stride), First: int(positive(before, stride)), Second: int(positive(last, stride)), Sums: true}
}

// positive returns a modulo b, not below 0.
func positive(a, b int64) int64 {
	_, rest := floorDivided(a, b)
	return rest
}

// alike returns the steps whose windows no end of the samples cuts.
func (s steadyShape) alike() (from, to int) {
	if s.stride == 0 {
		return 0, 0
	}
	// From is not below 0, To not above the number of samples.
	if s.from < 0 {
		from = int(min((-s.from+s.stride-1)/s.stride, int64(s.steps)))
	}
	if room := int64(s.samples) - s.to; room >= 0 {
		to = int(min(room/s.stride+1, int64(s.steps)))
	}
	return from, max(from, to)
}

// floorDivided returns a/b, rounded down, and what is left.
func floorDivided(a, b int64) (quotient, rest int64) {
	quotient, rest = a/b, a%b
	if rest < 0 {
		quotient, rest = quotient-1, rest+b
	}
	return quotient, rest
}

// walk goes from step to step by whole samples and a rest of a distance.
type walk struct{ whole, rest, every, samples int64 }

func (s *Samples) walk(step int64) walk {
	return walk{step / s.Rhythm.Every, step % s.Rhythm.Every, s.Rhythm.Every, int64(len(s.Times))}
}

// fill sets dst to the positions of the steps, of which the first is at, and a rest
// beyond it.
func (w walk) fill(dst []int32, at, rest int64) {
	if w.rest == 0 && w.whole > 0 { // The usual case needs no rest, and bounds only at both ends.
		i := 0
		for ; i < len(dst) && at < 0; i, at = i+1, at+w.whole {
			dst[i] = 0
		}
		for ; i < len(dst) && at < w.samples; i, at = i+1, at+w.whole {
			dst[i] = int32(at)
		}
		dst = dst[i:]
	}
	for i := range dst {
		dst[i] = int32(max(0, min(at, w.samples)))
		at += w.whole
		if rest += w.rest; rest >= w.every {
			rest -= w.every
			at++
		}
	}
}
