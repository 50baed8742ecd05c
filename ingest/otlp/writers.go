package otlp

import (
	"math"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/writers"
)

// Replicas without their own service.instance.id write the same series. A few series of each resource show that.
// The probes are those with the least hashes, so replicas agree on them although they order their points differently.
const (
	probesMax     = 4  // of a resource
	candidatesMax = 64 // cumulative points of a resource, among which the probes are chosen
	attributesMax = 64 // of a resource, which are compared
	// slotIdleMax is how many milliseconds a series keeps its slot against another one without a sample.
	slotIdleMax = 10 * 60 * 1000
)

// Writers remembers the probes of all decoders, in at most 3 MiB. A series whose slot is taken goes unwatched.
// The zero value works.
type Writers struct {
	// Resources with an instance are many and seldom collide, so they must not crowd out the others.
	withInstance, withoutInstance [1 << 12]writerSlot
}

type writerSlot struct {
	sync.Mutex
	watchedSeries
}

type watchedSeries struct {
	last  probe
	fell  bool // The value fell at the last change of the start.
	turns writers.Turns
	// attributes are short hashes of those of the last sample's resource. They are empty until the start changes.
	attributes []uint16
}

// probe is a sample of a watched series.
type probe struct {
	hash      uint64 // of the tenant and the labels
	row       int
	start, at int64
	value     float64
}

// watch is a decoder's part in finding several writers.
type watch struct {
	shared *Writers
	tenant string
	seed   uint64
	found  func(tenant string, s writers.Sighting)

	candidatesLeft int
	probes         [probesMax]probe
}

// Watch makes the next requests report the series of a tenant that several processes write.
func (d *Decoder) Watch(shared *Writers, tenant string, found func(tenant string, s writers.Sighting)) {
	d.watch = watch{shared: shared, tenant: tenant, seed: xxh3.HashString(tenant), found: found}
}

func (w *watch) beginResource() {
	if w.shared != nil {
		w.candidatesLeft, w.probes = candidatesMax, [probesMax]probe{}
	}
}

// offer makes the first row of a cumulative point a candidate. A refused point has no row.
func (w *watch) offer(b *series.Batch, row int) {
	w.candidatesLeft--
	if row == len(b.Rows) {
		return
	}
	hash := xxh3.HashSeed(b.Labels(row), w.seed)
	least := &w.probes[hash%probesMax]
	if least.start != 0 && least.hash <= hash {
		return
	}
	p := probe{hash: hash, row: row}
	if r := &b.Rows[row]; r.Samples.Len() > 0 {
		i := r.Samples.Start
		p.start, p.at, p.value = b.StartOf(i), b.Timestamps[i], b.Values[i]
	} else if r.Histograms.Len() > 0 {
		h := &b.Histograms[r.Histograms.Start]
		p.start, p.at, p.value = h.Start, h.Timestamp, h.Int.Sum
	}
	if p.start != 0 && !math.IsNaN(p.value) { // A stale marker may come long after its process has ended.
		*least = p
	}
}

// findWriters compares the probes of the decoded resource with those of earlier ones.
func (d *Decoder) findWriters() {
	w := &d.watch
	for _, p := range w.probes {
		if p.start == 0 {
			continue
		}
		slots := &w.shared.withoutInstance
		if len(d.resource.instance) > 0 {
			slots = &w.shared.withInstance
		}
		slot := &slots[p.hash/probesMax%uint64(len(slots))]
		if differing, several := slot.add(p, d.resource.attributes); several {
			ls := d.dst.Labels(p.row)
			w.found(w.tenant, writers.Sighting{
				Metric: string(ls.Get(series.MetricName)), Job: string(ls.Get("job")), Attributes: differing, At: p.at,
			})
		}
	}
}

// add reports whether p shows several writers, and in which attributes its resource differs from the one before.
func (s *writerSlot) add(p probe, resource []attribute) (differing []string, several bool) {
	s.Lock()
	defer s.Unlock()
	pause := max(p.at-s.last.at, s.last.at-p.at)
	isOther := s.last.hash != p.hash
	if isOther && s.last.start != 0 && pause <= slotIdleMax {
		return nil, false
	}
	if isOther || pause > writers.PauseMax {
		s.watchedSeries = watchedSeries{last: p}
	}
	distinct := false
	if p.start != s.last.start {
		differing = s.replaceAttributes(resource)
		falls := p.fallsFrom(s.last) || s.last.fallsFrom(p)
		distinct = len(differing) > 0 || falls || s.fell
		s.fell = falls
	}
	s.last = p
	return differing, s.turns.Add(p.start, p.at, distinct)
}

func (p probe) fallsFrom(before probe) bool { return p.at >= before.at && p.value < before.value }

// replaceAttributes returns the names of the attributes that the resource before did not have with these values.
func (s *watchedSeries) replaceAttributes(resource []attribute) (differing []string) {
	const nameBytesMax = 128
	hashes := make([]uint16, 0, attributesMax)
	for _, a := range resource[:min(len(resource), attributesMax)] {
		hash := uint16(xxh3.HashSeed(a.value, xxh3.Hash(a.key)))
		hashes = append(hashes, hash)
		if len(s.attributes) > 0 && !slices.Contains(s.attributes, hash) {
			differing = append(differing, string(a.key[:min(len(a.key), nameBytesMax)]))
		}
	}
	s.attributes = append(s.attributes[:0], hashes...)
	return differing
}
