package kv

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"math/bits"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// decodeUsual reads a batch as JSON encoders write it, many times faster than encoding/json.
// It declines all other text, and a batch of more than most operations. decodeStrictly then
// decides, and words the error. The decoded values may refer to body.
func decodeUsual(body []byte, most int) (operations []operation, ok bool) {
	if !utf8.Valid(body) {
		return nil, false
	}
	r := usualReader{rest: body}
	r.expect("{", `"operations"`, ":", "[")
	for more := true; more; more = r.skip(",") {
		if len(operations) == most {
			return nil, false
		}
		operations = append(operations, r.operation())
	}
	r.expect("]", "}")
	r.skipSpace()
	return operations, !r.declined && len(r.rest) == 0
}

// usualReader reads JSON. Once it has declined, it has no text left, which ends all loops.
type usualReader struct {
	rest     []byte
	declined bool
}

func (r *usualReader) decline() { r.rest, r.declined = nil, true }

func (r *usualReader) skipSpace() { r.rest = r.rest[endOfSpace(r.rest, 0):] }

// skip passes a token if it comes next.
func (r *usualReader) skip(token string) (found bool) {
	r.skipSpace()
	r.rest, found = bytes.CutPrefix(r.rest, []byte(token))
	return found
}

func (r *usualReader) expect(tokens ...string) {
	for _, token := range tokens {
		if !r.skip(token) {
			r.decline()
		}
	}
}

func (r *usualReader) operation() (o operation) {
	seen := make([][]byte, 0, 8)
	r.expect("{")
	for more := true; more; more = r.skip(",") {
		name := r.text()
		r.expect(":")
		understood := r.field(&o, name)
		repeated := slices.ContainsFunc(seen, func(other []byte) bool { return bytes.Equal(other, name) })
		if repeated || !understood {
			r.decline()
		}
		seen = append(seen, name)
	}
	r.expect("}")
	return o
}

// field reads what follows a name into o, and reports whether that is understood.
func (r *usualReader) field(o *operation, name []byte) bool {
	r.skipSpace()
	switch {
	case byteAt(r.rest, 0) == '"':
		return o.setField(name, r.text())
	case r.skip("null"): // The field counts as missing, but its name must be known.
		return new(operation).setField(name, nil)
	}
	end := endOfValue(r.rest, 0, 0)
	if end == notJSON || string(name) != "value" {
		return false
	}
	value := r.rest[:end]
	r.rest = r.rest[end:]
	return o.setField(name, value)
}

// setField sets a field to text. It refuses an unknown name, a second value and wrong base64.
func (o *operation) setField(name, text []byte) bool {
	hadValue := o.decoded != nil
	switch string(name) {
	case "op":
		o.Op = string(text)
	case "key":
		o.Key = new(string(text))
	case "key64":
		o.Key64 = new(string(text))
	case "value":
		o.decoded = slices.Clip(text)
		return !hadValue
	case "value64":
		value := make([]byte, base64.StdEncoding.DecodedLen(len(text)))
		size, err := base64.StdEncoding.Decode(value, text)
		o.decoded = value[:size]
		return !hadValue && err == nil
	case "ttl":
		o.TTL = new(string(text))
	case "content_type":
		o.ContentType = string(text)
	case "if_match":
		o.IfMatch = new(string(text))
	case "if_none_match":
		o.IfNoneMatch = new(string(text))
	default:
		return false
	}
	return true
}

// text reads a string. One without escapes refers to the body.
func (r *usualReader) text() []byte {
	r.skipSpace()
	end := endOfString(r.rest, 0)
	if end == notJSON {
		r.decline()
		return nil
	}
	text := r.rest[1 : end-1]
	r.rest = r.rest[end:]
	if bytes.IndexByte(text, '\\') < 0 {
		return text
	}
	return unescapeJSON(text)
}

const (
	escapeLetters  = `"\/bfnrt`
	escapeMeanings = "\"\\/\b\f\n\r\t"
	codeUnitBytes  = len(`\u0000`)
)

// unescapeJSON decodes the inside of a string that endOfString has accepted.
func unescapeJSON(text []byte) []byte {
	plain := make([]byte, 0, len(text))
	for {
		end := literalBytes(text)
		plain = append(plain, text[:end]...)
		if end == len(text) {
			return plain
		}
		meaning, size := decodeEscape(text[end:])
		plain = utf8.AppendRune(plain, meaning)
		text = text[end+size:]
	}
}

// decodeEscape reads a valid escape. Half of a surrogate pair becomes U+FFFD, as in encoding/json.
func decodeEscape(text []byte) (meaning rune, size int) {
	first, ok := codeUnit(text)
	if !ok {
		return rune(escapeMeanings[strings.IndexByte(escapeLetters, text[1])]), len(`\n`)
	}
	if !utf16.IsSurrogate(first) {
		return first, codeUnitBytes
	}
	second, _ := codeUnit(text[codeUnitBytes:]) // Python writes each emoji as such a pair.
	if meaning = utf16.DecodeRune(first, second); meaning != utf8.RuneError {
		return meaning, 2 * codeUnitBytes
	}
	return utf8.RuneError, codeUnitBytes
}

// codeUnit reads an escape such as \u00e4, if text begins with one.
func codeUnit(text []byte) (_ rune, ok bool) {
	if len(text) < codeUnitBytes || text[0] != '\\' || text[1] != 'u' {
		return 0, false
	}
	var code [2]byte
	_, err := hex.Decode(code[:], text[2:codeUnitBytes])
	return rune(binary.BigEndian.Uint16(code[:])), err == nil
}

// literalBytes returns how many bytes precede the first quote, backslash or control character.
func literalBytes(text []byte) (n int) {
	const each uint64 = 0x0101010101010101
	for ; n+8 <= len(text); n += 8 {
		// A subtraction sets the high bit of an ASCII byte only if some byte is below the subtrahend.
		word := binary.LittleEndian.Uint64(text[n:])
		controls := word - each*' '
		quotes := (word ^ each*'"') - each
		backslashes := (word ^ each*'\\') - each
		if found := (controls | quotes | backslashes) &^ word & (each * 0x80); found != 0 {
			return n + bits.TrailingZeros64(found)/8 // A borrow only marks later bytes.
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}
