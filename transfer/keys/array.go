package keys

import (
	"bytes"
	"errors"
	"fmt"
	"io"
)

const space = " \t\r\n"

// enterArray moves into an array of objects if the text begins with one. A bad line such as
// [1,2] is none.
func (r *lineReader) enterArray() {
	start, _ := r.text.Peek(r.text.Size()) // the next read reports an error
	rest, opens := bytes.CutPrefix(bytes.TrimLeft(start, space), []byte("["))
	if first := bytes.TrimLeft(rest, space); !opens || len(first) == 0 || first[0] != '{' && first[0] != ']' {
		return
	}
	passed := len(start) - len(rest)
	r.number += bytes.Count(start[:passed], []byte("\n"))
	r.inArray = true
	_, _ = r.text.Discard(passed) // they are in the buffer
}

// nextItem returns the next item of the array as a line, or nil if it is blank. Behind the
// array's end the text is read as lines.
func (r *lineReader) nextItem() (*line, error) {
	l := &line{}
	r.buffer = r.buffer[:0]
	for item := (itemScanner{}); ; {
		b, err := r.text.ReadByte()
		if errors.Is(err, io.EOF) {
			r.inArray = false
			if l.bytes == 0 {
				l.number = r.number + 1
			}
			l.fault = errors.New("the file ends before the ] of its array")
			return l, nil
		}
		if err != nil {
			return nil, err
		}
		if item.ends(b) {
			r.inArray = b == ','
			break
		}
		if l.bytes == 0 {
			l.number = r.number + 1
		}
		if b == '\n' {
			r.number++
		}
		if l.bytes == 0 && bytes.IndexByte([]byte(space), b) >= 0 {
			continue
		}
		if l.bytes++; l.bytes <= lineBytesMax {
			r.buffer = append(r.buffer, b)
		}
	}
	switch {
	case l.bytes == 0:
		return nil, nil
	case l.bytes > lineBytesMax:
		l.fault = fmt.Errorf("it has %d bytes, the limit is %d", l.bytes, lineBytesMax)
	default:
		l.fault = l.decode(r.buffer)
	}
	return l, nil
}

// itemScanner finds the end of an item without parsing it, so that a bad one costs no other.
type itemScanner struct {
	depth             int
	inString, escaped bool
}

// ends reports whether b is the comma or bracket behind the item.
func (s *itemScanner) ends(b byte) bool {
	switch {
	case s.escaped:
		s.escaped = false
	case s.inString:
		s.escaped = b == '\\'
		s.inString = b != '"' && b != '\n'
	case b == '"':
		s.inString = true
	case s.depth == 0 && (b == ',' || b == ']'):
		return true
	case b == '{' || b == '[':
		s.depth++
	case b == '}' || b == ']':
		s.depth = max(s.depth-1, 0)
	}
	return false
}
