package resp

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
)

// Limits of a request.
const (
	ArgumentsMax     = 1 << 24
	ArgumentBytesMax = 64 << 20
	LineBytesMax     = 64 << 10

	guestArgumentsMax     = 10
	guestArgumentBytesMax = 16 << 10
)

// ProtocolError is a request after which the connection cannot be read further.
type ProtocolError string

// Error returns the text for the client.
func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// Parser splits a connection's bytes into requests. The zero Parser works.
type Parser struct {
	// Args is the last request; it points into the input. It is empty after an empty line.
	Args [][]byte
	// Guest applies the smaller limits of a client that has not authenticated.
	Guest bool
	// CountMax replaces ArgumentsMax if it is not 0.
	CountMax int

	// Wanted is the least length of an incomplete request, as far as its headers have told.
	Wanted int

	// An incomplete request is checked up to here, and lacks so many arguments.
	checked, missing int
}

// Next reads the first request of input and returns its length. It returns 0 for
// an incomplete one; the next input must then begin with the same bytes.
func (p *Parser) Next(input []byte) (int, error) {
	p.Args, p.Wanted = p.Args[:0], 0
	if len(input) == 0 {
		return 0, nil
	} else if input[0] != '*' {
		return p.inline(input)
	}
	if p.missing > 0 {
		if end, err := p.arguments(input, p.checked, p.missing); end == 0 {
			return 0, err
		}
		p.Args = p.Args[:0]
	}
	count, at, ok := header(input, 0)
	switch {
	case at == 0 && ok:
		return 0, nil
	case !ok:
		return 0, ProtocolError("invalid multibulk length")
	case count > cmp.Or(p.CountMax, ArgumentsMax):
		return 0, ProtocolError(fmt.Sprintf("invalid multibulk length: the limit is %d arguments", cmp.Or(p.CountMax, ArgumentsMax)))
	case count > guestArgumentsMax && p.Guest:
		return 0, ProtocolError("unauthenticated multibulk length")
	}
	return p.arguments(input, at, count)
}

func (p *Parser) arguments(input []byte, at, count int) (int, error) {
	for ; count > 0; count-- {
		if at < len(input) && input[at] != '$' {
			return 0, ProtocolError("expected '$', got '" + string(input[at:at+1]) + "'")
		}
		size, start, ok := header(input, at)
		switch {
		case !ok || size < 0:
			return 0, ProtocolError("invalid bulk length")
		case size > ArgumentBytesMax:
			return 0, ProtocolError(fmt.Sprintf("invalid bulk length: the limit is %d MiB", ArgumentBytesMax>>20))
		case size > guestArgumentBytesMax && p.Guest:
			return 0, ProtocolError("unauthenticated bulk length")
		case start == 0 || start+size+2 > len(input):
			p.checked, p.missing = at, count
			p.Wanted = start + size + 2
			return 0, nil
		}
		p.Args = append(p.Args, input[start:start+size:start+size])
		at = start + size + 2
	}
	p.missing = 0
	return at, nil
}

// header reads a type byte, a number and a line end. end is 0 if they are incomplete.
func header(input []byte, at int) (number, end int, ok bool) {
	sign, first := 1, at+1
	if first < len(input) && input[first] == '-' {
		sign, first = -1, first+1
	}
	for i := first; i+1 < len(input); i++ {
		digit := input[i] - '0'
		if input[i] == '\r' {
			return sign * number, i + 2, i > first
		} else if digit > 9 || i-first > 17 || i > first && number == 0 {
			return 0, 0, false
		}
		number = number*10 + int(digit)
	}
	return 0, 0, true
}

const blanks = " \t\r\v\f"

// inline reads a line of words, as typed into telnet or piped from a text file.
func (p *Parser) inline(input []byte) (int, error) {
	end := bytes.IndexByte(input[:min(len(input), LineBytesMax)], '\n')
	if end < 0 && len(input) >= LineBytesMax {
		return 0, ProtocolError("too big inline request")
	} else if end < 0 {
		return 0, nil
	}
	line := input[:end]
	for line = bytes.TrimLeft(line, blanks); len(line) > 0; line = bytes.TrimLeft(line, blanks) {
		n := bytes.IndexAny(line, blanks+`"'`)
		if n < 0 {
			n = len(line)
		}
		word, ok := line[:n:n], true
		if line = line[n:]; len(line) > 0 && (line[0] == '"' || line[0] == '\'') {
			word, line, ok = unquote(word, line)
		}
		if !ok {
			return 0, ProtocolError("unbalanced quotes in request")
		}
		p.Args = append(p.Args, word)
	}
	return end + 1, nil
}

var escapes = [256]byte{'n': '\n', 'r': '\r', 't': '\t', 'b': '\b', 'a': '\a'}

// unquote appends the quoted text at the start of line to word. A blank must follow it.
func unquote(word, line []byte) (_, rest []byte, ok bool) {
	quote := line[0]
	for i := 1; i < len(line); i++ {
		b := line[i]
		if b == quote {
			rest = line[i+1:]
			return word, rest, len(rest) == 0 || bytes.ContainsAny(rest[:1], blanks)
		}
		if b == '\\' && i+1 < len(line) && (quote == '"' || line[i+1] == quote) {
			i++
			if b = line[i]; escapes[b] != 0 {
				b = escapes[b]
			} else if b == 'x' && i+2 < len(line) {
				if code, err := strconv.ParseUint(string(line[i+1:i+3]), 16, 8); err == nil {
					b, i = byte(code), i+2
				}
			}
		}
		word = append(word, b)
	}
	return nil, nil, false
}

// AppendRequest appends a request with these arguments.
func AppendRequest[T string | []byte](out []byte, args ...T) []byte {
	out = append(strconv.AppendInt(append(out, '*'), int64(len(args)), 10), "\r\n"...)
	for _, arg := range args {
		out = append(strconv.AppendInt(append(out, '$'), int64(len(arg)), 10), "\r\n"...)
		out = append(append(out, arg...), "\r\n"...)
	}
	return out
}
