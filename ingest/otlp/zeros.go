package otlp

import (
	"bytes"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"

	"github.com/varve-db/varve/ingest/tail"
	"github.com/varve-db/varve/series"
)

// rate and increase miss the first value of a series. So a cumulative series that provably begins gets a zero before it.
// A wrong zero shows the total of weeks as one peak, so in doubt there is none (ADR 0182).
//
//  1. Only an SDK's counters and histograms qualify. A Collector gives its own start to a counter that it finds running.
//  2. A resource's exports remembers which points it has sent, each with its start. Any other point is new.
//  3. A new point was zero at its start, and at the resource's previous export. The zero takes the later time.
//     Many SDKs give each series the start of the process, so the start alone would hide the first error of an old process.
//  4. Without a previous export, the start must be recent. An older process may only be new to this server.
//  5. The storage must have no sample of the series since its start.
//  6. Stored adds the request to the exports. So the retry of a failed request gets its zeros again.

// All times are milliseconds.
const (
	// youngMax is the age up to which a process without a previous export gets zeros.
	youngMax = 5 * 60 * 1000
	// lookBack is how long a previous export counts, and how far before it the storage is searched.
	lookBack = 60 * 60 * 1000
	// exportSpread is by how much the times within one export may differ. A Collector may split an export into several requests.
	exportSpread = 1000
)

// fewEvents is the greatest first value that is believed even if it may be an old total. It makes no peak.
const fewEvents = 100

const (
	// zerosWait bounds how long samples wait for the read that their zeros need.
	zerosWait       = 5 * time.Second
	exportsBytesMax = 32 << 20
	// sentMax bounds the points that a resource remembers, and sentBytes is about what each takes.
	sentMax, sentBytes = 1 << 17, 24
)

// Zeros is what a Decoder needs to add zeros.
type Zeros struct {
	// Read finds the stored samples.
	Read tail.Reader
	// Relabel returns the labels under which a series is stored, and whether it is.
	Relabel func(series.Labels) (series.Labels, bool)
	// Since is when the Options came into force, in milliseconds. An older series may be stored under other labels.
	Since int64
	// StartsCount says that queries count from start timestamps. A zero at a start would only make them extrapolate.
	StartsCount bool
}

// exports is what a resource has sent in the requests that are stored. Its lock is a leaf.
type exports struct {
	options *Options // Others may give its points other labels.

	mu           sync.Mutex
	newer, older int64               // the times of two exports, at least exportSpread apart; 0 is none
	sent         map[uint64]struct{} // hashes of points and scopes
}

// beginnings is a decoder's search for series that begin.
type beginnings struct {
	resources []exported
	points    []newPoint
	unsent    []uint64 // hashes that the exports of the resources lack

	// For the resource, the scope and the metric at hand:
	current           *exported // nil if the resource gets no zeros
	ofScope, ofMetric bool      // Its points qualify.
	// before has the lengths of three lists before the metric.
	before struct{ points, unsent, accepted int }
}

// exported is a resource in the request at hand.
type exported struct {
	key          uint64
	exports      *exports // nil if it is unknown
	base         []baseLabel
	newer, older int64 // of exports, before any point was looked up
	until        int64
	unsent       series.Span
	// familiar says that one of its scopes came before. Otherwise another pipeline may send it, as for span metrics.
	familiar bool
}

// newPoint is a point that its resource has not sent before.
type newPoint struct {
	resource     int
	rows         series.Span
	start, at    int64
	events       float64 // its value or its count
	mayBeRenamed bool

	// These are set if the point may get a zero:
	zero   int64
	value  float64          // of the row that is looked up
	stored [2]series.Labels // of that row, and those that it had before resources were separated; the second may be nil
}

const (
	exportedBytes = int(unsafe.Sizeof(exported{}))
	newPointBytes = int(unsafe.Sizeof(newPoint{}))
)

