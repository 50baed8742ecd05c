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

// readPlainNumber returns the point of message m and its attributes' fields, and reports whether it is a plain one.
func readPlainNumber(m []byte) (p plainNumber, attributes []byte, plain bool) {
	const fixedBytes, attributeField = 1 + 8, 7
	for len(m) >= fixedBytes {
		bits := binary.LittleEndian.Uint64(m[1:])
		switch m[0] {
		case fieldTime<<3 | wireFixed64:
			p.at = int64(bits)
		case fieldStart<<3 | wireFixed64:
			p.start = int64(bits)
		case 4<<3 | wireFixed64:
			p.value, plain = math.Float64frombits(bits), true
		case 6<<3 | wireFixed64:
			if p.value, plain = exactly(int64(bits)); !plain {
				return p, nil, false
			}
		default:
			rest := skipFields(m, attributeField)
			if len(rest) == len(m) || attributes != nil {
				return p, nil, false
			}
			attributes, m = m[:len(m)-len(rest)], rest
			continue
		}
		m = m[fixedBytes:]
	}
	return p, attributes, plain && len(m) == 0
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
		p, attributes, plain := readPlainNumber(m)
		if !plain {
			break
		}
		index, numbers := r.table.find(r.expected, id, attributes)
		if len(numbers) == 0 || !r.storage.Confirm(numbers[0], r.validity.freed) {
			break
		}
		known := &r.table.points[index]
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
