package otlp

import (
	"fmt"
	"math"
	"strconv"

	"github.com/prometheus/prometheus/model/value"
)

// point is a data point of any kind.
type point struct {
	scalars
	encoded    []byte // the fields of its attributes in the body, unless they are scattered
	attributes []attribute
	filtered   []attribute // of the exemplar at hand
	exemplars  []exemplar
	counts     []uint64 // of explicit buckets
	bounds     []float64
	quantiles  []quantile
	positive   buckets
	negative   buckets
}

// scalars are the parts of a point that keep no memory.
type scalars struct {
	id          uint64 // of a delta; see identify
	nanoseconds int64
	start       int64 // nanoseconds
	value       float64
	flags       uint64
	count       uint64
	sum         float64
	zeroCount   uint64
	zeroUpTo    float64
	setBytes    int // of the labels that combine or splice has made for it
	scale       int32
	hasValue    bool
	hasSum      bool
	scattered   bool // encoded lacks some attribute.
}

// quantile is a ValueAtQuantile.
type quantile struct{ quantile, value float64 }

// buckets are those of one side of an exponential histogram.
type buckets struct {
	offset int32
	counts []uint64
}

// reset empties p and keeps its memory.
func (p *point) reset() {
	p.scalars, p.encoded = scalars{}, nil
	p.attributes, p.exemplars, p.quantiles = p.attributes[:0], p.exemplars[:0], p.quantiles[:0]
	p.counts, p.bounds = p.counts[:0], p.bounds[:0]
	p.positive.counts, p.positive.offset = p.positive.counts[:0], 0
	p.negative.counts, p.negative.offset = p.negative.counts[:0], 0
}

// time returns the point's time in milliseconds.
func (p *point) time() int64 { return p.nanoseconds / nanosecondsPerMillisecond }

const nanosecondsPerMillisecond = 1_000_000

// events returns how much a point of a sum or of a histogram has counted.
func (p *point) events() float64 { return math.Abs(p.value) + float64(p.count) }

// noValue reports whether the point says that there is no value any more.
func (p *point) noValue() bool { return p.flags&1 != 0 }

// orStale returns v, or the stale marker when the point has no value.
func (p *point) orStale(v float64) float64 {
	if p.noValue() {
		return math.Float64frombits(value.StaleNaN)
	}
	return v
}

// The numbers of the fields that all data points have.
const (
	fieldStart = 2
	fieldTime  = 3
)

// readTimes reads the field at hand if it is a time.
func (p *point) readTimes(f *fields) {
	switch f.FieldNum {
	case fieldStart:
		p.start = int64(f.fixed64())
	case fieldTime:
		p.nanoseconds = int64(f.fixed64())
	}
}

// readAttributes decodes the attributes of a point's message m. The readers of the other fields pass over them.
func (p *point) readAttributes(d *Decoder, m []byte, k kind) error {
	number, what := attributesOf(k)
	f := fields{rest: m}
	if !p.scattered {
		f.rest = p.encoded
	}
	for f.next() {
		if f.FieldNum != number {
			continue
		}
		pair := f.message()
		if !d.generalOnly && p.readUsualAttribute(d, pair) {
			continue
		}
		a, err := d.attribute(pair)
		if err != nil {
			return malformed(what, err)
		}
		p.attributes = append(p.attributes, a)
	}
	return f.broken(what)
}

// attributesOf returns the field that has the attributes of a kind of point, and what errors call such a point.
func attributesOf(k kind) (number uint32, what string) {
	switch k {
	case kindHistogram:
		return 9, "a histogram data point"
	case kindExponential:
		return 1, "an exponential histogram data point"
	case kindSummary:
		return 7, "a summary data point"
	default:
		return 7, "a number data point"
	}
}

// readNumber decodes a NumberDataPoint message.
func (p *point) readNumber(d *Decoder, m []byte) error {
	f := fields{rest: m}
	for p.nextUnusual(d, &f, usualOfNumber) {
		switch f.FieldNum {
		case 4:
			p.value, p.hasValue = f.float(), true
		case 5:
			p.readExemplar(&f)
		case 6:
			p.setInteger(d, f.fixed64())
		case 7:
			p.scattered = true
		case 8:
			p.flags = f.varint()
		default:
			p.readTimes(&f)
		}
	}
	return f.broken("a number data point")
}

