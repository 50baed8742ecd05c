package otlp

import (
	"cmp"
	"container/list"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/ingest/tail"
)

// stream is what is known of a series of deltas.
type stream struct {
	key    string
	sum    sample  // the newest
	pieces []piece // the latest, in order of their samples
	// forgotten is the latest time of a delta that is counted, but is not among the pieces.
	forgotten int64
	// unseen is the latest time at which a native delta may be stored that is not among the pieces.
	unseen int64

	heard  time.Time
	place  *list.Element
	share  *share
	bucket int // in byMetric
	bytes  int // that are charged
}

// piece is a delta that has got its sample, or the base before such a piece.
type piece struct {
	id      uint64
	own, at int64   // the times of the delta and of its sample; own <= at
	sum     float64 // of a series of floats
}

const (
	// A series remembers piecesMin deltas, and up to piecesMax of the last retrySpan, for which a Collector retries.
	piecesMin, piecesMax = tail.TimesMax, 1024
	retrySpan            = 5 * 60 * 1000
	// unknownID marks a piece that was read from the storage. It may be any delta of its time.
	unknownID = 0
	// baseID marks a base. The ids of deltas are odd.
	baseID = 2
	never  = math.MinInt64
)

// The times of bases, in milliseconds.
const (
	// pauseMin is the shortest pause. The deltas of a steady sender follow each other more closely.
	pauseMin = 1000
	// A range of five minutes seldom has both ends of a delta that is longer than spanMax. lastMinute then stands in.
	spanMax, lastMinute = 4 * 60 * 1000, 60 * 1000
)

// resume begins a stream with its stored samples, if it has any.
func (s *stream) resume(stored tail.Tail) {
	s.sum = sample{start: stored.Start, at: stored.Newest(), value: stored.Value}
	s.forgotten = never
	if stored.Histogram != nil {
		s.sum.histogram = stored.Histogram.Copy().Compact(0)
		s.sum.histogram.CounterResetHint = histogram.UnknownCounterReset
	}
	for i, at := range stored.Times {
		hidesOlder := i == 0 && len(stored.Times) == tail.TimesMax
		mayBeLate := i > 0 && at == stored.Times[i-1]+1 // Then the time of its delta is unknown.
		if hidesOlder || mayBeLate {
			s.forgotten = at
		}
		s.pieces = append(s.pieces, piece{id: unknownID, own: at, at: at})
	}
}

// find returns the place of the piece of which d is a retry, or may be one.
func (s *stream) find(d delta) (int, bool) {
	for i := s.index(d.at); i < len(s.pieces); i++ {
		if p := s.pieces[i]; p.own == d.at && (p.id == d.id || p.id == unknownID) {
			return i, true
		}
	}
	return 0, false
}

// index returns the place of the first piece whose sample is not before a time.
func (s *stream) index(at int64) int {
	i, _ := slices.BinarySearchFunc(s.pieces, at, func(p piece, at int64) int { return cmp.Compare(p.at, at) })
	return i
}

// baseTime returns the time for the base of a new delta, or 0 if it gets none.
func (s *stream) baseTime(d delta) int64 {
	hasStart := d.start > 0 && d.start < d.at
	since := s.sum.at
	if hasStart {
		since = max(since, d.start)
	}
	// A function that was frozen, and a Collector's span metrics, let a delta begin where the last one has ended.
	// Many events stay spread over that time: in one minute they would be a false peak.
	if since < d.at-spanMax && (!hasStart || d.events*lastMinute <= float64(d.at-since)) {
		return max(d.at-lastMinute, 0)
	}
	// Before lookBack, the storage may have samples that the stream has not read.
	if hasStart && d.start >= max(s.sum.at+pauseMin, d.at-lookBack) {
		return d.start
	}
	return 0
}

// addUp adds a new delta to the sum. It returns the base, unless baseAt is 0.
func (s *stream) addUp(d delta, baseAt int64, limit int) (base sample) {
	at := max(d.at, s.sum.at+1)
	if d.histogram != nil {
		d.histogram.Compact(0) // Spans without buckets, as storeNative may make, would mislead Add.
	}
	if baseAt != 0 {
		base = s.sum.clone()
	}
	if !s.extend(d) {
		// Queries see a start only if it lies between the sample before and this one.
		start := min(max(cmp.Or(baseAt, d.start, at), s.sum.at), at-1)
		s.sum = sample{start: start, value: d.value, histogram: d.histogram}
		base = sample{}
		if h := d.histogram; baseAt != 0 && h != nil {
			base.histogram = &histogram.FloatHistogram{Schema: h.Schema, ZeroThreshold: h.ZeroThreshold, CustomValues: h.CustomValues}
		}
	}
	if baseAt != 0 {
		base.at = baseAt
		s.keep(piece{id: baseID, own: baseAt, at: baseAt, sum: base.value}, limit)
	}
	s.sum.at = at
	s.keep(piece{id: d.id, own: d.at, at: at, sum: s.sum.value}, limit)
	return base
}

// startBefore returns the start of the sum for a sample at a time, or 0 if the sum has not begun before it.
func (s *stream) startBefore(at int64) int64 {
	if s.sum.start >= at {
		return 0
	}
	return s.sum.start
}

// extend adds d to the sum, unless the sum has to begin anew.
func (s *stream) extend(d delta) bool {
	switch {
	case s.sum.at == never, (d.histogram == nil) != (s.sum.histogram == nil):
		return false
	case math.IsNaN(s.sum.value), math.IsInf(s.sum.value, 0): // It would stay so for ever.
		return false
	case d.histogram == nil:
		s.sum.value += d.value
		return true
	}
	if otherBuckets, err := chunks.AddHistogram(s.sum.histogram, d.histogram); err != nil || otherBuckets {
		return false
	}
	s.sum.histogram.Compact(0)
	return true
}

// keep remembers a piece, and forgets the oldest ones.
func (s *stream) keep(p piece, limit int) {
	gone := 0
	for left := len(s.pieces); left >= limit || left >= piecesMin && s.pieces[gone].at < p.at-retrySpan; left-- {
		s.forgotten = max(s.forgotten, s.pieces[gone].own)
		s.unseen = max(s.unseen, s.pieces[gone].at)
		gone++
	}
	s.pieces = slices.Delete(s.pieces, 0, gone)
	if cap(s.pieces) > 4*max(len(s.pieces), piecesMin) { // A burst has ended.
		s.pieces = slices.Clone(s.pieces)
	}
	s.pieces = slices.Insert(s.pieces, s.index(p.at), p)
}
