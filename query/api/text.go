package api

import (
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series/decimal"
)

const hexDigits = "0123456789abcdef"

// escaping says what of a string may not stand in JSON as it is.
type escaping uint8

const (
	// escapePlain is for label sets: quotes, backslashes and control characters.
	escapePlain escaping = iota
	// escapeHTML is for everything else: also <, > and &, and U+2028 and U+2029.
	escapeHTML
)

// appendString appends s as a JSON string. What is not UTF-8 becomes U+FFFD.
func appendString(dst []byte, s string, how escaping) []byte {
	dst = append(dst, '"')
	if how == escapePlain && isPlain(s) {
		return append(append(dst, s...), '"')
	}
	start := 0
	for i := 0; i < len(s); {
		c := s[i]
		if c < utf8.RuneSelf {
			if c >= ' ' && c != '"' && c != '\\' && (how == escapePlain || c != '<' && c != '>' && c != '&') {
				i++
				continue
			}
			dst = append(dst, s[start:i]...)
			dst = appendEscaped(dst, c)
			i++
			start = i
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			dst = append(append(dst, s[start:i]...), `\ufffd`...)
			start = i + size
		case how == escapeHTML && (r == '\u2028' || r == '\u2029'):
			dst = append(append(dst, s[start:i]...), `\u202`...)
			dst = append(dst, hexDigits[r&0xf])
			start = i + size
		}
		i += size
	}
	return append(append(dst, s[start:]...), '"')
}

// isPlain reports whether s is of at least four bytes and needs no escaping as a label,
// as nearly all do. It looks at eight bytes at a time, the last ones twice.
func isPlain(s string) bool {
	n := len(s)
	if n < 8 {
		return n >= 4 && !special(uint64(load4(s))|uint64(load4(s[n-4:]))<<32)
	}
	for i := 0; i < n-8; i += 8 {
		if special(load8(s[i:])) {
			return false
		}
	}
	return !special(load8(s[n-8:]))
}

// special reports whether one of eight bytes is a control character, a quote, a
// backslash or not ASCII.
func special(x uint64) bool {
	const each, high = 0x0101010101010101, 0x8080808080808080
	quote, backslash := x^'"'*each, x^'\\'*each
	// Subtracting sets the high bit of a byte that is smaller; a borrow may set that of
	// the next one too, but never clears one.
	found := (x-' '*each)&^x | (quote-each)&^quote | (backslash-each)&^backslash | x
	return found&high != 0
}

func load4(s string) uint32 {
	_ = s[3]
	return uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24
}

func load8(s string) uint64 { return uint64(load4(s)) | uint64(load4(s[4:]))<<32 }

func appendEscaped(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\n':
		return append(dst, `\n`...)
	case '\r':
		return append(dst, `\r`...)
	case '\t':
		return append(dst, `\t`...)
	default:
		return append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xf])
	}
}

// appendStrings appends a JSON array of strings.
func appendStrings(dst []byte, list []string) []byte {
	return appendList(dst, list, func(dst []byte, s *string) []byte { return appendString(dst, *s, escapeHTML) })
}

// appendLabels appends a label set as a JSON object.
func appendLabels(dst []byte, set labels.Labels) []byte {
	dst = append(dst, '{')
	first := true
	set.Range(func(l labels.Label) {
		if !first {
			dst = append(dst, ',')
		}
		first = false
		dst = appendString(dst, l.Name, escapePlain)
		dst = append(dst, ':')
		dst = appendString(dst, l.Value, escapePlain)
	})
	return append(dst, '}')
}

// labelTexts writes label sets one after the other, and copies what a set has in common
// with the one before: most, where series stand in order.
type labelTexts struct {
	before []labelText // the set before, which stands in the same text
}

// labelText is a label and its place, with the comma before it.
type labelText struct {
	labels.Label
	from, to int
}

// forget is called when another text begins.
func (t *labelTexts) forget() { t.before = t.before[:0] }

func (t *labelTexts) append(dst []byte, set labels.Labels) []byte {
	dst = append(dst, '{')
	at, same := 0, 0 // the labels passed, and those at their end that are to be copied
	repeat := func() {
		if same == 0 {
			return
		}
		run := t.before[at-same : at]
		moved := len(dst) - run[0].from
		dst = append(dst, dst[run[0].from:run[same-1].to]...)
		for i := range run {
			run[i].from, run[i].to = run[i].from+moved, run[i].to+moved
		}
		same = 0
	}
	set.Range(func(l labels.Label) {
		if at < len(t.before) && l.Value == t.before[at].Value && l.Name == t.before[at].Name {
			at, same = at+1, same+1
			return
		}
		repeat()
		from := len(dst)
		if at > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendString(dst, l.Name, escapePlain), ':')
		dst = appendString(dst, l.Value, escapePlain)
		if at == len(t.before) {
			t.before = append(t.before, labelText{})
		}
		t.before[at] = labelText{l, from, len(dst)}
		at++
	})
	repeat()
	t.before = t.before[:at]
	return append(dst, '}')
}

// appendValue appends a sample's value as a JSON string, with the shortest digits
// that give the value back: an exponent below 1e-6 and from 1e21.
func appendValue(dst []byte, v float64) []byte {
	if n := int64(v); math.Float64bits(float64(n)) == math.Float64bits(v) && uint64(n) < 100 {
		if n < 10 {
			return append(dst, '"', byte('0'+n), '"')
		}
		return append(dst, '"', byte('0'+n/10), byte('0'+n%10), '"')
	}
	return append(decimal.Append(append(dst, '"'), v), '"')
}

// appendTime appends milliseconds as seconds, with three digits of a fraction
// that is not zero.
func appendTime(dst []byte, ms int64) []byte {
	whole, rest := ms/1000, ms%1000
	if ms < 0 {
		dst, rest = append(dst, '-'), -rest
	}
	at := len(dst)
	dst = slices.Grow(dst, decimal.Room)
	dst = dst[:at+decimal.PutDigits(dst[at:at+decimal.Room], magnitude(whole))]
	if rest != 0 {
		dst = append(dst, '.', byte('0'+rest/100), byte('0'+rest/10%10), byte('0'+rest%10))
	}
	return dst
}

func magnitude(n int64) uint64 {
	if n < 0 {
		return uint64(-n)
	}
	return uint64(n)
}

// appendNumber appends f as a JSON number; what JSON has no number for becomes null.
func appendNumber(dst []byte, f float64) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return append(dst, "null"...)
	}
	if abs := math.Abs(f); abs == 0 || abs >= 1e-6 && abs < 1e21 {
		return strconv.AppendFloat(dst, f, 'f', -1, 64)
	}
	from := len(dst)
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	if n := len(dst); n-from >= 4 && dst[n-4] == 'e' && dst[n-3] == '-' && dst[n-2] == '0' {
		dst[n-2] = dst[n-1] // e-09 is e-9
		dst = dst[:n-1]
	}
	return dst
}

// appendFixed appends a scalar's value as a JSON string; unlike a sample's it
// never has an exponent.
func appendFixed(dst []byte, v float64) []byte {
	return append(strconv.AppendFloat(append(dst, '"'), v, 'f', -1, 64), '"')
}
