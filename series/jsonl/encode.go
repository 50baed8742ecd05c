package jsonl

import (
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series/decimal"
)

const (
	infinity      = "Infinity"
	minusInfinity = "-Infinity"
	notANumber    = "NaN"
	bitsOfNaN     = "NaN:" // and 16 hexadecimal digits
	usualNaN      = 0x7ff8000000000001

	memberNaNBits = "nan_bits"
)

// AppendLine appends the line of a series, line feed included, to dst. Values
// and timestamps (milliseconds) go together and are of the same number.
func AppendLine(dst []byte, ls labels.Labels, timestamps []int64, values []float64) []byte {
	dst = append(dst, `{"metric":{`...)
	first := true
	ls.Range(func(l labels.Label) {
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = appendString(dst, l.Name)
		dst = append(dst, ':')
		dst = appendString(dst, l.Value)
	})
	dst, unusual := appendValues(append(dst, `},"values":[`...), values)
	dst = appendTimestamps(append(dst, `],"timestamps":[`...), timestamps)
	dst = append(dst, ']')
	if unusual {
		dst = appendNaNBits(dst, values)
	}
	return append(dst, '}', '\n')
}

// appendValues appends values with commas between them, and reports whether one is an unusual NaN.
// A value that equals the one before is copied from there.
func appendValues(dst []byte, values []float64) (_ []byte, unusual bool) {
	for i := 0; i < len(values); {
		v, at := values[i], len(dst)
		if v-v == 0 {
			dst = slices.Grow(dst, decimal.Room)
			dst = dst[:at+decimal.PutGeneral((*[decimal.Room]byte)(dst[at:at+decimal.Room]), v)]
		} else {
			dst = append(dst, wordFor(v)...)
			unusual = unusual || unusualNaN(v)
		}
		dst = append(dst, ',')
		run := 1
		for i+run < len(values) && math.Float64bits(values[i+run]) == math.Float64bits(v) {
			run++
		}
		for end := at + run*(len(dst)-at); len(dst) < end; {
			dst = append(dst, dst[at:min(len(dst), at+end-len(dst))]...)
		}
		i += run
	}
	return dst[:len(dst)-min(len(values), 1)], unusual
}

// appendTimestamps appends timestamps with commas between them. Neighbours mostly differ in their
// last eight digits alone.
func appendTimestamps(dst []byte, timestamps []int64) []byte {
	const (
		lowMax = 100_000_000 // what has eight digits is below
		room   = 24          // for a timestamp and its comma
	)
	var high [8]byte // the digits before those eight
	size := 0        // of high; 0 while there are none
	base := int64(0) // what they stand for
	for _, t := range timestamps {
		if size == 0 || t < base || t >= base+lowMax {
			if t < lowMax || t >= lowMax*lowMax {
				dst = append(strconv.AppendInt(dst, t, 10), ',')
				continue
			}
			base = t - t%lowMax
			size = len(strconv.AppendInt(high[:0], t/lowMax, 10))
		}
		at := len(dst)
		dst = slices.Grow(dst, room)
		b := (*[room]byte)(dst[at : at+room])
		*(*[8]byte)(b[:]) = high
		decimal.PutEight(b[size:], uint32(t-base))
		b[size+8] = ','
		dst = dst[:at+size+9]
	}
	return dst[:len(dst)-min(len(timestamps), 1)]
}

// unusualNaN reports whether v is a NaN whose bits its value does not tell.
func unusualNaN(v float64) bool {
	bits := math.Float64bits(v)
	return v != v && bits != usualNaN && bits != value.StaleNaN
}

// appendNaNBits appends the member that has the bits of unusual NaNs.
func appendNaNBits(dst []byte, values []float64) []byte {
	separator := `,"` + memberNaNBits + `":{"`
	for i, v := range values {
		if !unusualNaN(v) {
			continue
		}
		dst = append(dst, separator...)
		separator = `,"`
		dst = append(strconv.AppendInt(dst, int64(i), 10), `":"`...)
		dst = append(strconv.AppendUint(dst, math.Float64bits(v), 16), '"')
	}
	return append(dst, '}')
}

// wordFor returns the text of a value that is not finite.
func wordFor(v float64) string {
	switch {
	case v > 0:
		return `"` + infinity + `"`
	case v < 0:
		return `"` + minusInfinity + `"`
	case value.IsStaleNaN(v):
		return "null"
	}
	return `"` + notANumber + `"`
}

// appendString appends s as a JSON string. Bytes that are not UTF-8 become
// U+FFFD; label sets have none.
func appendString(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	from := 0
	for i := 0; i < len(s); {
		c := s[i]
		if c >= ' ' && c != '"' && c != '\\' && c < utf8.RuneSelf {
			i++
			continue
		}
		if c >= utf8.RuneSelf {
			r, size := utf8.DecodeRuneInString(s[i:])
			if r == utf8.RuneError && size == 1 {
				dst = append(append(dst, s[from:i]...), "\ufffd"...)
				from = i + 1
			}
			i += size
			continue
		}
		dst = append(dst, s[from:i]...)
		switch c {
		case '"', '\\':
			dst = append(dst, '\\', c)
		case '\n':
			dst = append(dst, '\\', 'n')
		case '\t':
			dst = append(dst, '\\', 't')
		case '\r':
			dst = append(dst, '\\', 'r')
		default:
			dst = append(dst, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
		i++
		from = i
	}
	return append(append(dst, s[from:]...), '"')
}
