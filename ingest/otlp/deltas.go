package otlp

import (
	"container/list"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// Deltas adds up series that are sent as differences, so that they can be stored
// as what they count since their start. It is forgotten when the process ends;
// series start again at zero then, with a later start timestamp. Its methods may
// be called together.
//
// A point at the time of the one before it is the same point sent again: it is
// answered with the sum that it is part of already, so retries do no harm. So is one
// of the points before it: while the storage takes nothing, several requests wait to
// be sent again, and come in any order.
type Deltas struct {
	options DeltaOptions
	holder  *memory.Holder

	mu        sync.Mutex
	streams   map[string]*stream
	idle      list.List // of *stream, the one that is silent for longest in front
	past      map[moment]pastHistogram
	moments   []moment // those in past, the oldest first
	pastBytes int64
	byMetric  [metricBuckets]int // streams
	key       []byte
}

// DeltaOptions tune Deltas. The zero value works.
type DeltaOptions struct {
	// SeriesMax bounds the series that are added up; default 100,000. More are
	// refused, but see reserveShare. A series of floats takes about 600 bytes.
	SeriesMax int
	// IdleMax is after which time without a point a series is forgotten; default
	// one hour.
	IdleMax time.Duration
	Now     func() time.Time // default time.Now
	// Pool is charged for the sums, and bounds them; nil bounds nothing.
	Pool *memory.Pool
}

// stream is what is known of a series.
type stream struct {
	key       string
	start, at int64 // of the sum and of its latest part, in milliseconds
	sum       float64
	sums      []sumAt // the latest, in order of time
	histogram *histogram.FloatHistogram
	heard     time.Time
	place     *list.Element
	bucket    int // in byMetric
	bytes     int // that are charged
}

// sumAt is what a series of numbers had come to at a time.
type sumAt struct {
	at  int64
	sum float64
}

// sumsMax is how many sums of a series are remembered: for minutes without storage.
const sumsMax = 16

// Histograms are large: those of all series together are remembered, up to a number and a part of the node's limit.
const pastMax, pastPercent = 1 << 14, 5

// moment is a time of a series, pastHistogram what it had come to then.
type (
	moment struct {
		series *stream
		at     int64
	}
	pastHistogram struct {
		sum   *histogram.FloatHistogram
		start int64
	}
)

// delta is when a difference came to be.
type delta struct {
	start, at int64 // milliseconds
	stale     bool  // the series ends
}

// NewDeltas returns an empty Deltas.
func NewDeltas(o DeltaOptions) *Deltas {
	if o.SeriesMax == 0 {
		o.SeriesMax = 100_000
	}
	if o.IdleMax == 0 {
		o.IdleMax = time.Hour
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Deltas{options: o, holder: o.Pool.Pinned("OTLP sums"), streams: map[string]*stream{}, past: map[moment]pastHistogram{}}
}

// add adds v to a series and returns the sum and its start, or why it does not.
// A stale marker ends the series and is returned as it is.
func (x *Deltas) add(tenant series.TenantID, key series.Labels, d delta, v float64) (float64, int64, series.Reason) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s, again, reason := x.streamLocked(tenant, key, d)
	if reason == ReasonLateDelta {
		if i := slices.IndexFunc(s.sums, func(one sumAt) bool { return one.at == d.at }); i >= 0 {
			return s.sums[i].sum, s.start, ""
		}
	}
	if reason != "" || d.stale {
		return v, d.start, reason
	}
	if !again {
		s.sum += v
		if len(s.sums) == sumsMax {
			s.sums = slices.Delete(s.sums, 0, 1)
		}
		s.sums = append(s.sums, sumAt{d.at, s.sum})
		x.chargeLocked(s)
	}
	return s.sum, s.start, ""
}

// addHistogram is add for histograms. The sum is the caller's.
func (x *Deltas) addHistogram(tenant series.TenantID, key series.Labels, d delta, h *histogram.Histogram) (*histogram.FloatHistogram, int64, series.Reason) {
	x.mu.Lock()
	defer x.mu.Unlock()
	s, again, reason := x.streamLocked(tenant, key, d)
	if reason == ReasonLateDelta {
		if p, ok := x.past[moment{s, d.at}]; ok {
			return p.sum, p.start, ""
		}
	}
	if reason != "" || d.stale {
		return nil, d.start, reason
	}
	switch { // spans without buckets, as storeNative may make, would mislead Add
	case again:
	case s.histogram == nil:
		s.histogram = h.ToFloat(nil).Compact(0)
	default:
		piece := h.ToFloat(nil).Compact(0)
		if merged, err := chunks.AddHistogram(s.histogram, piece); err != nil || merged { // other buckets
			s.histogram, s.start = piece, d.start
		} else {
			s.histogram.Compact(0)
		}
	}
	if s.histogram == nil { // a number was sent for the same time
		return nil, 0, ReasonLateDelta
	}
	sum := s.histogram.Copy()
	if !again {
		x.chargeLocked(s)
		x.rememberLocked(moment{s, d.at}, pastHistogram{sum, s.start})
	}
	return sum, s.start, ""
}

// rememberLocked keeps what a series had come to, in place of what was kept first.
func (x *Deltas) rememberLocked(m moment, p pastHistogram) {
	x.past[m] = p
	x.moments = append(x.moments, m)
	before := x.pastBytes
	x.pastBytes += int64(momentBytes + p.sum.Size())
	for len(x.moments) > pastMax || x.pastBytes > x.options.Pool.Part(pastPercent) {
		x.pastBytes -= int64(momentBytes + x.past[x.moments[0]].sum.Size())
		delete(x.past, x.moments[0])
		x.moments = x.moments[1:]
	}
	x.holder.Add(x.pastBytes - before)
}

// streamLocked finds or begins the series of a delta and moves it to the delta's
// time. again means that the delta is the one that came last. One that is late
// leaves the series as it is.
func (x *Deltas) streamLocked(tenant series.TenantID, key series.Labels, d delta) (s *stream, again bool, reason series.Reason) {
	now := x.options.Now()
	x.forgetLocked(now)
	x.key = append(binary.BigEndian.AppendUint32(x.key[:0], uint32(tenant)), key...)
	s, known := x.streams[string(x.key)]
	switch {
	case d.stale:
		if known {
			x.dropLocked(s)
		}
		return nil, false, ""
	case known && (d.at < s.at || d.start != 0 && d.start < s.start):
		return s, false, ReasonLateDelta
	case known:
		again = d.at == s.at
		x.idle.MoveToBack(s.place)
	case x.fullLocked(bucketOf(tenant, key)):
		return nil, false, ReasonTooManyDeltas
	default:
		s = &stream{key: string(x.key), start: d.start, bucket: bucketOf(tenant, key)}
		x.byMetric[s.bucket]++
		if s.start == 0 {
			s.start = d.at
		}
		s.place = x.idle.PushBack(s)
		x.streams[s.key] = s
	}
	s.at, s.heard = d.at, now
	return s, again, ""
}

// forgetLocked drops the series that have been silent for too long.
func (x *Deltas) forgetLocked(now time.Time) {
	for e := x.idle.Front(); e != nil; e = x.idle.Front() {
		s := e.Value.(*stream)
		if now.Sub(s.heard) <= x.options.IdleMax {
			return
		}
		x.dropLocked(s)
	}
}

func (x *Deltas) dropLocked(s *stream) {
	x.idle.Remove(s.place)
	delete(x.streams, s.key)
	x.byMetric[s.bucket]--
	x.holder.Add(-int64(s.bytes))
	*s = stream{} // A moment may still refer to it.
}

// deltaProblem puts a refusal into words.
func deltaProblem(reason series.Reason, d delta) string {
	if reason == ReasonTooManyDeltas {
		return "too many series of delta temporality are being added up"
	}
	return fmt.Sprintf("a delta from %d to %d ms is older than what was added up", d.start, d.at)
}
