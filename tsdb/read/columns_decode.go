package read

import (
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
)

// overlapping returns how many sources from number from on overlap each other.
func (r *ColumnReader) overlapping(from int) int {
	n, end := 1, r.sources[from].MaxTime
	for from+n < len(r.sources) && r.sources[from+n].MinTime <= end {
		end = max(end, r.sources[from+n].MaxTime)
		n++
	}
	return n
}

// decode sets out to the samples of the sources. On an error it returns the number
// of the first of the sources that were being decoded.
func (r *ColumnReader) decode() (at int, err error) {
	total, from, to, columns := 0, 0, 0, true // sources [from, to) are sealed
	spare := false
	for i := range r.sources {
		s := &r.sources[i]
		total += s.Count
		columns = columns && (i == 0 || r.sources[i-1].MaxTime < s.MinTime)
		if s.sealed < 0 {
			columns = columns && s.IsPlainFloats()
			spare = spare || r.outside(s)
			continue
		}
		if from == to {
			from, to = i, i
		}
		columns = columns && to == i
		to = i + 1
	}
	if columns && spare { // A flush cuts floats with start timestamps into many chunks.
		r.sources = slices.DeleteFunc(r.sources, func(s source) bool { return r.outside(&s) })
		return r.decode()
	}
	if cap(r.values) < total {
		r.values = make([]float64, total+total/4)
	}
	r.values = r.values[:cap(r.values)]
	if !columns {
		return r.decodeMixed(total)
	}
	return r.decodeColumns(total, from, to)
}

// outside reports whether a source has no sample in the range.
func (r *ColumnReader) outside(s *source) bool { return s.MaxTime < r.mint || s.MinTime > r.set.maxt }

// decodeColumns is decode for sources that do not overlap, of which those from number
// from up to to are sealed. The others are chunks of floats, as a series has them that
// goes on.
func (r *ColumnReader) decodeColumns(total, from, to int) (at int, err error) {
	out := &r.out
	*out = chunks.Columns{Histograms: out.Histograms[:0]}
	if total == 0 {
		return 0, nil
	}
	r.runs = r.runs[:0]
	for i := from; i < to; i++ {
		r.runs = append(r.runs, &r.entries[r.sources[i].sealed])
	}
	if at, err = r.joinTimes(total, from, to); err != nil {
		return at, err
	}
	inScratch, part := r.times.inScratch(out.Times), column.Part{To: total}
	if r.sources[0].MinTime < r.mint || r.sources[len(r.sources)-1].MaxTime > r.set.maxt {
		if part.From, part.To = out.Within(r.mint, r.set.maxt); part.From == part.To {
			out.Times = nil
			return 0, nil
		}
		out.Times = out.Times[part.From:part.To:part.To]
		out.Rhythm = out.Rhythm.Behind(part.From)
	}
	if inScratch {
		r.times.keep(out)
	} else {
		r.times.settle(out)
	}
	if r.pick != nil {
		if part.Sieve = r.pick(out); part.Sieve.Every > 0 {
			part.Sieve = part.Sieve.Behind(-part.From)
		}
	}
	r.plain = r.plain[:0]
	if at, err = r.decodeValues(part); err != nil {
		return at, err
	}
	if r.omitsMarker {
		part.To--
		out.Times, out.Alike = slices.Clip(out.Times[:part.To-part.From]), 0
	}
	out.Values = r.values[part.From:part.To:part.To]
	return r.decodeStarts(total, part)
}

