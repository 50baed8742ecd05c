package chunks

import (
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"github.com/varve-db/varve/chunks/column"
)

// Timeline describes the timestamps of consecutive float chunks as stretches of even
// spacing. A punctual sender needs one stretch, and a few more for each missed scrape. So a
// reader decodes only the values of each series, and spells timestamps out once for all
// series of a target. The zero value is empty.
type Timeline struct {
	stretches []stretch
	count     int // timestamps
}

// stretch is the timestamps from position at up to the next stretch.
type stretch struct {
	at           int
	first, every int64
}

// Reset empties the timeline.
func (l *Timeline) Reset() { l.stretches, l.count = l.stretches[:0], 0 }

// Equal reports whether two timelines are known to have the same timestamps.
func (l *Timeline) Equal(other *Timeline) bool {
	return l.count == other.count && slices.Equal(l.stretches, other.stretches)
}

// Rhythm returns the rhythm of evenly spaced timestamps, and no rhythm for others.
func (l *Timeline) Rhythm() column.Rhythm {
	if len(l.stretches) != 1 || l.stretches[0].every <= 0 || l.stretches[0].every > 1<<60/int64(l.count) {
		return column.Rhythm{}
	}
	return column.Rhythm{First: l.stretches[0].first, Every: l.stretches[0].every}
}

// AppendTo appends the timestamps to times.
func (l *Timeline) AppendTo(times []int64) []int64 {
	from := len(times)
	times = slices.Grow(times, l.count)[:from+l.count]
	rest := times[from:]
	for _, s := range slices.Backward(l.stretches) {
		column.Rhythm{First: s.first, Every: s.every}.Fill(rest[s.at:])
		rest = rest[:s.at]
	}
	return times
}

// Decode fills values with those of a float chunk, and adds its timestamps. It gives up on
// timestamps that jitter, on damage, and where src has no room for FloatBytesMax behind its
// end. Then the timeline is void, and DecodeFloats has to decode the chunk.
func (l *Timeline) Decode(values []float64, src []byte) bool {
	var found valueScan
	if cap(src)-len(src) < FloatBytesMax || len(src) > math.MaxInt32 || !found.scan(values, src) {
		return false
	}
	src = src[:len(src)+FloatBytesMax]
	var t, delta int64
	previous := 0
	for k, b := range found.bends[:found.count] {
		u := binary.LittleEndian.Uint64(src[b.offset+1:]) & floatHeaders[src[b.offset]].timeMask
		dod, at := int64(u>>1)^-int64(u&1), int(b.sample)
		switch {
		case k < 2 && at != k:
			return false
		case k == 0:
			t = dod
		default:
			t += int64(at-previous)*delta + dod
			delta += dod
		}
		l.extend(l.count+at, t, delta)
		previous = at
	}
	l.count += len(values)
	return found.count >= min(len(values), 2)
}

// AddTimes adds some timestamps if they are evenly spaced, and reports whether they are.
func (l *Timeline) AddTimes(times []int64) bool {
	next, every := times[0], times[min(1, len(times)-1)]-times[0]
	i, differ := 0, int64(0)
	for ; i+2 <= len(times); i += 2 {
		differ |= (times[i] - next) | (times[i+1] - next - every)
		next += 2 * every
	}
	if differ != 0 || i < len(times) && times[i] != next {
		return false
	}
	l.AddEven(column.Rhythm{First: times[0], Every: every}, len(times))
	return true
}

// AddEven adds n timestamps of an exact rhythm.
func (l *Timeline) AddEven(rhythm column.Rhythm, n int) {
	for k := range min(n, 2) {
		l.extend(l.count+k, rhythm.At(k), rhythm.Every)
	}
	l.count += n
}

// extend takes in timestamp t at a position. Those behind it follow at a distance of delta,
// until the next call.
func (l *Timeline) extend(at int, t, delta int64) {
	if n := len(l.stretches); n > 0 {
		last := &l.stretches[n-1]
		if at == last.at+1 {
			last.every = t - last.first
		}
		if t == last.first+int64(at-last.at)*last.every {
			return
		}
	}
	l.stretches = append(l.stretches, stretch{at, t, delta})
}

// bendsMax bounds the samples of a chunk that change the distance of timestamps. The first
// two always do.
const bendsMax = 16

// valueScan is what a pass over the values of a chunk has found.
type valueScan struct {
	bends [bendsMax]struct{ sample, offset int32 }
	count int
}

// scan fills values from src, which has room behind its end, and notes the samples that
// have a delta of delta.
func (s *valueScan) scan(values []float64, src []byte) bool {
	var bits uint64
	at := 0
	for i := 0; i < len(values); {
		if at >= len(src) || s.count == bendsMax {
			return false
		}
		sample := src[at : at+FloatBytesMax]
		if h := &floatHeaders[sample[0]]; sample[0]&7 != 0 {
			if h.size == 0 {
				return false
			}
			s.bends[s.count].sample, s.bends[s.count].offset = int32(i), int32(at)
			s.count++
			bits ^= binary.LittleEndian.Uint64(sample[h.value:]) & h.valueMask << (h.shift & 63)
			values[i] = math.Float64frombits(bits)
			i, at = i+1, at+int(h.size)
			continue
		}
		var n int
		n, at, bits = scanEven(values[i:], src, at, bits)
		i += n
	}
	return at == len(src)
}

// evenHeaders has what scanEven needs of floatHeaders. A product is cheaper than a shift.
var evenHeaders = func() (table struct{ masks, scales, sizes [256]uint64 }) {
	for i, h := range floatHeaders {
		table.masks[i], table.scales[i], table.sizes[i] = h.valueMask, 1<<h.shift, uint64(h.size)
	}
	return table
}()

// scanEven decodes the values from offset at on, as long as they have no delta of delta.
// It returns their number, the next offset and the last bits. src has room behind its end.
//
//go:noinline
func scanEven(values []float64, src []byte, at int, bits uint64) (n, next int, last uint64) {
	table, start := &evenHeaders, unsafe.Pointer(unsafe.SliceData(src))
	for ; uint(n) < uint(len(values)) && uint(at) < uint(len(src)); n++ {
		header := src[at]
		if header&7 != 0 {
			break
		}
		word := (*[8]byte)(unsafe.Add(start, at+1)) // a bounds check would cost a third of the loop
		bits ^= binary.LittleEndian.Uint64(word[:]) & table.masks[header] * table.scales[header]
		values[n] = math.Float64frombits(bits)
		at += int(table.sizes[header])
	}
	return n, at, bits
}