func (p *point) setInteger(d *Decoder, bits uint64) {
	value, exact := exactly(int64(bits))
	p.value, p.hasValue = value, true
	d.changed.integers = d.changed.integers || !exact
}

// readSummary decodes a SummaryDataPoint message.
func (p *point) readSummary(d *Decoder, m []byte) error {
	f := fields{rest: m}
	for p.nextUnusual(d, &f, usualOfSummary) {
		switch f.FieldNum {
		case 4:
			p.count = f.fixed64()
		case 5:
			p.sum = f.float()
		case 6:
			q := fields{rest: f.message()}
			var one quantile
			for q.next() {
				switch q.FieldNum {
				case 1:
					one.quantile = q.float()
				case 2:
					one.value = q.float()
				}
			}
			if q.err != nil {
				f.err = q.err
			}
			p.quantiles = append(p.quantiles, one)
		case 7:
			p.scattered = true
		case 8:
			p.flags = f.varint()
		default:
			p.readTimes(&f)
		}
	}
	return f.broken("a summary data point")
}

// broken returns the error that ended a walk, if one did.
func (f *fields) broken(what string) error {
	if f.err == nil {
		return nil
	}
	return malformed(what, f.err)
}

// storeNumber stores a point of a gauge or a sum. The start of what only counts
// up is kept; that of others tells nothing.
func (d *Decoder) storeNumber(k kind) error {
	p := &d.point
	if !p.hasValue && !p.noValue() {
		d.refuse(ReasonNoValue, 1, k, fmt.Errorf("metric %.256q: %w", d.metric.name, errNoValue))
		return nil
	}
	if k != kindCounter && !d.deltas.metric {
		p.start = 0
	}
	exemplars := p.exemplars
	if k == kindGauge {
		d.changed.gaugeExemplars += len(exemplars)
		exemplars = nil
	}
	return d.sample(d.metric.name, label{}, p.value, exemplars)
}

// storeSummary stores a point of a summary: its sum, its count, its quantiles.
func (d *Decoder) storeSummary() error {
	p := &d.point
	if err := d.sample(d.metric.sum, label{}, p.sum, nil); err != nil {
		return err
	}
	if err := d.sample(d.metric.count, label{}, float64(p.count), nil); err != nil {
		return err
	}
	for _, q := range p.quantiles {
		if err := d.sample(d.metric.name, label{nameQuantile, d.numberText(q.quantile)}, q.value, nil); err != nil {
			return err
		}
	}
	return nil
}

// numberTexts keeps the texts of recent bounds and quantiles, since each point of a histogram repeats them.
type numberTexts [1 << numberTextBits]struct {
	bits uint64
	text []byte
}

const numberTextBits = 7

// numberText writes a number as the value of a label. The text is valid until the next call.
func (d *Decoder) numberText(v float64) []byte {
	const goldenRatio = 0x9e3779b97f4a7c15 // Its product spreads numbers that differ in few bits.
	bits := math.Float64bits(v)
	known := &d.numbers[bits*goldenRatio>>(64-numberTextBits)]
	if known.bits != bits || len(known.text) == 0 {
		known.bits = bits
		known.text = strconv.AppendFloat(known.text[:0], v, 'f', -1, 64)
	}
	return known.text
}

// sample stores a sample of the series called metric with the point's labels and
// one more.
func (d *Decoder) sample(metric []byte, extra label, v float64, exemplars []exemplar) error {
	p := &d.point
	ok, err := d.row(metric, extra, contents{samples: 1, exemplars: len(exemplars)})
	if !ok || err != nil {
		return err
	}
	d.dst.AddSample(p.time(), p.start/nanosecondsPerMillisecond, p.orStale(v))
	return d.complete(exemplars)
}

// complete adds to a sample just added its exemplars and the metric's metadata.
func (d *Decoder) complete(exemplars []exemplar) error {
	if err := d.markDelta(); err != nil {
		return err
	}
	for i := range exemplars {
		if err := d.storeExemplar(&exemplars[i]); err != nil {
			return err
		}
	}
	return d.describe()
}

// contents counts what one series brings.
type contents struct{ samples, histograms, exemplars int }
