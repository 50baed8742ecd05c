package read

import (
	"unsafe"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
)

// chunkTimes are the timestamps of a series that has float chunks around its sealed runs.
// Without sealed times, or with evenly spaced ones, before has all.
type chunkTimes struct {
	before, behind chunks.Timeline
	sealed         []int64
}

func (c *chunkTimes) equal(other *chunkTimes) bool {
	return len(c.sealed) == len(other.sealed) && unsafe.SliceData(c.sealed) == unsafe.SliceData(other.sealed) &&
		c.behind.Equal(&other.behind) && c.before.Equal(&other.before)
}

// jitterPause is for how many series no timeline is tried after one has failed.
const jitterPause = 16

// decodeAround decodes the chunks before and behind the sealed sources [from, to), whose
// times out has. The chunks' times join those, and their values go to their places.
func (r *ColumnReader) decodeAround(total, from, to int) (at int, err error) {
	if r.jitter == 0 && !r.decodePunctual(from, to) {
		r.jitter = jitterPause
	}
	if r.jitter == 0 {
		r.spellTimes(total)
		return 0, nil
	}
	r.jitter--
	times, before := r.times.buffer(total), 0
	for at = range r.sources {
		if at == from {
			before, times = len(times), append(times, r.out.Times...)
		}
		if s := &r.sources[at]; at < from || at >= to {
			if times, _, err = s.AppendFloats(times, r.values[:len(times)]); err != nil {
				return at, err
			}
		}
	}
	r.setTimes(times, before)
	return 0, nil
}

// decodePunctual decodes the values of the chunks, and describes their times in r.timeline.
func (r *ColumnReader) decodePunctual(from, to int) bool {
	c := &r.timeline
	c.before.Reset()
	c.behind.Reset()
	c.sealed = nil
	values, line := r.values, &c.before
	for at := range r.sources {
		s := &r.sources[at]
		switch {
		case at < from || at >= to:
			if !r.decodeOnto(line, values[:s.Count], s) {
				return false
			}
		case at > from:
		case r.out.Rhythm.Exact():
			line.AddEven(r.out.Rhythm, len(r.out.Times))
		default:
			c.sealed, line = r.out.Times, &c.behind
		}
		values = values[s.Count:]
	}
	return true
}

// decodeOnto is line.Decode for any chunk of plain floats.
func (r *ColumnReader) decodeOnto(line *chunks.Timeline, values []float64, s *source) bool {
	if s.Encoding == chunks.EncFloat {
		return line.Decode(values, s.Data)
	}
	var err error
	r.chunkScratch, _, err = s.AppendFloats(r.chunkScratch[:0], values[:0])
	return err == nil && line.AddTimes(r.chunkScratch)
}

// spellTimes gives out the times of r.timeline. Series of one target share them.
func (r *ColumnReader) spellTimes(total int) {
	s, c := &r.times, &r.timeline
	if s.spelled != nil && c.equal(&r.spelledLine) {
		r.out.Times, r.out.Rhythm = s.spelled, s.spelledRhythm
		return
	}
	times := c.before.AppendTo(s.buffer(total))
	before := len(times)
	times = c.behind.AppendTo(append(times, c.sealed...))
	if c.sealed != nil {
		r.setTimes(times, before)
	} else if s.scratch, r.out.Times, r.out.Rhythm = times, times, c.before.Rhythm(); !r.out.Rhythm.Exact() {
		r.out.Rhythm = column.RhythmOf(times)
	}
	s.spelled, s.spelledRhythm = times, r.out.Rhythm
	r.timeline, r.spelledLine = r.spelledLine, r.timeline
}

// setTimes gives out times, which lie in the scratch. They have the sealed times of out from
// position before on.
func (r *ColumnReader) setTimes(times []int64, before int) {
	rhythm, behind := r.out.Rhythm.Behind(-before), before+len(r.out.Times)
	if !rhythm.Holds(0, times[:before]) || !rhythm.Holds(behind, times[behind:]) {
		rhythm = column.RhythmOf(times)
	}
	r.times.scratch, r.out.Times, r.out.Rhythm = times, times, rhythm
}
