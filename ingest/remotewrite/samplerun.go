package remotewrite

import (
	"encoding/binary"
	"math"
	"slices"
)

// History comes with many samples of each series. In both versions, encoders write a sample from
// 1971 to 2109 without a start timestamp in one of two forms. A run is such fields in a row:
//
//	12 10 | 09 value (8 bytes) | 10 timestamp (6 bytes)
//	12 07 |                      10 timestamp (6 bytes)   the value is 0
const (
	fullSampleBytes = 18
	zeroSampleBytes = 9
	fullSampleHead  = tagSampleV1 | (fullSampleBytes-2)<<8
	zeroSampleHead  = tagSampleV1 | (zeroSampleBytes-2)<<8
)

// countRun counts the sample fields at b[i:] that have the length of either form, and returns where they end.
func countRun(b []byte, i int) (n, end int) {
	for ; len(b)-i >= zeroSampleBytes; n++ {
		switch head := uint16(b[i]) | uint16(b[i+1])<<8; {
		case head == fullSampleHead && len(b)-i >= fullSampleBytes:
			i += fullSampleBytes
		case head == zeroSampleHead:
			i += zeroSampleBytes
		default:
			return n, i
		}
	}
	return n, i
}

// addRun adds the run at b[i:] to the last row, and returns where it has stopped. The series has
// so many samples, which are charged.
func (d *Decoder) addRun(b []byte, i, samples int) int {
	dst := d.dst
	if samples < 2 || d.discard || len(dst.Starts) > 0 {
		return i
	}
	from := len(dst.Timestamps)
	to := from + samples
	if to > min(cap(dst.Timestamps), cap(dst.Values)) {
		more := d.expectedSamples(to, len(b)) - from
		dst.Timestamps, dst.Values = slices.Grow(dst.Timestamps, more), slices.Grow(dst.Values, more)
	}
	n, size := decodeRun(dst.Timestamps[from:to], dst.Values[from:to], b[i:])
	dst.Timestamps, dst.Values = dst.Timestamps[:from+n], dst.Values[:from+n]
	dst.Rows[len(dst.Rows)-1].Samples.End = from + n
	return i + size
}

// expectedSamples returns for how many samples the batch should have capacity, if the body's first
// bytes have so many. Append alone would leave four times a large batch as garbage.
func (d *Decoder) expectedSamples(samples, bytes int) int {
	const stride = 4 // bounds the memory that is allocated before it is charged
	all := int(int64(samples) * int64(d.bodyBytes) / int64(bytes))
	for all > stride*samples { // so that the last stride is a whole one
		all = all/stride + 1
	}
	return max(samples, all+all/32)
}

// decodeRun decodes the run that begins b, as far as times has space. It returns the number of samples, and their bytes.
func decodeRun(times []int64, values []float64, b []byte) (n, size int) {
	// The last eight bytes of a field have the timestamp's tag, and the bits that say whether a byte follows.
	const timeMask, timeForm = 0x808080808080_ff_00, 0x008080808080_10_00
	const valueTag = 1<<3 | wireFixed64
	values = values[:len(times)]
	for ; n < len(times) && len(b)-size >= zeroSampleBytes; n++ {
		var value, time uint64
		short := (*[zeroSampleBytes]byte)(b[size : size+zeroSampleBytes])
		length := zeroSampleBytes
		switch head := binary.LittleEndian.Uint32(short[:]); {
		case head&0xffffff == fullSampleHead|valueTag<<16 && len(b)-size >= fullSampleBytes:
			full := (*[fullSampleBytes]byte)(b[size : size+fullSampleBytes])
			value, time = binary.LittleEndian.Uint64(full[3:]), binary.LittleEndian.Uint64(full[10:])
			length = fullSampleBytes
		case head&0xffff == zeroSampleHead:
			time = binary.LittleEndian.Uint64(short[1:])
		}
		if time&timeMask != timeForm {
			break
		}
		times[n], values[n] = int64(sixByteVarint(time>>16)), math.Float64frombits(value)
		size += length
	}
	return n, size
}
