package chunks

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/series"
)

// A native histogram in the log and in the head is a self-contained record:
//
//	flags           u8       bit 0 float counts, bits 1-2 counter reset hint
//	schema          varint
//	zero threshold  8 B      float64 bits, little-endian, as all floats here
//	zero count      uvarint, or 8 B for float counts
//	count           uvarint, or 8 B
//	sum             8 B
//	positive spans  uvarint n, then n times (offset varint, length uvarint)
//	negative spans  the same
//	positive counts uvarint n, then n varint deltas, or n times 8 B
//	negative counts the same
//	custom bounds   uvarint n, then n times 8 B
const (
	histogramFloat     = 1
	histogramHintShift = 1
	histogramHintMask  = 3 << histogramHintShift
)

// AppendRecord appends the record of a histogram of a batch to dst.
func AppendRecord(dst []byte, h *series.Histogram) []byte {
	if h.Int != nil {
		return AppendHistogram(dst, h.Int)
	}
	return AppendFloatHistogram(dst, h.Float)
}

// AppendHistogram appends the record of h to dst.
func AppendHistogram(dst []byte, h *histogram.Histogram) []byte {
	dst = append(dst, byte(h.CounterResetHint)<<histogramHintShift)
	dst = binary.AppendVarint(dst, int64(h.Schema))
	dst = appendFloat64(dst, h.ZeroThreshold)
	dst = binary.AppendUvarint(dst, h.ZeroCount)
	dst = binary.AppendUvarint(dst, h.Count)
	dst = appendFloat64(dst, h.Sum)
	dst = appendSpans(dst, h.PositiveSpans)
	dst = appendSpans(dst, h.NegativeSpans)
	for _, buckets := range [][]int64{h.PositiveBuckets, h.NegativeBuckets} {
		dst = binary.AppendUvarint(dst, uint64(len(buckets)))
		dst = appendVarints(dst, buckets)
	}
	return appendFloats64(dst, h.CustomValues)
}

// appendVarints appends numbers. No branch depends on whether one has one byte or two.
func appendVarints(dst []byte, numbers []int64) []byte {
	for _, v := range numbers {
		u, at := uint64(v<<1)^uint64(v>>63), len(dst)
		if u >= 1<<14 || at+2 > cap(dst) {
			dst = binary.AppendUvarint(dst, u)
			continue
		}
		long := (0x7f - u) >> 63
		binary.LittleEndian.PutUint16(dst[at:at+2], uint16(u&0x7f|long<<7|u>>7<<8))
		dst = dst[:at+1+int(long)]
	}
	return dst
}

// AppendFloatHistogram appends the record of h to dst.
func AppendFloatHistogram(dst []byte, h *histogram.FloatHistogram) []byte {
	dst = append(dst, byte(h.CounterResetHint)<<histogramHintShift|histogramFloat)
	dst = binary.AppendVarint(dst, int64(h.Schema))
	dst = appendFloat64(dst, h.ZeroThreshold)
	dst = appendFloat64(dst, h.ZeroCount)
	dst = appendFloat64(dst, h.Count)
	dst = appendFloat64(dst, h.Sum)
	dst = appendSpans(dst, h.PositiveSpans)
	dst = appendSpans(dst, h.NegativeSpans)
	dst = appendFloats64(dst, h.PositiveBuckets)
	dst = appendFloats64(dst, h.NegativeBuckets)
	return appendFloats64(dst, h.CustomValues)
}

func appendFloat64(dst []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
}

func appendFloats64(dst []byte, fs []float64) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(fs)))
	for _, f := range fs {
		dst = appendFloat64(dst, f)
	}
	return dst
}

func appendSpans(dst []byte, spans []histogram.Span) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(spans)))
	for _, s := range spans {
		dst = binary.AppendVarint(dst, int64(s.Offset))
		dst = binary.AppendUvarint(dst, uint64(s.Length))
	}
	return dst
}

// hintOf returns the counter reset hint in the flags of a record.
func hintOf(flags byte) histogram.CounterResetHint {
	return histogram.CounterResetHint(flags & histogramHintMask >> histogramHintShift)
}

// IsFloatHistogram reports whether record holds float counts.
func IsFloatHistogram(record []byte) bool { return record[0]&histogramFloat != 0 }

// DecodeHistogram decodes a record; exactly one of the results is not nil
// unless the record is corrupt. The results own their memory.
func DecodeHistogram(record []byte) (*histogram.Histogram, *histogram.FloatHistogram, error) {
	r := recordReader{fields.New(record)}
	flags := r.Byte()
	hint := hintOf(flags)
	schema := int32(r.Varint())
	threshold := r.Float()
	if threshold != threshold { // with which Prometheus would add histograms up for ever
		threshold = 0
	}
	if flags&histogramFloat != 0 {
		h := &histogram.FloatHistogram{CounterResetHint: hint, Schema: schema, ZeroThreshold: threshold}
		h.ZeroCount, h.Count, h.Sum = r.Float(), r.Float(), r.Float()
		h.PositiveSpans, h.NegativeSpans = r.spans(), r.spans()
		h.PositiveBuckets, h.NegativeBuckets, h.CustomValues = r.floats(), r.floats(), r.floats()
		if err := r.end(); err != nil {
			return nil, nil, err
		}
		return nil, h, nil
	}
	h := &histogram.Histogram{CounterResetHint: hint, Schema: schema, ZeroThreshold: threshold}
	h.ZeroCount, h.Count, h.Sum = r.Uvarint(), r.Uvarint(), r.Float()
	h.PositiveSpans, h.NegativeSpans = r.spans(), r.spans()
	h.PositiveBuckets, h.NegativeBuckets, h.CustomValues = r.varints(), r.varints(), r.floats()
	if err := r.end(); err != nil {
		return nil, nil, err
	}
	return h, nil, nil
}

