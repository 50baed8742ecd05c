package otlp

import (
	"cmp"
	"context"
	"fmt"
	"unsafe"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

// Decoder decodes requests one after another and keeps its tables, and the names
// that it has made, for the next one.
type Decoder struct {
	// Tenant keeps the deltas of tenants apart, and says whose samples are read. Set it before Settle.
	Tenant series.TenantID
	// ExtraBytes are what a request may take beside a multiple of its length.
	ExtraBytes int
	// Allowance is charged for the request at hand. The caller may set its Ask.
	Allowance series.Allowance

	options Options
	escape  bool // names lose what is not a letter, a digit or an underscore
	names   names
	json    transcoder

	dst     *series.Batch
	request uint64

	resource resource
	scope    scope
	point    point
	metric   *metric
	deltas   deltaRows
	replaced replaced
	watch    watch
	known    recognition

	beginnings beginnings
	added      series.Batch // see Added

	spliced spliced
	numbers numberTexts
	natives nativeMemory

	generalOnly bool // Tests compare the general path with both caches, usual.go and layout.go.
	rejected    int  // data points of the request
	accepted    []accepted
	changed     changes

	text []byte  // of values that are not strings in the body
	own  []label // of the point's attributes
	set  []label // of the point's series
}

// scope is what a ScopeMetrics message says of all its series.
type scope struct {
	id        uint64      // of its message
	base      []baseLabel // memory for labels, if the scope adds some
	labels    []baseLabel // of the resource and the scope, with the forced ones
	frame     *frame      // of the metric at hand: the resource's, or own
	own       frame       // of labels, with what the metric adds
	problem   error
	textBytes int
}

// NewDecoder returns a Decoder.
func NewDecoder(o Options) *Decoder {
	o = o.withDefaults()
	return &Decoder{options: o, escape: o.Strategy.ShouldEscape(), names: newNames(o)}
}

// MemoryBytes returns about how much memory d keeps for reuse.
func (d *Decoder) MemoryBytes() int {
	p := &d.point
	texts := d.names.bytes + cap(d.text) + cap(d.json.out) + cap(d.spliced.text) + cap(d.spliced.row) + cap(d.resource.merged)
	buckets := 8 * (cap(p.counts) + cap(p.bounds) + cap(p.positive.counts) + cap(p.negative.counts))
	lists := int(unsafe.Sizeof(attribute{}))*(cap(p.attributes)+cap(p.filtered)) + int(unsafe.Sizeof(exemplar{}))*cap(p.exemplars) +
		int(unsafe.Sizeof(accepted{}))*cap(d.accepted) + deltaRowBytes*cap(d.deltas.rows) + labelsBytes*cap(d.deltas.stored) +
		hashedFieldBytes*cap(d.resource.hashed)
	parts := d.scope.own.memoryBytes() + d.resource.memoryBytes() + d.known.memoryBytes() + d.natives.memoryBytes() +
		d.beginnings.memoryBytes() + d.added.MemoryBytes()
	return texts + buckets + lists + parts
}

// How many bytes of batch a byte of body may become: a bucket of 16 bytes becomes
// a series with all labels of its point, its scope and its resource.
const (
	growth      = 256
	growthFixed = 1 << 20
)

// What an entry of each kind takes, for the budget.
const (
	rowBytes       = int(unsafe.Sizeof(series.Row{}))
	sampleBytes    = 3 * 8
	exemplarBytes  = int(unsafe.Sizeof(series.Exemplar{}))
	histogramBytes = int(unsafe.Sizeof(series.Histogram{}) + unsafe.Sizeof(histogram.Histogram{}))
	metadataBytes  = int(unsafe.Sizeof(series.Metadata{}))
)

// What reading one message takes beside the batch. Short messages are not charged.
const (
	messageBytesFree = 4 << 10
	listItemsFree    = 1 << 10
	// listItemBytes is for the largest item, in a list that is being copied to grow.
	listItemBytes = 2 * int(unsafe.Sizeof(exemplar{}))
	// textGrowth is for a byte that is a bucket's count, or is part of a name that is translated.
	textGrowth = 16
	// treeGrowth is for a byte of an array or a map, which become Go values and then JSON.
	treeGrowth = 64
)

// charge takes n bytes from the request's allowance.
func (d *Decoder) charge(n int) error { return d.Allowance.Charge(n) }

// chargeMessage charges the lists and names that are made of a point, a resource or a scope.
func (d *Decoder) chargeMessage(m []byte) error {
	if len(m) <= messageBytesFree {
		return nil
	}
	size := textGrowth * len(m)
	for f := (fields{rest: m}); size <= d.options.MemoryBytesMax && f.next(); {
		size += listItemBytes
	}
	return d.Allowance.Scratch(size)
}

// Decode decodes body, an ExportMetricsServiceRequest in protobuf, into dst,
// which should be empty. Data points that cannot be stored are counted in
// dst.Refused. The native histograms of dst are valid until the next request.
func (d *Decoder) Decode(dst *series.Batch, body []byte) error {
	d.begin(len(body))
	return d.end(d.readRequest(dst, body))
}

// Settle turns the deltas of the request that was just decoded into their samples, and fills Added. It comes after the
// decoding, so that a malformed request adds nothing. After ErrSumsUnread the request may be sent again.
func (d *Decoder) Settle(ctx context.Context) error {
	if err := d.addZeros(ctx); err != nil { // It comes first, because refused deltas shift the rows.
		return err
	}
	return d.settleDeltas(ctx)
}

// MayRead reports whether Settle needs Tenant for the request that was just decoded.
func (d *Decoder) MayRead() bool { return d.HasDeltas() || len(d.beginnings.points) > 0 }

// Added returns the samples from which the counters of the request rise: zeros, and sums of deltas at the end of a pause.
// Store them before the request's own samples, since a destination of forwarding may refuse late ones.
func (d *Decoder) Added() *series.Batch { return &d.added }

func (d *Decoder) begin(bodyBytes int) {
	d.follow()
	d.Allowance.Begin(min(d.options.MemoryBytesMax, growthFixed+growth*bodyBytes+d.ExtraBytes), ErrTooLarge)
}

// end prefers the error of the allowance: a reader may have taken it for a malformed field.
func (d *Decoder) end(err error) error { return cmp.Or(d.Allowance.Err(), err) }

func (d *Decoder) readRequest(dst *series.Batch, body []byte) error {
	d.dst, d.rejected, d.accepted = dst, 0, d.accepted[:0]
	d.changed = changes{}
	d.deltas.rows = d.deltas.rows[:0]
	d.watch.reported = d.watch.reported[:0]
	d.beginnings.reset()
	d.added.Reset()
	d.request++
	d.natives.reset()
	d.attachStorage()
	defer d.detachStorage()
	f := fields{rest: body}
	for f.next() {
		if f.FieldNum != 1 {
			continue
		}
		if m := f.message(); f.err == nil {
			if err := d.resourceMetrics(m); err != nil {
				return err
			}
		}
	}
	if f.err != nil {
		return malformed("the request", f.err)
	}
	return nil
}

// attributes appends the attributes of message m, which are its field number.
func (d *Decoder) attributes(m []byte, number uint32, list *[]attribute) error {
	if err := d.chargeMessage(m); err != nil {
		return err
	}
	f := fields{rest: m}
	for f.next() {
		if f.FieldNum != number {
			continue
		}
		a, err := d.attribute(f.message())
		if err != nil {
			return malformed("attributes", err)
		}
		if len(*list) >= listItemsFree { // many short messages may add to one list
			if err := d.Allowance.Scratch(listItemBytes * len(*list)); err != nil {
				return err
			}
		}
		*list = append(*list, a)
	}
	if f.err != nil {
		return malformed("attributes", f.err)
	}
	return nil
}

// scopeMetrics decodes a ScopeMetrics message: the scope is field 1, its metrics
// are 2, the schema's URL is 3.
func (d *Decoder) scopeMetrics(m []byte) error {
	s := &d.scope
	d.text = d.text[:0]
	s.problem = nil
	var message, schema []byte
	f := fields{rest: skipFields(m, 2)}
	for ; f.next(); f.rest = skipFields(f.rest, 2) {
		switch f.FieldNum {
		case 1:
			message = f.message()
		case 3:
			schema = f.bytes()
		}
	}
	if f.err != nil {
		return malformed("scope metrics", f.err)
	}
	s.id = xxh3.Hash(message)
	d.qualifyScope(message)
	s.frame, d.replaced.ofScope = &d.resource.frame, d.resource.replaced
	if d.options.ScopeLabels {
		s.base = append(s.base[:0], d.resource.base...)
		if err := d.describeScope(message, schema); err != nil {
			return err
		}
		d.replaced.ofScope = d.hashForced(s.base)
		s.base = d.withForced(s.base)
		s.own.set(s.base, d.options.LabelRules)
		s.frame = &s.own
	}
	s.labels = s.frame.base
	s.textBytes = len(d.text)
	clear(d.watch.probes[:])
	d.beginRecognition()
	defer d.endRecognition()
	for f = (fields{rest: m}); f.next(); {
		if f.FieldNum == 2 {
			if err := d.readMetric(f.message()); err != nil {
				return err
			}
		}
	}
	d.watch.endScope()
	return f.broken("scope metrics")
}

// The labels of a scope.
var (
	nameScope        = padded("otel_scope_name")
	nameScopeVersion = padded("otel_scope_version")
	nameScopeSchema  = padded("otel_scope_schema_url")
)

// describeScope adds the labels of an InstrumentationScope message: the name is
// field 1, the version 2, attributes are 3.
func (d *Decoder) describeScope(m, schema []byte) error {
	s := &d.scope
	var called, version []byte
	var attributes []attribute
	f := fields{rest: m}
	for f.next() {
		switch f.FieldNum {
		case 1:
			called = f.bytes()
		case 2:
			version = f.bytes()
		}
	}
	if f.err != nil {
		return malformed("a scope", f.err)
	}
	if err := d.attributes(m, 3, &attributes); err != nil {
		return err
	}
	if len(called) == 0 {
		return nil
	}
	for _, a := range attributes {
		name, err := d.names.label(append([]byte("otel_scope_"), a.key...))
		if err != nil {
			s.problem = fmt.Errorf("scope attribute: %w", err)
			return nil
		}
		if len(s.base) > d.options.LabelRules.LabelsMax {
			s.problem = errAttributes
			return nil
		}
		s.base = setBase(s.base, baseLabel{label{name, a.value}, false})
	}
	s.base = setBase(s.base, baseLabel{label{nameScope, called}, false})
	s.base = setBase(s.base, baseLabel{label{nameScopeVersion, version}, false})
	s.base = setBase(s.base, baseLabel{label{nameScopeSchema, schema}, false})
	return nil
}
