package head

import (
	"cmp"
	"math"
	"slices"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
)

// never is a span without times.
var never = Span{math.MaxInt64, math.MinInt64}

// With returns the least span that has the times of both.
func (s Span) With(other Span) Span { return Span{min(s.Min, other.Min), max(s.Max, other.Max)} }

// Overlaps reports whether the spans share a time.
func (s Span) Overlaps(other Span) bool { return max(s.Min, other.Min) <= min(s.Max, other.Max) }

// Meeting says that samples of a batch may have the times of other samples of their series.
type Meeting struct {
	Ref index.Ref
	Span
}

// Meetings collects the meetings of one batch. It knows only ranges of time, so it decodes nothing,
// and a sample that is its series' newest costs it nothing. AppendVersions tells what has really met.
type Meetings struct {
	// Times covers all that was appended of the batch.
	Times Span
	List  []Meeting
}

// Reset prepares m for another batch.
func (m *Meetings) Reset() {
	m.Times = never
	m.List = m.List[:0]
}

// add lists a meeting. M may be nil.
func (m *Meetings) add(ref index.Ref, times Span) {
	if m == nil {
		return
	}
	if n := len(m.List); n > 0 && m.List[n-1].Ref == ref {
		m.List[n-1].Span = m.List[n-1].With(times)
		return
	}
	m.List = append(m.List, Meeting{ref, times})
}

// look lists a meeting if a series has samples within times that check asks for. The caller holds the lock
// of the series' stripe. M may be nil.
func (m *Meetings) look(s *stripe, ref index.Ref, times Span, check series.Check) {
	if m == nil {
		return
	}
	position := uint32(ref % index.PageRefs)
	c := &s.open[position]
	if check == series.CheckStored {
		if c.overlaps(times.Min, times.Max) || s.extraTimes(position).Overlaps(times) {
			m.add(ref, times)
		}
		return
	}
	newest := int64(math.MinInt64)
	if c.count > 0 {
		newest = c.state.Time
	}
	if newest > times.Max { // Late samples are spared the search for the extra ones.
		return
	}
	newest = max(newest, s.extraTimes(position).Max)
	if at := (Span{newest, newest}); at.Overlaps(times) {
		m.add(ref, at)
	}
}

// lookAtExtra is look for a float that can meet only an extra sample.
func (m *Meetings) lookAtExtra(s *stripe, ref index.Ref, t int64) {
	if at := (Span{t, t}); m != nil && s.extraTimes(uint32(ref%index.PageRefs)).Overlaps(at) {
		m.add(ref, at)
	}
}

// extraTimes covers the extra samples of the series at a position.
func (s *stripe) extraTimes(position uint32) Span {
	if x := s.extra[position]; x != nil {
		return x.times
	}
	return never
}

// AddMeetings lists the meetings with a batch that another epoch has taken.
func (e *Epoch) AddMeetings(batch *series.Batch, refs []index.Ref, m *Meetings) {
	var own Span
	own.Min, own.Max = e.Range()
	if !own.Overlaps(m.Times) {
		return
	}
	var s *stripe
	held := -1
	for r, ref := range refs {
		times := timesOf(batch, &batch.Rows[r])
		if !own.Overlaps(times) {
			continue
		}
		if number := int(ref / index.PageRefs); number != held {
			if s != nil {
				s.mu.Unlock()
			}
			held = number
			s = e.stripeAt(number, false)
			if s != nil {
				s.mu.Lock()
			}
		}
		if s != nil {
			m.look(s, ref, times, batch.Check)
		}
	}
	if s != nil {
		s.mu.Unlock()
	}
}

// timesOf covers the samples and histograms of a row.
func timesOf(batch *series.Batch, row *series.Row) Span {
	times := never
	for _, t := range batch.Timestamps[row.Samples.Start:row.Samples.End] {
		times = times.With(Span{t, t})
	}
	for i := row.Histograms.Start; i < row.Histograms.End; i++ {
		t := batch.Histograms[i].Timestamp
		times = times.With(Span{t, t})
	}
	return times
}

// AppendVersions appends to dst the samples of ref within times, in no order and with all versions of each.
// Floats may lack their start timestamps.
func (e *Epoch) AppendVersions(dst []chunks.Sample, ref index.Ref, times Span) ([]chunks.Sample, error) {
	s := e.stripeAt(int(ref/index.PageRefs), false)
	if s == nil {
		return dst, nil
	}
	position := uint32(ref % index.PageRefs)
	s.mu.Lock()
	defer s.mu.Unlock()
	if x := s.extra[position]; x != nil && x.times.Overlaps(times) {
		dst = x.appendWithin(dst, times)
	}
	c := &s.open[position]
	switch {
	case !c.overlaps(times.Min, times.Max):
		return dst, nil
	case times.Min == c.state.Time:
		return append(dst, chunks.Sample{Time: c.state.Time, Bits: c.state.Bits}), nil
	}
	chunk, _, err := c.copy(&e.pages, times, nil)
	if err != nil {
		return dst, err
	}
	stamps, values, err := chunk.AppendFloats(nil, nil)
	if err != nil {
		return dst, err
	}
	for i, t := range stamps {
		if times.Overlaps(Span{t, t}) {
			dst = append(dst, chunks.FloatSample(t, values[i]))
		}
	}
	return dst, nil
}

// appendWithin appends the samples within times. It does not join them: an import that is out of order would
// have its whole series sorted for each request.
func (x *extra) appendWithin(dst []chunks.Sample, times Span) []chunks.Sample {
	sorted := x.samples[:x.sorted]
	from, _ := slices.BinarySearchFunc(sorted, times.Min, func(s chunks.Sample, t int64) int { return cmp.Compare(s.Time, t) })
	for i := from; i < len(sorted) && sorted[i].Time <= times.Max; i++ {
		dst = append(dst, sorted[i])
	}
	for i := x.sorted; i < len(x.samples); i++ {
		if t := x.samples[i].Time; times.Overlaps(Span{t, t}) {
			dst = append(dst, x.samples[i])
		}
	}
	return dst
}
