package remotewrite

import (
	"math"
	"slices"
	"unicode/utf8"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
)

// Cutter finds the series of requests and their slots, without making a batch of them. The symbol
// table and any choice of these fields, joined, are a request again. The zero value is ready.
type Cutter struct {
	decoder Decoder
	scratch series.Batch // has one series that is not of the usual kind
	hasher  placement.Hasher
	first   int64 // of the times that may be stored
	last    int64
	samples int
	set     labelSet // of the series at hand, or of the last usual one
	// sorting begins with the first series of a request whose labels are not in order. From then on
	// set refers to sorted, which has the labels of the latest series, and not to the request.
	sorting bool
	sorted  []byte
}

// MemoryBytes returns how much memory c keeps for reuse.
func (c *Cutter) MemoryBytes() int {
	return c.decoder.MemoryBytes() + c.scratch.MemoryBytes() + cap(c.set.text) + cap(c.sorted)
}

// Begin sets the tenant of the next request with its layout, and the rules and times that it is held to.
func (c *Cutter) Begin(tenant string, layout placement.Layout, rules series.LabelRules, first, last int64) {
	c.hasher.Reset(tenant, layout)
	c.decoder.rules = rules
	c.first = first
	c.last = last
	c.samples = 0
	c.sorting = false
	c.scratch.Reset()
	c.set.truncate(0, 0)
	c.set.hashed = false // The tenant is part of the slot.
}

// SymbolBytes returns the length of the symbol table with which a request of version 2 begins.
func (*Cutter) SymbolBytes(body []byte) (n int) {
	for n < len(body) && body[n] == 4<<3|wireBytes {
		_, end := span(body, n+1)
		if end < 0 {
			break
		}
		n = end
	}
	return n
}

// Nobody makes room for what a Cutter decodes, so it takes no field and no batch above these sizes.
const (
	cutFieldBytesMax = 64 << 10
	cutBytesMax      = 16 << 20
)

// Cut calls each for every field body[start:end] of a request of version 1 or 2 that has something to
// store. Metadata without a series has the slot placement.Slots. It counts samples and histograms.
//
// Cut gives up at whatever the Decoder would refuse or fail on, at a time that Begin excludes, at an
// unusual outline, and at a request that unpacks to much. The caller then forgets the fields and
// decodes the request.
func (c *Cutter) Cut(version int, body []byte, each func(slot placement.Slot, start, end int)) (samples int, ok bool) {
	defer func() { c.decoder.symbols.Body = nil }()
	d := &c.decoder
	d.MemoryBytesMax = cutBytesMax
	start, ok := c.open(version, body)
	for ok && start < len(body) {
		t := body[start]
		from, end := span(body, start+1)
		switch {
		case end < 0:
			return 0, false
		case version == 1 && t == 1<<3|wireBytes && c.usualV1(body[:end], from),
			version == 2 && t == 5<<3|wireBytes && c.usualV2(body[:end], from):
			if d.charge(contents{samples: 1}.bytes()+len(c.set.text)) != nil {
				return 0, false
			}
			c.samples++
			each(c.usualSlot(), start, end)
		case end-from > cutFieldBytesMax, !c.decodeField(version, body[:end], start, from):
			return 0, false
		case len(c.scratch.Rows) > 0:
			each(c.hasher.Encoded(c.scratch.Labels(0)), start, end)
		case len(c.scratch.Metadata) > 0:
			each(placement.Slots, start, end)
		}
		start = end
	}
	return c.samples, ok
}

// open returns where the fields after the symbols begin.
func (c *Cutter) open(version int, body []byte) (start int, ok bool) {
	d := &c.decoder
	if version == 1 {
		return 0, d.begin(&c.scratch, body, d.rules, growthV1) == nil
	}
	if d.begin(&c.scratch, body, d.rules, growthV2) != nil {
		return 0, false
	}
	start, err := d.readSymbols(body)
	broken := func(p series.Place) bool { return !utf8.Valid(body[p.At : p.At+p.Length]) }
	return start, err == nil && start > 0 && start == c.SymbolBytes(body) && !slices.ContainsFunc(d.symbols.Places, broken)
}

func (c *Cutter) inTime(t int64) bool { return t >= c.first && t <= c.last }

// decodeField decodes the field b[start:] into scratch, and reports whether all of it may be stored.
func (c *Cutter) decodeField(version int, b []byte, start, from int) bool {
	d := &c.decoder
	c.scratch.Reset()
	d.histograms.reset()
	err := ErrMalformed
	switch t := b[start]; {
	case version == 1 && t == 1<<3|wireBytes:
		err = d.seriesV1(b, from)
	case version == 1 && t == 3<<3|wireBytes:
		err = d.metadataV1(b, from)
	case version == 2 && t == 5<<3|wireBytes:
		err = d.seriesV2(b, from, start)
	}
	c.samples += len(c.scratch.Timestamps) + len(c.scratch.Histograms)
	return err == nil && c.scratch.Refused.Empty() &&
		!slices.ContainsFunc(c.scratch.Timestamps, func(t int64) bool { return !c.inTime(t) }) &&
		!slices.ContainsFunc(c.scratch.Histograms, func(h series.Histogram) bool { return !c.inTime(h.Timestamp) }) &&
		!slices.ContainsFunc(c.scratch.Exemplars, func(x series.Exemplar) bool { return !c.inTime(x.Timestamp) })
}

// DecodePart decodes fields that Cut has accepted, perhaps on another node. That node's limits have
// judged them and the size of their request, so none apply here.
func (c *Cutter) DecodePart(version int, dst *series.Batch, body []byte) error {
	const unlimited = math.MaxInt32
	c.decoder.MemoryBytesMax = 0
	c.decoder.ExtraBytes = 1 << 30
	defer func() {
		c.decoder.ExtraBytes = 0
		c.decoder.symbols.Body = nil
	}()
	rules := series.LabelRules{LabelsMax: series.LabelsMax, NameBytesMax: unlimited, ValueBytesMax: unlimited, BytesMax: unlimited}
	if version == 2 {
		return c.decoder.V2(dst, body, rules)
	}
	return c.decoder.V1(dst, body, rules)
}
