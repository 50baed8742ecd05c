package otlp

import (
	"container/list"
	"encoding/binary"
	"math"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/ingest/tail"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// Deltas turns points that are differences into samples. Its methods may be called together.
//
//  1. A delta belongs to the series that relabelling makes of it, so several senders may share a series.
//  2. A series remembers its latest deltas. One that is sent again gets the same sample, so retries do no harm.
//  3. Any other delta gets a millisecond of its own, since the storage keeps one value for each.
//  4. A sum grows only at its end, so a late delta is stored just after the newest sample.
//  5. A sum that is not in memory continues from the storage.
//  6. A range needs two samples. So a delta that follows a pause also gets its base: the sum before it, at its start.
type Deltas struct {
	options DeltaOptions
	holder  *memory.Holder

	mu        sync.Mutex
	term      uint64 // in which the streams were made
	streams   map[string]*stream
	idle      list.List // of *stream, the one that is silent for longest in front
	past      map[moment]sample
	moments   []moment // those in past, the oldest first
	pastBytes int64
	byMetric  [metricBuckets]int // streams
	byTenant  map[series.TenantID]*share
	key       []byte
}

// DeltaOptions tune Deltas. The zero value works.
type DeltaOptions struct {
	// Native stores each delta with its own value, and refuses none for lack of memory. Steps 4 to 6 do not apply.
	Native bool
	// Bases turns step 6 on. Prometheus stores none.
	Bases bool
	// SeriesMax bounds the series of one tenant; default 100,000. More are
	// refused, but see reserveShare. A series of floats takes about 900 bytes.
	SeriesMax int
	// IdleMax is after which time without a point a series is forgotten; default
	// one hour.
	IdleMax time.Duration
	// AheadMax is how far ahead of Now the storage accepts a sample; 0 sets no bound.
	AheadMax time.Duration
	Now      func() time.Time // default time.Now
	// CheckClock fails for a batch that lies beyond AheadMax only because the clock is wrong. It may be nil.
	CheckClock func(now time.Time, b *series.Batch) error
	// Pool is charged for the sums, and bounds them; nil bounds nothing.
	Pool *memory.Pool

	// Relabel replaces the labels of each row of a batch by those that are stored, or by nil. It may be nil.
	Relabel func(b *series.Batch, rows []series.Labels)
	// Read finds the stored sums or deltas. Without it sums begin at zero.
	Read tail.Reader
	// Term changes when another node may have added to the sums. It may be nil.
	Term func() uint64
}

// sample is a float or a histogram with its times, in milliseconds.
type sample struct {
	start, at int64
	value     float64
	histogram *histogram.FloatHistogram
}

// delta is a difference. Deltas may keep and change its histogram.
type delta struct {
	sample
	id     uint64  // the same only for a retry
	stale  bool    // the series ends
	events float64 // what its data point counts
}

// sums are the samples of a delta.
type sums struct {
	sample
	base sample // Its time is 0 if there is none.
}

// Histograms are large: those of all series together are remembered, up to a number and a part of the node's limit.
const pastMax, pastPercent = 1 << 14, 5

// moment is a time of a series.
type moment struct {
	series *stream
	at     int64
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
	if o.Term == nil {
		o.Term = func() uint64 { return 0 }
	}
	return &Deltas{
		options: o, holder: o.Pool.Pinned("OTLP sums"),
		streams: map[string]*stream{}, past: map[moment]sample{}, byTenant: map[series.TenantID]*share{},
	}
}

// lacks reports whether a series is not in memory, although there is room for it.
func (x *Deltas) lacks(tenant series.TenantID, key series.Labels) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.findLocked(tenant, key) == nil && !x.fullLocked(tenant, key)
}

