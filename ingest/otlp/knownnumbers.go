package otlp

import (
	"encoding/binary"
	"math"
)

// Hosts and pods send little but points of gauges and sums. This file stores runs of those whose series are in the
// cache, in one loop. The result is that of onePoint, which takes every other point.

// plainNumber is a NumberDataPoint with nothing but times, a value that a float holds, and attributes.
type plainNumber struct {
	start, at int64 // nanoseconds
	value     float64
}

// The tags of a plain point's times and values.
const (
	startTag      = fieldStart<<3 | wireFixed64
	timeTag       = fieldTime<<3 | wireFixed64
	asDoubleTag   = 4<<3 | wireFixed64
	asIntTag      = 6<<3 | wireFixed64
	bothValueTags = 1<<asDoubleTag | 1<<asIntTag // as bits of a set
)

// readPlainNumber takes the times and the value from both ends of a point's message m. It does not walk the rest,
// so it may misread the end of an attribute. But the keys of a table are whole fields of attributes: if one equals
// the rest, then p is right, and the point is a plain one.
func readPlainNumber(m []byte) (p plainNumber, rest []byte, hasValue bool) {
	const fixedBytes = 1 + 8
	missing := uint64(1<<startTag | 1<<timeTag | bothValueTags)
	for missing != 0 && len(m) >= fixedBytes {
		field, others := m, m[fixedBytes:]
		if missing&(1<<field[0]) == 0 {
			field, others = m[len(m)-fixedBytes:], m[:len(m)-fixedBytes]
		}
		if missing&(1<<field[0]) == 0 {
			break
		}
		bits := binary.LittleEndian.Uint64(field[1:])
		switch field[0] {
		case startTag:
			p.start = int64(bits)
			missing &^= 1 << startTag
		case timeTag:
			p.at = int64(bits)
			missing &^= 1 << timeTag
		case asDoubleTag:
			p.value, hasValue = math.Float64frombits(bits), true
			missing &^= bothValueTags
		case asIntTag:
			p.value, hasValue = exactly(int64(bits))
			missing &^= bothValueTags
		}
		m = others
	}
	return p, m, hasValue
}

// isShortFlag reports whether two bytes are a whole field with the temporality of a sum, or with whether it is monotonic.
func isShortFlag(tag, value byte) bool {
	return (tag == 2<<3|wireVarint || tag == 3<<3|wireVarint) && value < 0x80
}

// hasKnownNumbers reports whether storeKnownNumbers may take points of the metric at hand.
func (d *Decoder) hasKnownNumbers(k kind) bool {
	isNumber := k == kindGauge || k == kindCounter || k == kindSum
	hasTable := d.known.usable && d.known.table != nil
	needsLabels := d.deltas.metric || d.replaced.ofScope != 0
	return isNumber && hasTable && !needsLabels
}

// storeKnownNumbers stores the plain and recognized points at the start of a metric's data, and returns the rest.
func (d *Decoder) storeKnownNumbers(data []byte, k kind) ([]byte, error) {
	r, dst, id := &d.known, d.dst, d.metricID(false)
	first := len(dst.Rows)
	for len(data) > 0 {
		m, rest := cutField(data, 1)
		if m == nil && len(data) >= 2 && isShortFlag(data[0], data[1]) { // kindOf has read it.
			data = data[2:]
			continue
		}
		p, attributes, hasValue := readPlainNumber(m)
		if !hasValue {
			break
		}
		index, numbers := r.table.find(r.expected, id, attributes)
		if len(numbers) == 0 {
			break
		}
		known := &r.table.points[index]
		if !r.isValid(known, numbers) || d.beginnings.ofMetric && !known.counter.continues(p.start, p.at, p.value) {
			break
		}
		if err := d.charge(rowBytes + int(known.setBytes) + len(d.metric.name) + sampleBytes); err != nil {
			return nil, err
		}
		if k != kindCounter {
			p.start = 0
		}
		p.at = d.afterStart(p.start, p.at)
		d.resource.saw(p.at)
		at := p.at / nanosecondsPerMillisecond
		dst.AddKnownRow(numbers[0])
		dst.AddSample(at, p.start/nanosecondsPerMillisecond, p.value)
		d.accepted = append(d.accepted, accepted{at, 1, 1})
		if d.watch.candidatesLeft > 0 {
			d.watch.candidatesLeft--
			d.compete(len(dst.Rows)-1, known, p)
		}
		r.expected, data = index+1, rest
	}
	if len(dst.Rows) == first {
		return data, nil
	}
	return data, d.describe()
}