// CompareHistograms orders two records as the join does: by count, then by the
// bytes of their canonical forms. Records that do not decode compare by bytes.
func CompareHistograms(a, b []byte) int {
	if c := cmp.Compare(histogramCount(a), histogramCount(b)); c != 0 {
		return c
	}
	if bytes.Equal(a, b) {
		return 0
	}
	return bytes.Compare(CanonicalHistogram(a), CanonicalHistogram(b))
}

// CanonicalHistogram returns record without what a chunk may add to a histogram
// or take from it: empty buckets, counter reset hints, and all of a stale marker
// but its sum. The join must not depend on whether a version has been in a chunk.
func CanonicalHistogram(record []byte) []byte {
	h, fh, err := DecodeHistogram(record)
	switch {
	case err != nil:
		return record
	case h != nil && value.IsStaleNaN(h.Sum):
		return AppendHistogram(nil, &histogram.Histogram{Sum: h.Sum})
	case h != nil:
		return withUnknownReset(AppendHistogram(nil, h.Compact(0)))
	case value.IsStaleNaN(fh.Sum):
		return AppendFloatHistogram(nil, &histogram.FloatHistogram{Sum: fh.Sum})
	default:
		return withUnknownReset(AppendFloatHistogram(nil, fh.Compact(0)))
	}
}

// histogramCount returns the count, 0 for a stale marker.
func histogramCount(record []byte) float64 {
	r := recordReader{fields.New(record)}
	isFloat := r.Byte()&histogramFloat != 0
	r.Varint()
	r.Float()
	var count float64
	if isFloat {
		r.Float()
		count = r.Float()
	} else {
		r.Uvarint()
		count = float64(r.Uvarint())
	}
	if value.IsStaleNaN(r.Float()) {
		return 0
	}
	return count
}

// withUnknownReset returns record with its counter reset hint taken back.
// Gauge histograms keep theirs. The input is not changed.
func withUnknownReset(record []byte) []byte {
	hint := hintOf(record[0])
	if hint == histogram.GaugeType || hint == histogram.UnknownCounterReset {
		return record
	}
	out := bytes.Clone(record)
	forgetReset(out)
	return out
}

// forgetReset does that in place.
func forgetReset(record []byte) {
	if hintOf(record[0]) != histogram.GaugeType {
		record[0] &^= histogramHintMask
	}
}

// recordReader reads a record's fields.
type recordReader struct{ fields.Reader }

// spans leaves out those without buckets, as some senders write them: adding histograms
// up, Prometheus takes a bucket behind such a one for another, or panics.
func (r *recordReader) spans() []histogram.Span {
	n := r.Count(2)
	if n == 0 {
		return nil
	}
	return r.appendSpans(make([]histogram.Span, 0, n), n)
}

// appendSpans reads n spans as spans does.
func (r *recordReader) appendSpans(spans []histogram.Span, n int) []histogram.Span {
	offset := int32(0)
	for range n {
		offset += int32(r.Varint())
		if length := uint32(r.Uvarint()); length > 0 {
			spans = append(spans, histogram.Span{Offset: offset, Length: length})
			offset = 0
		}
	}
	return spans
}

func (r *recordReader) varints() []int64 {
	n := r.Count(1)
	if n == 0 {
		return nil
	}
	return r.appendVarints(nil, n)
}

// appendVarints reads n varints. No branch depends on whether one has one byte or two.
func (r *recordReader) appendVarints(dst []int64, n int) []int64 {
	dst = slices.Grow(dst, n)
	out := dst[len(dst):][:n]
	src, at := r.Rest(), 0
	for i := range out {
		if at+2 <= len(src) {
			pair := uint64(binary.LittleEndian.Uint16(src[at:]))
			if pair&0x8080 != 0x8080 {
				long := pair >> 7 & 1
				u := pair&0x7f | pair>>8<<7&-long
				out[i] = int64(u>>1) ^ -int64(u&1)
				at += 1 + int(long)
				continue
			}
		}
		r.Take(uint64(at))
		out[i] = r.Varint()
		src, at = r.Rest(), 0
	}
	r.Take(uint64(at))
	return dst[:len(dst)+n]
}

func (r *recordReader) floats() []float64 {
	n := r.Count(8)
	if n == 0 {
		return nil
	}
	out := make([]float64, n)
	for i := range out {
		out[i] = r.Float()
	}
	return out
}

func (r *recordReader) end() error {
	if r.Bad() || r.Len() > 0 {
		return fmt.Errorf("%w: histogram record ends at byte %d", ErrCorrupt, r.At())
	}
	return nil
}

// AddHistogram adds h to sum, and reports whether their custom buckets differ, of which
// then only common ones are left. After an error sum is of no use.
func AddHistogram(sum, h *histogram.FloatHistogram) (merged bool, err error) {
	// Prometheus's function panics where buckets lie farther apart than an int32 holds.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("add histograms up: %v", p)
		}
	}()
	_, _, merged, err = sum.Add(h)
	return merged, err
}