// add returns the sums for a delta, or why there are none. A new series continues from stored.
// A stale marker ends the series and is returned as it is. Nobody may change their histograms.
func (x *Deltas) add(tenant series.TenantID, key series.Labels, d delta, stored tail.Tail) (sums, series.Reason) {
	if d.at > x.timeMax() { // All later deltas of the series would follow it, and be refused with it.
		return sums{}, series.ReasonTooFarAhead
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.findLocked(tenant, key)
	switch {
	case d.stale:
		if s != nil && d.at > s.sum.at {
			x.dropLocked(s)
		}
		return sums{sample: d.sample}, ""
	case s != nil:
	case !x.fullLocked(tenant, key):
		s = x.beginLocked(tenant, key)
		s.resume(stored)
	default:
		return sums{}, ReasonTooManyDeltas
	}
	defer x.chargeLocked(s)
	return x.addUpLocked(s, d)
}

// timeMax returns the latest time that the storage accepts.
func (x *Deltas) timeMax() int64 {
	if x.options.AheadMax == 0 {
		return math.MaxInt64
	}
	return x.options.Now().Add(x.options.AheadMax).UnixMilli()
}

func (x *Deltas) addUpLocked(s *stream, d delta) (sums, series.Reason) {
	i, again := s.find(d)
	switch {
	case again && s.pieces[i].id == unknownID, !again && d.at <= s.forgotten:
		return sums{}, ReasonLateDelta
	case again:
		return x.repeatLocked(s, i, d)
	}
	var baseAt int64
	if x.options.Bases {
		baseAt = s.baseTime(d)
	}
	base := s.addUp(d, baseAt, x.piecesMaxLocked(s))
	got := sums{s.sum.clone(), base}
	for _, sum := range [...]sample{got.base, got.sample} {
		if sum.histogram != nil {
			x.rememberLocked(moment{s, sum.at}, sum)
		}
	}
	return got, ""
}

// repeatLocked returns the sums that the delta of piece i has got before.
func (x *Deltas) repeatLocked(s *stream, i int, d delta) (got sums, _ series.Reason) {
	recall := func(p piece) sample {
		if d.histogram != nil {
			return x.past[moment{s, p.at}]
		}
		return sample{start: s.startBefore(p.at), at: p.at, value: p.sum}
	}
	got.sample = recall(s.pieces[i])
	if i > 0 && s.pieces[i-1].id == baseID {
		got.base = recall(s.pieces[i-1])
	}
	if forgotten := d.histogram != nil && got.histogram == nil; forgotten {
		if s.sum.histogram == nil { // The series has become one of floats.
			return sums{}, ReasonLateDelta
		}
		got.sample = s.sum.clone() // It includes the delta.
	}
	return got, ""
}

// clone returns s with a histogram of its own.
func (s sample) clone() sample {
	if s.histogram != nil {
		s.histogram = s.histogram.Copy()
	}
	return s
}

// rememberLocked keeps what a series had come to, in place of what was kept first.
func (x *Deltas) rememberLocked(m moment, sum sample) {
	x.past[m] = sum
	x.moments = append(x.moments, m)
	before := x.pastBytes
	x.pastBytes += int64(momentBytes + sum.histogram.Size())
	for len(x.moments) > pastMax || x.pastBytes > x.options.Pool.Part(pastPercent) {
		x.pastBytes -= int64(momentBytes + x.past[x.moments[0]].histogram.Size())
		delete(x.past, x.moments[0])
		x.moments = x.moments[1:]
	}
	x.holder.Add(x.pastBytes - before)
}

// findLocked returns a series, or nil, and keeps it from being forgotten. It sets x.key.
func (x *Deltas) findLocked(tenant series.TenantID, key series.Labels) *stream {
	now := x.options.Now()
	x.forgetLocked(now)
	x.key = append(binary.BigEndian.AppendUint32(x.key[:0], uint32(tenant)), key...)
	s := x.streams[string(x.key)]
	if s != nil {
		s.heard = now
		x.idle.MoveToBack(s.place)
	}
	return s
}

// beginLocked adds the series that findLocked has just missed.
func (x *Deltas) beginLocked(tenant series.TenantID, key series.Labels) *stream {
	s := &stream{key: string(x.key), heard: x.options.Now(), bucket: bucketOf(tenant, key), share: x.shareLocked(tenant)}
	x.byMetric[s.bucket]++
	s.share.streams++
	s.place = x.idle.PushBack(s)
	x.streams[s.key] = s
	return s
}

// forgetLocked drops the series that have been silent for too long, and all series in a new term.
func (x *Deltas) forgetLocked(now time.Time) {
	term := x.options.Term()
	for e := x.idle.Front(); e != nil; e = x.idle.Front() {
		s := e.Value.(*stream)
		if term == x.term && now.Sub(s.heard) <= x.options.IdleMax {
			break
		}
		x.dropLocked(s)
	}
	x.term = term
}

func (x *Deltas) dropLocked(s *stream) {
	x.idle.Remove(s.place)
	delete(x.streams, s.key)
	x.byMetric[s.bucket]--
	s.share.streams--
	s.share.bytes -= int64(s.bytes)
	x.holder.Add(-int64(s.bytes))
	*s = stream{} // A moment may still refer to it.
}
