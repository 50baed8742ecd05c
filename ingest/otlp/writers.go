package otlp

import (
	"math"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// A few series of each scope, the probes, show whether resources fall into the same series. The probes are those with
// the greatest ranks, so senders agree on them although they order their points differently.
const (
	probesOfKind  = 2  // counters of a scope, and as many gauges
	probesMax     = 64 // of a resource
	reportsMax    = 32 // of a request, each for another series
	candidatesMax = 64 // points of a metric, among which a probe is chosen
)

// Writers remembers the probes of all decoders. It takes 2 MiB. The zero value works.
type Writers struct {
	// Resources with an instance are many and seldom collide, so they must not crowd out the others.
	withInstance, withoutInstance [1 << 12]writerSlot
	// passing takes the series whose slot is taken, each until the next one comes. That is enough within one request.
	passing [1 << 8]writerSlot
}

type writerSlot struct {
	sync.Mutex
	series uint64 // a hash of the tenant and the labels
	sources
}

// probe is a point that is watched. Its rank is 0 if there is none.
type probe struct {
	rank      uint64 // The greater one wins.
	row       int
	series    uint64 // hashLabels of the row; 0 if that is not known yet
	scope     uint64
	counter   bool
	start, at int64
	value     float64
}

// watch is a decoder's part in finding mixed resources.
type watch struct {
	shared *Writers
	seed   uint64
	found  func(series.Labels, Mixture)

	reported []uint64                // series of the request at hand
	chosen   []probe                 // of the resource at hand
	probes   [2 * probesOfKind]probe // of the scope at hand; the counters come last
	// For the metric at hand:
	probe          *probe
	counter        bool
	candidatesLeft int
}

// Watch makes the next requests report the series of a tenant that several resources write.
// The labels are valid until found returns.
func (d *Decoder) Watch(shared *Writers, tenant string, found func(series.Labels, Mixture)) {
	d.watch = watch{shared: shared, seed: xxh3.HashString(tenant), found: found, reported: d.watch.reported, chosen: d.watch.chosen}
}

// The parts of a rank. Many series are always 0 and would show nothing, so any other value comes first.
const (
	rankOfNonZero   = 1 << 63
	rankOfMetric    = 1<<63 - 1<<32
	rankOfAttribute = 1<<32 - 1
)

// watchMetric makes the next points candidates, unless the metric cannot win. Deltas of several senders add up.
func (d *Decoder) watchMetric(k kind) {
	w := &d.watch
	w.candidatesLeft = 0
	if w.shared == nil || d.deltas.metric {
		return
	}
	index := d.metric.hash % probesOfKind
	w.counter = k != kindGauge && k != kindSum
	if w.counter {
		index += probesOfKind
	}
	w.probe = &w.probes[index]
	if rankOfNonZero|d.metric.hash&rankOfMetric|rankOfAttribute >= w.probe.rank {
		w.candidatesLeft = candidatesMax
	}
}

// offer makes the point at hand a candidate. Its first row is row, and a refused point has none.
func (d *Decoder) offer(row int) {
	p := &d.point
	d.watch.candidatesLeft--
	// A stale marker may come long after its process has ended.
	if row == len(d.dst.Rows) || p.noValue() {
		return
	}
	known := d.known.point
	if known == nil {
		known = &knownPoint{rank: p.rank()}
	}
	// The sum of a histogram falls with a negative observation, and its count does not.
	d.compete(row, known, plainNumber{p.start, p.nanoseconds, p.value + float64(p.count)})
}

// compete makes a candidate the probe if it has the greater rank.
func (d *Decoder) compete(row int, known *knownPoint, p plainNumber) {
	w := &d.watch
	rank := d.metric.hash&rankOfMetric | uint64(known.rank) | 1
	if p.value != 0 {
		rank |= rankOfNonZero
	}
	if rank <= w.probe.rank || math.IsNaN(p.value) {
		return
	}
	if !w.counter {
		p.start = 0
	}
	best := w.probe
	best.rank, best.row, best.series = rank, row, known.labelsHash
	best.scope, best.counter = d.scope.id, w.counter
	best.start, best.at, best.value = p.start/nanosecondsPerMillisecond, p.at/nanosecondsPerMillisecond, p.value
}

// rank returns the part of a rank that the attributes give.
func (p *point) rank() (sum uint32) {
	for i := range p.attributes {
		sum += uint32(xxh3.Hash(p.attributes[i].value))
	}
	return sum
}

func (d *Decoder) hashLabels(row int) uint64 { return xxh3.HashSeed(d.dst.Labels(row), d.watch.seed) }

// endScope adds the probes of a decoded scope to those of its resource.
func (w *watch) endScope() {
	for i := range w.probes {
		if p := &w.probes[i]; p.rank != 0 && len(w.chosen) < probesMax {
			w.chosen = append(w.chosen, *p)
		}
	}
}

// findWriters compares the probes of the decoded resource with those of earlier ones.
func (d *Decoder) findWriters() {
	w, r := &d.watch, &d.resource
	// Two collectors on one target read its gauges at different times, and so get different values. Gauges that take
	// turns therefore count only if the sender has not named the instance, and no counter can decide.
	ofGauges := anyDifference
	counts := slices.ContainsFunc(w.chosen, func(p probe) bool { return p.counter && p.value != 0 })
	if len(r.instance) > 0 || counts {
		ofGauges = onlyEqualTimes
	}
	for _, p := range w.chosen {
		e := ofGauges
		if p.counter {
			e = aFall
		}
		sample := sourced{origin{r.id, p.scope, p.start}, p.at, p.value}
		hash := p.series
		if hash == 0 {
			hash = d.hashLabels(p.row)
		}
		slot := w.shared.lockSlot(hash, len(r.instance) > 0, p.at)
		peer, proven := slot.add(sample, e)
		slot.Unlock()
		if proven && len(w.reported) < reportsMax && !slices.Contains(w.reported, hash) {
			w.reported = append(w.reported, hash)
			ls := d.dst.Labels(p.row)
			w.found(ls, d.mixture(ls, sample, peer, p.counter))
		}
	}
}

// lockSlot returns the locked slot of a series that has a sample at that time.
func (w *Writers) lockSlot(hash uint64, hasInstance bool, at int64) *writerSlot {
	slots := &w.withoutInstance
	if hasInstance {
		slots = &w.withInstance
	}
	slot := &slots[hash%uint64(len(slots))]
	slot.Lock()
	if slot.series == hash {
		return slot
	}
	pause := at - max(slot.home.at, slot.other.at)
	if isTaken := slot.series != 0 && max(pause, -pause) <= idleMax; isTaken {
		slot.Unlock()
		slot = &w.passing[hash%uint64(len(w.passing))]
		slot.Lock()
	}
	if slot.series != hash {
		slot.series, slot.sources = hash, sources{}
	}
	return slot
}
