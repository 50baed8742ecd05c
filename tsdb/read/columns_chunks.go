package read

import (
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/tsdb/block"
)

// chunkTimes are the timestamps of a series that has float chunks around its sealed runs.
// Without sealed times, or with evenly spaced ones, before has all.
type chunkTimes struct {
	before, behind chunks.Timeline
	sealed         []block.Times // of each run
}

func (c *chunkTimes) equal(other *chunkTimes) bool {
	same := func(a, b block.Times) bool { return a.Same(&b) }
	return c.before.Equal(&other.before) && c.behind.Equal(&other.behind) && slices.EqualFunc(c.sealed, other.sealed, same)
}

// jitterPause is for how many series no timeline is tried after one has failed.
const jitterPause = 16

// joinTimes gives out the timestamps of all sources, of which [from, to) are the sealed runs. It decodes the
// chunks before and behind those, whose values go to their places. Only steady series that are wholly sealed
// get a slice that all readers share. The others are joined in the scratch, once for neighbours with equal times.
func (r *ColumnReader) joinTimes(total, from, to int) (at int, err error) {
	onlyRuns := to-from == len(r.sources)
	if onlyRuns {
		if times, shared := block.Join(r.runs); shared {
			r.out.Times, r.out.Rhythm = times.All, times.Rhythm
			return 0, nil
		}
	}
	r.out.Rhythm = block.RhythmOf(r.runs)
	if r.jitter == 0 || onlyRuns {
		if r.decodePunctual(from, to) {
			r.spellTimes(total)
			return 0, nil
		}
		r.jitter = jitterPause
	}
	r.jitter--
	times, before, behind := r.times.buffer(total), 0, 0
	for at = range r.sources {
		if at == from {
			before = len(times)
		}
		if s := &r.sources[at]; at >= from && at < to {
			times = r.runs[at-from].AppendTo(times)
			behind = len(times)
		} else if times, _, err = s.AppendFloats(times, r.values[:len(times)]); err != nil {
			return at, err
		}
	}
	r.setTimes(times, before, behind)
	return 0, nil
}

// decodePunctual decodes the values of the chunks, and describes all times in r.timeline. out has the rhythm of the runs.
func (r *ColumnReader) decodePunctual(from, to int) bool {
	c := &r.timeline
	c.before.Reset()
	c.behind.Reset()
	c.sealed = c.sealed[:0]
	values, line, rhythm := r.values, &c.before, r.out.Rhythm
	for at := range r.sources {
		s := &r.sources[at]
		switch {
		case at < from || at >= to:
			if !r.decodeOnto(line, values[:s.Count], s) {
				return false
			}
		case rhythm.Exact():
			line.AddEven(rhythm, s.Count)
			rhythm = rhythm.Behind(s.Count)
		default:
			c.sealed, line = append(c.sealed, r.runs[at-from].Times), &c.behind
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
	for i := range c.sealed {
		times = c.sealed[i].AppendTo(times)
	}
	behind := len(times)
	times = c.behind.AppendTo(times)
	if len(c.sealed) > 0 {
		r.setTimes(times, before, behind)
	} else if s.scratch, r.out.Times, r.out.Rhythm = times, times, c.before.Rhythm(); !r.out.Rhythm.Exact() {
		r.out.Rhythm = column.RhythmOf(times)
	}
	s.spelled, s.spelledRhythm = times, r.out.Rhythm
	r.timeline, r.spelledLine = r.spelledLine, r.timeline
}

// setTimes gives out times, which lie in the scratch. Those at [before, behind) are sealed,
// and out has their rhythm.
func (r *ColumnReader) setTimes(times []int64, before, behind int) {
	rhythm := r.out.Rhythm.Behind(-before)
	if !rhythm.Holds(0, times[:before]) || !rhythm.Holds(behind, times[behind:]) {
		rhythm = column.RhythmOf(times)
	}
	r.times.scratch, r.out.Times, r.out.Rhythm = times, times, rhythm
}
