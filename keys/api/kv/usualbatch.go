package kv

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// decodeUsual reads a batch whose fields are all strings, many times faster than encoding/json.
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

func (r *usualReader) skipSpace() {
	if len(r.rest) > 0 && r.rest[0] <= ' ' {
		r.rest = bytes.TrimLeft(r.rest, " \t\r\n")
	}
}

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
		understood := o.setField(name, r.text())
		repeated := slices.ContainsFunc(seen, func(other []byte) bool { return bytes.Equal(other, name) })
		if repeated || !understood {
			r.decline()
		}
		seen = append(seen, name)
	}
	r.expect("}")
	return o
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
func (r *usualReader) text() (text []byte) {
	r.expect(`"`)
	for {
		end := literalBytes(r.rest)
		if end == len(r.rest) || r.rest[end] < ' ' {
			r.decline()
			return nil
		}
		literal, closed := r.rest[:end], r.rest[end] == '"'
		r.rest = r.rest[end+1:]
		if closed && text == nil {
			return literal
		}
		text = append(text, literal...)
		if closed {
			return text
		}
		text = utf8.AppendRune(text, r.escape())
	}
}

// escape reads what follows a backslash. It declines surrogates.
func (r *usualReader) escape() rune {
	const letters, meanings, codeBytes = `"\/bfnrt`, "\"\\/\b\f\n\r\t", len("u0000")
	if len(r.rest) >= codeBytes && r.rest[0] == 'u' {
		code, err := strconv.ParseUint(string(r.rest[1:codeBytes]), 16, 16)
		if err == nil && !utf16.IsSurrogate(rune(code)) {
			r.rest = r.rest[codeBytes:]
			return rune(code)
		}
	} else if len(r.rest) > 0 {
		if i := strings.IndexByte(letters, r.rest[0]); i >= 0 {
			r.rest = r.rest[1:]
			return rune(meanings[i])
		}
	}
	r.decline()
	return 0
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
		if (controls|quotes|backslashes)&^word&(each*0x80) != 0 {
			break
		}
	}
	for n < len(text) && text[n] >= ' ' && text[n] != '"' && text[n] != '\\' {
		n++
	}
	return n
}