func (z *beginnings) reset() {
	clear(z.resources)
	clear(z.points)
	*z = beginnings{resources: z.resources[:0], points: z.points[:0], unsent: z.unsent[:0]}
}

func (z *beginnings) memoryBytes() int {
	return exportedBytes*cap(z.resources) + newPointBytes*cap(z.points) + 8*cap(z.unsent)
}

// beginExport looks up the exports of the resource at hand.
func (d *Decoder) beginExport() error {
	z, r := &d.beginnings, &d.resource
	z.current = nil
	if d.options.Zeros == nil || !r.fromSDK {
		return nil
	}
	e := exported{key: r.id + r.forced.hash + d.watch.seed, base: r.base, unsent: series.Span{Start: len(z.unsent)}}
	if known := d.options.Resources.exports.Get(e.key); known != nil && known.options == d.names.followed {
		known.mu.Lock()
		e.exports, e.newer, e.older = known, known.newer, known.older
		known.mu.Unlock()
	}
	z.resources = append(z.resources, e)
	z.current = &z.resources[len(z.resources)-1]
	return d.charge(exportedBytes)
}

func (d *Decoder) endExport() {
	if e := d.beginnings.current; e != nil {
		e.until = d.resource.until / nanosecondsPerMillisecond
		e.unsent.End = len(d.beginnings.unsent)
	}
}

// qualifyScope takes the message of the scope at hand. Readers of JMX and a Collector's receivers report the totals of other programs.
func (d *Decoder) qualifyScope(message []byte) {
	z := &d.beginnings
	z.ofScope = z.current != nil && !bytes.Contains(message, []byte("jmx")) && !bytes.Contains(message, []byte("/receiver/"))
	if z.ofScope && z.sentBefore(d.scope.id) {
		z.current.familiar = true
	}
}

// qualifyMetric takes the metric at hand. The metrics system.* are totals of the host, which is older than the process.
func (d *Decoder) qualifyMetric(k kind, called []byte) {
	z := &d.beginnings
	counts := k == kindCounter || k == kindHistogram || k == kindExponential
	z.ofMetric = z.ofScope && counts && !d.deltas.metric && !bytes.HasPrefix(called, []byte("system."))
	if z.ofMetric {
		z.before.points, z.before.unsent, z.before.accepted = len(z.points), len(z.unsent), len(d.accepted)
	}
}

// doubtRenamedMetric ends the metric at hand. When a Collector begins to rename a metric, to add an attribute or
// to let it pass, all its points are new, and have the totals of the process.
func (d *Decoder) doubtRenamedMetric() {
	z := &d.beginnings
	if !z.ofMetric || len(z.unsent)-z.before.unsent < len(d.accepted)-z.before.accepted {
		return
	}
	points := z.points[z.before.points:]
	if slices.ContainsFunc(points, func(p newPoint) bool { return p.events > fewEvents }) {
		for i := range points {
			points[i].mayBeRenamed = true
		}
	}
}

// sentBefore reports whether the resource at hand has sent a hash. If not, Stored will add it.
func (z *beginnings) sentBefore(hash uint64) (sent bool) {
	if known := z.current.exports; known != nil {
		known.mu.Lock()
		_, sent = known.sent[hash]
		known.mu.Unlock()
	}
	if !sent {
		z.unsent = append(z.unsent, hash)
	}
	return sent
}

// counterMark is what the series cache knows of an SDK's counter. Readers of the cache set its fields atomically.
type counterMark struct {
	start          uint32 // the low bits of a start that needs no zero
	second, events uint32 // the time of the last point, and the bits of its events as a float32
}

// continues reports whether a point is known to need no zero. If so, it becomes the last point. The times are nanoseconds.
func (m *counterMark) continues(start, at int64, events float64) bool {
	if atomic.LoadUint32(&m.start) != uint32(start) {
		return false
	}
	atomic.StoreUint32(&m.second, uint32(at/int64(time.Second)))
	atomic.StoreUint32(&m.events, math.Float32bits(float32(events)))
	return true
}

