package intake

import (
	"bufio"
	"bytes"
	"cmp"
	"io"
)

// lineEnds decides at the end of the first line how all lines end. They end in a carriage return alone if the
// first line does, and no line feed follows within startBytes. In other texts a carriage return stays: it is
// part of a value, or white space before a line feed.
type lineEnds struct {
	known   bool
	returns bool // a carriage return alone ends a line
	err     error
}

func (e *lineEnds) read(src *bufio.Reader, p []byte) (int, error) {
	if !e.known && len(p) > 0 {
		n := e.look(src)
		if !e.known && n == 0 {
			return 0, e.err
		}
		if !e.known {
			p = p[:min(n, len(p))]
		}
	}
	if e.err != nil && src.Buffered() == 0 {
		return 0, e.err
	}
	n, err := src.Read(p)
	if e.returns {
		for i, c := range p[:n] {
			if c == '\r' {
				p[i] = '\n'
			}
		}
	}
	return n, err
}

// look looks for the end of the first line. While it is not known, what it returns is
// how many of the next bytes say nothing about it.
func (e *lineEnds) look(src *bufio.Reader) int {
	next, err := peekStart(src)
	e.err = cmp.Or(err, e.err) // Peek tells it once; it is due when the bytes before it were read
	feed, back := bytes.IndexByte(next, '\n'), bytes.IndexByte(next, '\r')
	switch {
	case feed < 0 && back < 0:
		return len(next)
	case back < 0 || feed >= 0 && feed < back:
		e.known = true
	case back > 0:
		return back
	default:
		// An editor adds a line feed at the end of a file that has none. That one does not count.
		last := err == io.EOF && feed == len(next)-1 && len(bytes.Trim(next, "\r\n")) > 0
		e.known, e.returns = true, feed < 0 || last
	}
	return 0
}

// peekStart does not wait for a slow pipe if a line with an ordinary end has arrived.
func peekStart(src *bufio.Reader) ([]byte, error) {
	next, _ := src.Peek(src.Buffered()) // It reads nothing.
	if feed := bytes.IndexByte(next, '\n'); feed >= 0 && bytes.IndexByte(next[:max(feed-1, 0)], '\r') < 0 {
		return next, nil
	}
	return src.Peek(startBytes)
}

// Line returns a line without what programs leave around it: carriage returns before
// the line feed, and the byte-order mark of a file that was added to another.
func Line(line []byte) []byte {
	if len(line) > 0 && line[0] == markUTF8[0] {
		line = bytes.TrimPrefix(line, []byte(markUTF8))
	}
	for len(line) > 0 && line[len(line)-1] == '\r' {
		line = line[:len(line)-1]
	}
	return line
}