// decodeValues decodes a part of the sealed values, each to its place. Those of chunks are
// there already.
func (r *ColumnReader) decodeValues(part column.Part) (at int, err error) {
	n, first, sieved := 0, true, false
	r.omitsMarker = false
	for i := range r.sources {
		s, before := &r.sources[i], n
		n += s.Count
		if n <= part.From || before >= part.To {
			continue
		}
		wanted := part.Behind(before, s.Count)
		var facts column.Facts
		if s.sealed < 0 {
			values := r.values[before+wanted.From : before+wanted.To]
			facts = column.FactsOf(values)
			if part.Sieve.Sums && facts.Whole {
				if len(r.plain) == 0 {
					r.plain = append(r.plain, r.values[:part.To]...)
				}
				facts.Summed = part.Total.AddUp(values)
			}
		} else {
			c := r.cursors[s.reader]
			if err := c.PartOf(r.values[before:n:n], &r.entries[s.sealed], wanted); err != nil {
				return i, err
			}
			if facts = c.Facts(); part.Sieve.Sums {
				part.Total = c.Total()
			}
			sieved = sieved || c.Sieved()
			if needsFacts := part.Sieve.Rising || part.Sieve.Plain; needsFacts && !facts.Plain && !c.Sieved() {
				facts = surveyed(r.values[before+wanted.From : before+wanted.To])
			}
		}
		if isLast := n >= part.To; isLast && !facts.Plain && r.endsWithMarker(part) {
			// The series has ended, as each pod does. Its marker must not undo the sieving of all runs before.
			r.omitsMarker = true
			values := r.values[before+wanted.From : part.To-1]
			if len(values) == 0 {
				break
			}
			facts = surveyed(values)
		}
		if part.Sieve.Sums && !facts.Summed {
			part.Sieve = column.Sieve{}
			if !first { // those before hold sums
				return r.decodeUnsieved(part)
			}
		}
		if !first {
			facts = r.out.Known.Before(facts, r.values[before-1], r.values[before])
		}
		r.out.Known, first = facts, false
		if !part.Sieve.Suits(facts) {
			// This run falls, or begins below the one before; or it may have markers, for
			// which all values are looked through.
			if sieved {
				return r.decodeUnsieved(part)
			}
			part.Sieve = column.Sieve{}
		}
	}
	return 0, nil
}

// endsWithMarker reports whether a stale marker follows the other values of a part, and its sieve has no use for that.
// The last run must be decoded.
func (r *ColumnReader) endsWithMarker(part column.Part) bool {
	return part.Sieve.SkipsMarkers() && part.To-part.From > 1 && value.IsStaleNaN(r.values[part.To-1])
}

// surveyed returns the facts of a run that does not tell them, such as a short one with all digits.
// Without them no run of the series could be sieved.
func surveyed(values []float64) column.Facts {
	if values[len(values)-1] >= 0 {
		return column.FactsOf(values)
	}
	return column.Facts{} // A marker ends the series, or the values are negative and slow to survey.
}

// decodeUnsieved begins decodeValues anew, without a sieve.
func (r *ColumnReader) decodeUnsieved(part column.Part) (at int, err error) {
	copy(r.values, r.plain)
	part.Sieve = column.Sieve{}
	return r.decodeValues(part)
}

// decodeStarts decodes the start timestamps of a part of the sources, if there are any and its sieve wants them.
func (r *ColumnReader) decodeStarts(total int, part column.Part) (at int, err error) {
	wanted := part.Sieve.Starts == column.AllStarts || part.Sieve.Starts == column.StartsIfFalling && !r.out.Known.Rising
	if !wanted || !r.hasStarts() {
		return 0, nil
	}
	r.starts = slices.Grow(r.starts[:0], total)[:total]
	rest := r.starts
	for i := range r.sources {
		s := &r.sources[i]
		if s.sealed < 0 {
			s.FillStarts(rest[:s.Count])
		} else if err := r.cursors[s.reader].Starts(rest[:s.Count:s.Count], &r.entries[s.sealed]); err != nil {
			return i, err
		}
		rest = rest[s.Count:]
	}
	r.out.Starts = r.starts[part.From:part.To:part.To]
	return 0, nil
}

func (r *ColumnReader) hasStarts() bool {
	for i := range r.sources {
		if s := &r.sources[i]; s.HasStarts() || s.sealed >= 0 && r.entries[s.sealed].HasStarts {
			return true
		}
	}
	return false
}

// decodeMixed is decode for all other sources.
func (r *ColumnReader) decodeMixed(total int) (at int, err error) {
	out := &r.out
	*out = chunks.Columns{
		Times: r.times.buffer(total), Values: r.values[:0], Starts: r.starts[:0], Histograms: out.Histograms[:0],
	}
	for at < len(r.sources) {
		if r.sources[at].MinTime > r.set.maxt {
			break
		}
		n := r.overlapping(at)
		if s := &r.sources[at]; n > 1 || s.MaxTime >= r.mint {
			if err := r.decodeGroup(at, n); err != nil {
				return at, err
			}
		}
		at += n
	}
	if cap(out.Values) > cap(r.values) {
		r.values = out.Values[:0]
	}
	if cap(out.Starts) > cap(r.starts) {
		r.starts = out.Starts[:0]
	}
	r.times.scratch = out.Times
	r.trim()
	r.times.keepWithRhythm(out)
	return 0, nil
}