// showsReset reports whether a point falls below the last one so soon that queries see a reset. A zero would add nothing,
// and would cost each restart a read and a second commit.
func (m *counterMark) showsReset(at int64, events float64) bool {
	const secondsMax = 60
	pause := uint32(at/int64(time.Second)) - atomic.LoadUint32(&m.second)
	return pause <= secondsMax && float32(events) < math.Float32frombits(atomic.LoadUint32(&m.events))
}

// noteBeginning lists the point at hand if it is new. Its rows begin at first.
func (d *Decoder) noteBeginning(first int) error {
	z, p, known := &d.beginnings, &d.point, d.known.point
	if first == len(d.dst.Rows) || p.noValue() || known != nil && known.counter.continues(p.start, p.nanoseconds, p.events()) {
		return nil
	}
	var hash uint64
	if known != nil {
		hash = known.labelsHash
	} else {
		hash = d.hashLabels(first)
	}
	start, at := p.start/nanosecondsPerMillisecond, p.time()
	isOldStranger := z.current.exports == nil && start < at-youngMax
	isReset := known != nil && known.counter.showsReset(p.nanoseconds, p.events())
	if z.sentBefore(hash+uint64(start)) || isOldStranger || isReset {
		if known != nil {
			atomic.StoreUint32(&known.counter.start, uint32(p.start))
			known.counter.continues(p.start, p.nanoseconds, p.events())
		}
		return nil
	}
	if start <= 0 || start >= at || p.events() == 0 {
		return nil
	}
	rows := series.Span{Start: first, End: len(d.dst.Rows)}
	z.points = append(z.points, newPoint{resource: len(z.resources) - 1, rows: rows, start: start, at: at, events: p.events()})
	return d.charge(newPointBytes)
}

// zeroTime returns the last time at which a new point was surely zero, or 0.
func (e *exported) zeroTime(p *newPoint) int64 {
	previous := e.newer
	if previous > p.at-exportSpread {
		previous = e.older
	}
	hasPrevious := e.familiar && previous <= p.at-exportSpread && previous >= max(p.at-lookBack, 1)
	switch {
	case hasPrevious && !p.mayBeRenamed:
		return max(p.start, previous)
	case p.start >= p.at-youngMax:
		return p.start
	}
	return 0
}

// addZeros adds the zeros of the request's new points.
func (d *Decoder) addZeros(ctx context.Context) error {
	z, b := &d.beginnings, d.dst
	var wanted []series.Labels
	from := int64(math.MaxInt64)
	for i := range z.points {
		p := &z.points[i]
		p.zero = z.resources[p.resource].zeroTime(p)
		if p.zero == 0 || p.zero == p.start && d.options.Zeros.StartsCount {
			continue
		}
		b.Spell() // What follows may wait, and a batch with numbers holds up the next flush.
		d.findStoredLabels(p)
		for _, ls := range p.stored {
			if ls != nil {
				wanted = append(wanted, ls)
			}
		}
		from = min(from, p.searchFrom()-youngMax)
		if err := d.charge(2 * (tailBytes + len(p.stored[0]))); err != nil {
			return err
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, zerosWait)
	defer cancel()
	tails, err := d.options.Zeros.Read.Tails(ctx, d.Tenant, wanted, from, math.MaxInt64)
	if err != nil { // The samples matter more than their zeros.
		d.changed.unreadZeros = err
		return nil
	}
	for i := range z.points {
		p := &z.points[i]
		if p.stored[0] == nil || p.mayContinue(tails[string(p.stored[0])]) || p.mayContinue(tails[string(p.stored[1])]) {
			continue
		}
		if err := d.addZerosOf(p); err != nil {
			return err
		}
	}
	return nil
}

// findStoredLabels chooses the first row of a point that relabeling keeps. It stands for all rows.
func (d *Decoder) findStoredLabels(p *newPoint) {
	b, o := d.dst, d.options.Zeros
	for row := p.rows.Start; row < p.rows.End; row++ {
		stored, kept := o.Relabel(b.Labels(row))
		if !kept {
			continue
		}
		p.stored[0] = stored
		if r := b.Rows[row]; r.Histograms.Len() > 0 {
			p.value = float64(b.Histograms[r.Histograms.Start].Int.Count)
		} else {
			p.value = b.Values[r.Samples.Start]
		}
		// When separation is turned on, a running process gets new series, although the old ones have counted its values.
		if d.options.SeparateResources && p.start < o.Since {
			p.stored[1], _ = o.Relabel(withoutPromoted(b.Labels(row), d.beginnings.resources[p.resource].base))
		}
		return
	}
}

// withoutPromoted returns ls without the labels that are promoted attributes in base.
func withoutPromoted(ls series.Labels, base []baseLabel) series.Labels {
	plain := make([]byte, 0, len(ls))
	for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
		promoted := func(l baseLabel) bool { return l.fills && bytes.Equal(l.name, name) && bytes.Equal(l.value, value) }
		if !slices.ContainsFunc(base, promoted) {
			plain = appendText(appendText(plain, name), value)
		}
	}
	return plain
}

