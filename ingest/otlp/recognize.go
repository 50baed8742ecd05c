package otlp

import (
	"encoding/binary"
	"math"
	"sync/atomic"

	"github.com/varve-db/varve/series"
)

// A point whose series are stored needs no labels: its rows name the series by their numbers.
//
//  1. beginRecognition locks the table of a scope for reading.
//  2. recognize looks each point up there. The storage confirms the numbers, and keeps them valid for its epoch.
//  3. Any other point gets labels, and learn asks the storage for their numbers. So a series is created by its
//     first point and learned from its second, and a flood of new series leaves the cache empty.
//  4. endRecognition adds those points to the table.
//
// A point is learned only if all its rows were made, and its key has all that decides their labels and their count.

// numbering is a series.Known whose numbers can be kept from one batch to the next.
type numbering interface {
	series.Known
	Tenant() series.TenantID
	// Epoch numbers the periods within which a found or confirmed number stays valid.
	Epoch() uint32
	// Freed rises whenever numbers may come to stand for other series.
	Freed() uint64
	// Confirm reports whether a number that Find returned at that count of Freed is still valid.
	Confirm(number uint32, freed uint64) bool
}

// learnedBytesMax bounds what one scope adds to the cache. The next requests add the rest of a larger scope.
const learnedBytesMax = 1 << 20

// recognition is a decoder's use of the series cache.
type recognition struct {
	// For the request at hand:
	storage   numbering // nil if the batch has none
	epoch     uint32    // of storage
	validity  validity
	full      bool
	described *description // the latest new resource, whose series are mostly new too

	// For the scope at hand:
	usable   bool
	of       *description // whose frame tableKey has; nil if it has a scope's
	tableKey []byte
	table    *pointTable // may be nil
	expected int         // index in table
	learned  pointList

	// For the point at hand:
	point   *knownPoint // nil unless it is recognized
	numbers []uint32    // of its rows that are still to come

	key   []byte
	found []uint32
}

func (r *recognition) memoryBytes() int {
	return cap(r.tableKey) + r.learned.memoryBytes() + cap(r.key) + 4*cap(r.found)
}

// attachStorage begins a request.
func (d *Decoder) attachStorage() {
	r := &d.known
	r.storage, _ = d.dst.Known().(numbering)
	if r.storage != nil {
		r.epoch = r.storage.Epoch()
		r.validity, r.full = d.options.Resources.series.begin(r.storage.Freed(), d.names.followed)
	}
}

// detachStorage ends a request. An idle decoder must not keep a table of an emptied cache alive.
func (d *Decoder) detachStorage() {
	d.unlockIndex()
	r := &d.known
	r.storage, r.described, r.of, r.table = nil, nil, nil, nil
}

// unlockIndex comes before anything that may wait or take long.
func (d *Decoder) unlockIndex() {
	if k := d.dst.Known(); k != nil {
		k.Rest()
	}
}

func (d *Decoder) beginRecognition() {
	r, f := &d.known, d.scope.frame
	r.usable = r.storage != nil && f.usable && !d.generalOnly
	if !r.usable {
		return
	}
	if r.of != d.resource.description {
		key := binary.AppendUvarint(r.tableKey[:0], uint64(r.storage.Tenant()))
		r.tableKey = append(appendText(appendText(key, f.shape), f.text), d.resource.forced.text...)
		r.table, r.expected = d.options.Resources.series.table(r.validity, r.tableKey, false), 0
		if !d.options.ScopeLabels {
			r.of = d.resource.description
		}
	}
	if r.table != nil {
		d.unlockIndex()
		r.table.mu.RLock()
	}
}

func (d *Decoder) endRecognition() {
	r, cache := &d.known, &d.options.Resources.series
	d.unlockIndex()
	r.point, r.numbers = nil, nil
	if r.usable && r.table != nil {
		r.table.mu.RUnlock()
	}
	if len(r.learned.points) == 0 {
		return
	}
	if r.table = cache.table(r.validity, r.tableKey, true); r.table != nil {
		r.table.learn(cache, r.validity, &r.learned)
	}
	r.learned.reset()
}