// decodeGroup appends the samples of n sources that overlap each other.
func (r *ColumnReader) decodeGroup(at, n int) error {
	if s := &r.sources[at]; n == 1 && s.Encoding == chunks.EncFloat {
		return r.appendFloats(s)
	}
	if group := r.sources[at : at+n]; n > 1 && r.onlyFloats(group) {
		return r.joinFloats(group)
	}
	r.chunks = r.chunks[:0]
	end := r.sources[at].MaxTime
	for i := at; i < at+n; i++ {
		s := &r.sources[i]
		end = max(end, s.MaxTime)
		if s.sealed >= 0 && s.Times == nil {
			if n == 1 {
				return r.appendSealed(s)
			}
			if err := r.materialize(s); err != nil {
				return err
			}
		}
		r.chunks = append(r.chunks, s.Chunk)
	}
	if end < r.mint {
		return nil
	}
	return r.gatherer.Append(&r.out, r.chunks, r.mint, r.set.maxt)
}

// onlyFloats reports whether sources, and those decoded before, have no start timestamps,
// and sources have no histograms.
func (r *ColumnReader) onlyFloats(sources []source) bool {
	for i := range sources {
		s := &sources[i]
		if s.Encoding != chunks.EncFloat && s.Encoding != chunks.EncColumns || len(s.Starts) > 0 || s.sealed >= 0 && r.entries[s.sealed].HasStarts {
			return false
		}
	}
	return len(r.out.Starts) == 0
}

// joinFloats appends sources of floats that overlap, mostly by a scrape that was sent twice.
func (r *ColumnReader) joinFloats(sources []source) (err error) {
	out := &r.out
	for i := range sources {
		s, before := &sources[i], len(out.Times)
		switch {
		case r.outside(s):
		case s.sealed >= 0:
			err = r.appendSealed(s)
		case s.Encoding == chunks.EncFloat:
			err = r.appendFloats(s)
		default:
			out.Times, out.Values = append(out.Times, s.Times...), append(out.Values, s.Values...)
		}
		if err != nil {
			return err
		}
		r.gatherer.JoinTail(out, before)
	}
	r.gatherer.Pass()
	return nil
}

// appendFloats appends a chunk of floats.
func (r *ColumnReader) appendFloats(s *source) error {
	times, values, err := chunks.DecodeFloats(r.out.Times, r.out.Values, s.Data, s.Count)
	if err != nil {
		return err
	}
	r.out.Times, r.out.Values = times, values
	r.gatherer.Pass()
	return nil
}

// appendSealed appends a run of sealed floats.
func (r *ColumnReader) appendSealed(s *source) error {
	e, out := &r.entries[s.sealed], &r.out
	c := r.cursors[s.reader]
	n := len(out.Values)
	values := slices.Grow(out.Values, e.Len())[:n+e.Len()]
	if err := c.Values(values[n:], e); err != nil {
		return err
	}
	if e.HasStarts || len(out.Starts) > 0 {
		starts := slices.Grow(out.Starts, len(values)-len(out.Starts))
		clear(starts[len(out.Starts):n])
		if err := c.Starts(starts[n:len(values)], e); err != nil {
			return err
		}
		out.Starts = starts[:len(values)]
	}
	out.Values = values
	out.Times = e.AppendTo(out.Times)
	r.gatherer.Pass()
	return nil
}

// materialize decodes a run of sealed floats into memory of its own.
func (r *ColumnReader) materialize(s *source) error {
	e := &r.entries[s.sealed]
	values := make([]float64, e.Len())
	if err := r.cursors[s.reader].Values(values, e); err != nil {
		return err
	}
	var starts []int64
	if e.HasStarts {
		starts = make([]int64, e.Len())
		if err := r.cursors[s.reader].Starts(starts, e); err != nil {
			return err
		}
	}
	s.Times, s.Values, s.Starts = e.All, values, starts
	if e.All == nil {
		s.Times = e.AppendTo(nil)
	}
	return nil
}

// trim takes off the floats that lie outside of the range.
func (r *ColumnReader) trim() {
	c := &r.out
	n := len(c.Times)
	if len(c.Starts) > 0 && len(c.Starts) < n { // those behind have none
		before := len(c.Starts)
		c.Starts = slices.Grow(c.Starts, n-before)[:n]
		clear(c.Starts[before:])
	}
	if n == 0 {
		return
	}
	from, to := c.Within(r.mint, r.set.maxt)
	if from == 0 && to == n {
		return
	}
	c.Times, c.Values = c.Times[from:to:to], c.Values[from:to:to]
	c.Rhythm = c.Rhythm.Behind(from)
	if len(c.Starts) > 0 {
		c.Starts = c.Starts[from:to:to]
	}
}
