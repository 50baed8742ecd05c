package forward

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/klauspost/compress/s2"
	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/series"
)

// The tags of fields, by their number and wire type. The messages are those of prometheus.WriteRequest
// and io.prometheus.write.v2.Request:
//
//	            1.0                                          2.0
//	request     1 series                                     4 symbols, 5 series
//	series      1 label, 2 sample, 3 exemplar, 4 histogram   1 symbols, 2 sample, 3 histogram, 4 exemplar, 5 metadata
//	sample      1 value, 2 time                              the same, 3 start
//	exemplar    1 label, 2 value, 3 time                     1 symbols, 2 value, 3 time
//	metadata                                                 1 type, 3 help, 4 unit
const (
	bytes1, bytes2, bytes3, bytes4, bytes5 = 1<<3 | 2, 2<<3 | 2, 3<<3 | 2, 4<<3 | 2, 5<<3 | 2
	varint1, varint2, varint3, varint4     = 1 << 3, 2 << 3, 3 << 3, 4 << 3
	double1, double2                       = 1<<3 | 1, 2<<3 | 1
)

// encoder writes requests, one at a time. It keeps its buffers.
type encoder struct {
	body, series, refs []byte
	compressed         []byte

	// Each request of remote write 2.0 numbers its symbols anew. Local has these numbers by those of the
	// table, and 0 for none; used lists which are set.
	symbols []byte
	count   uint32
	local   []uint32
	used    []uint32
}

// encode returns the compressed request of some items of a round.
func (e *encoder) encode(r *round, items []item) []byte {
	e.body = e.body[:0]
	t := &r.table
	if t.second {
		e.symbols = append(e.symbols[:0], bytes4, 0)
		e.count = 1
		e.local = append(e.local, make([]uint32, max(len(t.symbols)-len(e.local), 0))...)
	}
	for len(items) > 0 {
		n := 1
		for n < len(items) && items[n].series == items[0].series && items[n].kind == items[0].kind {
			n++
		}
		e.series = e.series[:0]
		for i := range items[:n] {
			e.item(r, &items[i])
		}
		if ls := t.labels(items[0].series); t.second {
			e.finishSecond(t, ls)
		} else {
			e.body = appendVarint(e.body, bytes1, uint64(len(ls)+len(e.series)))
			e.body = append(append(e.body, ls...), e.series...)
		}
		items = items[n:]
	}
	if !t.second {
		return e.compress(e.body)
	}
	for _, symbol := range e.used {
		e.local[symbol] = 0
	}
	e.used = e.used[:0]
	e.symbols = append(e.symbols, e.body...)
	return e.compress(e.symbols)
}

// compress returns new memory: a transport may still read a body when its response has come.
func (e *encoder) compress(request []byte) []byte {
	e.compressed = slices.Grow(e.compressed[:0], s2.MaxEncodedLen(len(request)))
	return slices.Clone(s2.EncodeSnappy(e.compressed[:cap(e.compressed)], request))
}

// item adds a sample and its exemplars to the series.
func (e *encoder) item(r *round, it *item) {
	second := r.table.second
	switch it.kind {
	case kindFloat:
		at := len(e.series)
		out := binary.LittleEndian.AppendUint64(append(e.series, bytes2, 0, double1), it.value)
		out = appendVarint(out, varint2, uint64(it.time))
		if second && it.start != 0 {
			out = appendVarint(out, varint3, uint64(it.start))
		}
		out[at+1] = byte(len(out) - at - 2)
		e.series = out
	case kindHistogram:
		span := r.histograms[it.value]
		e.series = append(e.series, r.bytes[span.Start:span.End]...)
	}
	for next := it.exemplar; next != 0; next = r.exemplars[next-1].next {
		x := &r.exemplars[next-1]
		ls := series.Labels(r.bytes[x.labels.Start:x.labels.End])
		tag := byte(bytes3)
		if second {
			tag = bytes4
			e.refs = e.exemplarSymbols(ls)
		} else {
			e.refs = appendLabels(e.refs[:0], ls)
		}
		e.refs = binary.LittleEndian.AppendUint64(append(e.refs, double2), math.Float64bits(x.value))
		e.refs = appendVarint(e.refs, varint3, uint64(x.time))
		e.series = appendBytes(e.series, tag, e.refs)
	}
}