// metricID returns the cache's number of the metric at hand, or 0.
func (d *Decoder) metricID(create bool) uint32 {
	m, v := d.metric, &d.known.validity
	if m.id == 0 || m.idSerial != v.serial {
		m.id, m.idSerial = d.options.Resources.series.metricID(*v, m.key, create), v.serial
	}
	return m.id
}

// pointKey returns what tells the series of the point at hand from others of its metric.
func (d *Decoder) pointKey(k kind) []byte {
	p := &d.point
	if hasOneSeries := k != kindSummary && (k != kindHistogram || d.options.CustomBuckets); hasOneSeries {
		return p.encoded
	}
	key := appendText(d.known.key[:0], p.encoded)
	for _, bound := range p.bounds[:min(len(p.bounds), len(p.counts))] {
		key = binary.LittleEndian.AppendUint64(key, math.Float64bits(bound))
	}
	for _, q := range p.quantiles {
		key = binary.LittleEndian.AppendUint64(key, math.Float64bits(q.quantile))
	}
	if p.hasSum {
		key = append(key, 1)
	}
	d.known.key = key
	return key
}

// recognize reports whether the numbers of all series of the point at hand are known.
func (d *Decoder) recognize(k kind) bool {
	r := &d.known
	r.point = nil
	hasTable := r.usable && r.table != nil
	if !hasTable || d.point.scattered || d.deltas.metric { // Deltas need their labels for their sums.
		return false
	}
	index, numbers := r.table.find(r.expected, d.metricID(false), d.pointKey(k))
	if len(numbers) == 0 {
		return false
	}
	r.expected = index + 1
	known := &r.table.points[index]
	if !r.isValid(known, numbers) {
		return false
	}
	r.point, r.numbers = known, numbers
	d.point.setBytes = int(known.setBytes)
	return true
}

// isValid reports whether the numbers of a point still stand for its series. It asks the storage once in an epoch.
func (r *recognition) isValid(p *knownPoint, numbers []uint32) bool {
	return atomic.LoadUint32(&p.validIn) == r.epoch || r.confirm(p, numbers)
}

func (r *recognition) confirm(p *knownPoint, numbers []uint32) bool {
	for _, number := range numbers {
		if !r.storage.Confirm(number, r.validity.freed) {
			return false
		}
	}
	atomic.StoreUint32(&p.validIn, r.epoch)
	return true
}

// learn notes the numbers of the point at hand, whose rows begin at first. It counts a point that the cache cannot take.
func (d *Decoder) learn(k kind, first int) {
	r, l := &d.known, &d.known.learned
	// The report of merged series needs the labels that forced ones have replaced.
	if !r.usable || d.deltas.metric || d.replaced.ofPoint != 0 {
		return
	}
	key := d.pointKey(k)
	if missesForGood := r.full || d.point.scattered || len(key) > pointKeyBytesMax; missesForGood {
		if d.spliced.usable { // The general path has counted its own rows.
			d.dst.General += len(d.dst.Rows) - first
		}
		return
	}
	if r.described == d.resource.description || listBytes(len(l.points), len(l.keys), len(l.numbers)) >= learnedBytesMax {
		return
	}
	r.found = r.found[:0]
	for row := first; row < len(d.dst.Rows); row++ {
		number := r.storage.Find(d.dst.Labels(row))
		if number == 0 {
			return
		}
		r.found = append(r.found, number)
	}
	if id := d.metricID(true); id != 0 {
		p := knownPoint{
			labelsHash: d.hashLabels(first), rank: d.point.rank(), metric: id, setBytes: uint32(d.point.setBytes), validIn: r.epoch,
		}
		l.add(p, key, r.found)
	}
}