// searchFrom returns the time from which a stored sample may be one of the point's own counter.
func (p *newPoint) searchFrom() int64 { return max(p.start, p.zero-lookBack) }

// mayContinue reports whether a point may continue the stored samples of a series.
func (p *newPoint) mayContinue(stored tail.Tail) bool {
	newest, value := stored.Newest(), stored.Value
	if stored.Histogram != nil {
		value = stored.Histogram.Count
	}
	// A process that begins with all that its long-lived predecessor had counted probably reads an outside total.
	succeeds := p.zero == p.start && newest >= p.start-youngMax && newest-stored.Start > youngMax
	takesOver := succeeds && p.events > fewEvents && p.value >= value
	return newest >= p.searchFrom() || takesOver
}

func (d *Decoder) addZerosOf(p *newPoint) error {
	b := d.dst
	for row := p.rows.Start; row < p.rows.End; row++ {
		size := rowBytes + len(b.Labels(row)) + sampleBytes
		d.added.AddEncodedRow(b.Labels(row))
		if span := b.Rows[row].Histograms; span.Len() > 0 {
			h := b.Histograms[span.Start].Int
			empty := &histogram.Histogram{Schema: h.Schema, ZeroThreshold: h.ZeroThreshold, CustomValues: h.CustomValues}
			d.added.AddHistogram(series.Histogram{Timestamp: p.zero, Int: empty})
			size += histogramBytes
		} else {
			d.added.AddSample(p.zero, 0, 0)
		}
		if err := d.charge(size); err != nil {
			return err
		}
	}
	return nil
}

// Stored tells that the request that was decoded last is stored. It makes it the previous export of its resources.
func (d *Decoder) Stored() {
	z, cache := &d.beginnings, d.options.Resources.exports
	for i := range z.resources {
		e := &z.resources[i]
		known, unsent := e.exports, z.unsent[e.unsent.Start:e.unsent.End]
		if known == nil {
			known = cache.Get(e.key) // The request may have the resource twice.
		}
		if known == nil || known.options != d.names.followed {
			known = &exports{options: d.names.followed, sent: map[uint64]struct{}{}}
		}
		if count := known.add(e.until, unsent); len(unsent) > 0 {
			cache.Put(e.key, known, sentBytes*count)
		}
	}
}

// add takes an export, and returns how many hashes are remembered.
func (x *exports) add(at int64, unsent []uint64) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.sent)+len(unsent) > sentMax { // Without its scopes the resource is not familiar, so all its old points stay without zeros.
		x.sent = map[uint64]struct{}{}
		return 0
	}
	for _, hash := range unsent {
		x.sent[hash] = struct{}{}
	}
	if at >= x.newer+exportSpread {
		x.older, x.newer = x.newer, at
	}
	return len(x.sent)
}