// exemplarSymbols returns the first field of an exemplar. Its labels rarely repeat, so each is a new symbol.
func (e *encoder) exemplarSymbols(ls series.Labels) []byte {
	out := e.refs[:0]
	for text, rest, ok := series.CutString(ls); ok; text, rest, ok = series.CutString(rest) {
		e.symbols = appendBytes(e.symbols, bytes4, text)
		out = binary.AppendUvarint(out, uint64(e.count))
		e.count++
	}
	var head [1 + binary.MaxVarintLen64]byte
	return slices.Insert(out, 0, appendVarint(head[:0], bytes1, uint64(len(out)))...)
}

// finishSecond adds labels and metadata to the series, and that to the request.
func (e *encoder) finishSecond(t *table, numbers []byte) {
	refs := e.refs[:0]
	for at := word; at < len(numbers); at += word {
		refs = binary.AppendUvarint(refs, e.symbol(t, binary.LittleEndian.Uint32(numbers[at:])))
	}
	e.refs = refs
	at := len(e.series)
	d := t.descriptions[binary.LittleEndian.Uint32(numbers)]
	out := append(e.series, bytes5, 0, varint1, byte(d.kind))
	out = appendVarint(out, varint3, e.symbol(t, d.help))
	out = appendVarint(out, varint4, e.symbol(t, d.unit))
	out[at+1] = byte(len(out) - at - 2)
	e.series = out
	e.body = appendVarint(e.body, bytes5, uint64(1+protowire.SizeBytes(len(refs))+len(out)))
	e.body = append(appendBytes(e.body, bytes1, refs), out...)
}

func (e *encoder) symbol(t *table, number uint32) uint64 {
	if e.local[number] == 0 && number != 0 {
		e.addSymbol(t, number)
	}
	return uint64(e.local[number])
}

func (e *encoder) addSymbol(t *table, number uint32) {
	e.local[number] = e.count
	e.count++
	e.used = append(e.used, number)
	e.symbols = appendBytes(e.symbols, bytes4, t.symbols[number])
}

// appendLabels appends labels as remote write 1.0 has them.
func appendLabels(dst []byte, ls series.Labels) []byte {
	for name, value, rest, ok := ls.CutPair(); ok; name, value, rest, ok = rest.CutPair() {
		dst = appendVarint(dst, bytes1, uint64(2+protowire.SizeBytes(len(name))+protowire.SizeBytes(len(value))))
		dst = appendBytes(appendBytes(dst, bytes1, name), bytes2, value)
	}
	return dst
}

// appendHistogram appends the field of a series that holds a histogram.
func appendHistogram(dst []byte, h series.Histogram, second bool) []byte {
	if second {
		var m writev2.Histogram
		if h.Int != nil {
			m = writev2.FromIntHistogram(h.Start, h.Timestamp, h.Int)
		} else {
			m = writev2.FromFloatHistogram(h.Start, h.Timestamp, h.Float)
		}
		return appendMessage(dst, bytes3, &m)
	}
	var m prompb.Histogram
	if h.Int != nil {
		m = prompb.FromIntHistogram(h.Timestamp, h.Int)
	} else {
		m = prompb.FromFloatHistogram(h.Timestamp, h.Float)
	}
	return appendMessage(dst, bytes4, &m)
}

// appendMetadata appends a request of remote write 1.0 that describes metrics.
func appendMetadata(dst []byte, list []series.Metadata) []byte {
	for _, m := range list {
		dst = appendMessage(dst, bytes3, &prompb.MetricMetadata{
			Type: prompb.FromMetadataType(m.Type), MetricFamilyName: m.Metric, Help: m.Help, Unit: m.Unit,
		})
	}
	return dst
}

type message interface {
	Size() int
	MarshalToSizedBuffer([]byte) (int, error)
}

func appendMessage(dst []byte, tag byte, m message) []byte {
	size := m.Size()
	dst = slices.Grow(appendVarint(dst, tag, uint64(size)), size)
	if _, err := m.MarshalToSizedBuffer(dst[len(dst) : len(dst)+size]); err != nil {
		panic(err) // These messages have no field that can fail.
	}
	return dst[:len(dst)+size]
}

func appendVarint(dst []byte, tag byte, v uint64) []byte {
	return binary.AppendUvarint(append(dst, tag), v)
}

func appendBytes[T string | []byte](dst []byte, tag byte, content T) []byte {
	return append(appendVarint(dst, tag, uint64(len(content))), content...)
}
