package exec

import (
	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
)

// sieve returns what tells at which values and start timestamps the function looks.
func (s *overSelector) sieve() func(times *chunks.Columns) column.Sieve {
	values, starts := s.valueSieve(), column.NoStarts
	if s.usesStarts() {
		starts = column.AllStarts
	} else if s.addsResets { // for noteWriters
		starts = column.StartsIfFalling
	}
	return func(times *chunks.Columns) (sieve column.Sieve) {
		if values != nil {
			sieve = values(times)
		}
		sieve.Starts = starts
		return sieve
	}
}

// valueSieve returns what tells at which values the function looks; nil if that may be all.
func (s *overSelector) valueSieve() func(times *chunks.Columns) column.Sieve {
	switch {
	case s.looksAtEnds() && s.dialect != nil:
		return s.dialectEndsOf
	case s.looksAtEnds(), s.fast != nil && looksAtExtremes[s.call.Func.Name]:
		return s.endsOf
	case s.fast != nil && looksAtGaugeEnds[s.call.Func.Name]:
		return s.gaugeEndsOf
	case s.looksAtSums():
		return s.sumsOf
	case looksAtTimes[s.call.Func.Name]:
		return func(*chunks.Columns) column.Sieve { return column.Sieve{Stale: true} }
	default:
		return nil
	}
}

// looksAtTimes are the functions to which it makes no difference which values samples
// have, stale markers aside.
var looksAtTimes = map[string]bool{
	"absent_over_time": true, "count_over_time": true, "present_over_time": true,
	"ts_of_first_over_time": true, "ts_of_last_over_time": true,
}

// looksAtGaugeEnds are the functions that look only at the first and last samples of the windows, even if values fall.
var looksAtGaugeEnds = map[string]bool{"delta": true, "first_over_time": true, "last_over_time": true}

// looksAtExtremes are the functions whose result is the first or last sample of a window, if values never fall.
var looksAtExtremes = map[string]bool{"max_over_time": true, "min_over_time": true}

// looksAtEnds reports whether of a counter that never falls the function only looks at
// the first and last samples of the windows.
func (s *overSelector) looksAtEnds() bool {
	name := s.call.Func.Name
	return (name == "rate" || name == "increase") && (s.fast != nil || s.dialect != nil) && !s.usesStarts()
}

// looksAtSums reports whether sums of whole numbers are all that the function needs.
func (s *overSelector) looksAtSums() bool {
	name := s.call.Func.Name
	return (name == "sum_over_time" || name == "avg_over_time") && s.fast != nil
}

// sumsOf tells which sums the windows need.
func (s *overSelector) sumsOf(times *chunks.Columns) column.Sieve {
	c := samplesOf(times)
	return c.Sums(s.rangeFunction.start, s.rangeFunction.step, s.rangeFunction.span, s.Grid().Count())
}

// endsOf tells at which values of a counter that never falls the windows look.
func (s *overSelector) endsOf(times *chunks.Columns) column.Sieve {
	if s.rangeFunction.step < 3*times.Rhythm.Every { // Most samples are ends.
		return column.Sieve{Rising: true}
	}
	c := samplesOf(times)
	sieve := c.Ends(s.rangeFunction.start, s.rangeFunction.step, s.rangeFunction.span, s.Grid().Count())
	sieve.Rising = true
	return sieve
}

// gaugeEndsOf is endsOf for any values without stale markers.
func (s *overSelector) gaugeEndsOf(times *chunks.Columns) column.Sieve {
	sieve := s.endsOf(times)
	if sieve.Every < column.FewEvery { // The gain would not make up for decoding series with markers twice.
		return column.Sieve{}
	}
	sieve.Rising = false
	sieve.Plain = true
	return sieve
}
