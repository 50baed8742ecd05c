package influx

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// quotedBytesMax is how far a string that has line feeds may reach into the next
// lines. It bounds what a quotation mark too many can cost.
const quotedBytesMax = 64 << 10

// Split returns the length of the first line of b, its line feed included; -1
// when b has none that ends it. A line feed inside of a quoted string does not.
func Split(b []byte) int {
	n := bytes.IndexByte(b, '\n')
	if n < 0 || bytes.IndexByte(b[:n], '"') < 0 || trimLeft(b)[0] == '#' {
		return lengthWith(n)
	}
	// Only behind an equals sign does a quotation mark open a string.
	quoted, opens := false, false
	i := fieldsAt(b[:n])
	for ; i < len(b) && i <= n+quotedBytesMax; i++ {
		c := b[i]
		switch {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted && opens
		case c == '\n' && !quoted:
			return i + 1
		}
		opens = c == '='
	}
	if i > n+quotedBytesMax {
		return n + 1
	}
	return -1
}

func lengthWith(n int) int {
	if n < 0 {
		return -1
	}
	return n + 1
}

// fieldsAt returns where the fields of a line start: quotation marks before that
// are ordinary bytes.
func fieldsAt(line []byte) int {
	start := len(line) - len(trimLeft(line))
	return start + indexUnescaped(line[start:], ' ')
}

// indexUnescaped returns the index of the first c that no backslash precedes, len(b)
// when there is none. A backslash before another one escapes nothing, as InfluxDB reads
// it: in \\, the second escapes the comma.
func indexUnescaped(b []byte, c byte) int {
	for from := 0; ; {
		n := bytes.IndexByte(b[from:], c)
		if n < 0 {
			return len(b)
		}
		n += from
		if n == 0 || b[n-1] != '\\' {
			return n
		}
		from = n + 1
	}
}

// swallowsTag reports whether a tag's value runs on into the next tag, as in drive=F:\\,host=w1.
// Its sender has meant one backslash at the value's end. InfluxDB refuses such a line too.
func swallowsTag(value []byte) bool {
	_, rest, found := bytes.Cut(value, []byte(`\\,`))
	return found && indexUnescaped(rest, '=') < len(rest)
}

// ordinaryBytes returns a number of leading bytes of which none is a comma, a space, an equals sign or a backslash.
// It looks at eight bytes at a time, and leaves the last few to the caller.
func ordinaryBytes(b []byte) (n int) {
	const each = 0x0101010101010101
	for ; n+8 <= len(b); n += 8 {
		word := binary.LittleEndian.Uint64(b[n:])
		commas := (word ^ each*',') - each
		spaces := (word ^ each*' ') - each
		signs := (word ^ each*'=') - each
		backslashes := (word ^ each*'\\') - each
		if found := (commas | spaces | signs | backslashes) &^ word & (each * 0x80); found != 0 {
			return n + bits.TrailingZeros64(found)/8 // A borrow only marks later bytes.
		}
	}
	return n
}

// isEscaped reports whether a backslash before c, in a name or a tag's value, goes away.
func isEscaped(c byte) bool { return c == ' ' || c == ',' || c == '=' }

// unescape returns s, a name or a tag's value, without the backslashes that
// escape something. It appends to *buf where there are any.
func unescape(s []byte, buf *[]byte) []byte {
	n := bytes.IndexByte(s, '\\')
	if n < 0 {
		return s
	}
	start := len(*buf)
	out := *buf
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && isEscaped(s[i+1]) {
			i++
		}
		out = append(out, s[i])
	}
	*buf = out
	return out[start:len(out):len(out)]
}

func trimLeft(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	return b
}

func isASCII(b []byte) bool {
	const high = 0x8080808080808080
	var x uint64
	for ; len(b) >= 8; b = b[8:] {
		x |= binary.LittleEndian.Uint64(b)
	}
	for _, c := range b {
		x |= uint64(c)
	}
	return x&high == 0
}

// sortKey is the start of a name as a number that sorts as names do.
func sortKey(name []byte) uint64 {
	if len(name) >= 8 {
		return binary.BigEndian.Uint64(name)
	}
	var key uint64
	for i, c := range name {
		key |= uint64(c) << (56 - 8*i)
	}
	return key
}
