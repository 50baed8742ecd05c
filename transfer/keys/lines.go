package keys

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/varve-db/varve/internal/intake"
	"github.com/varve-db/varve/internal/strict"
)

// lineBytesMax holds the largest value of a memory keyspace with every byte escaped.
const lineBytesMax = 400 << 20

// line is one line of an import.
type line struct {
	Row
	part
	// Given is the value: text, or other JSON, which is stored as it stands.
	Given json.RawMessage `json:"value"`
	TTL   string          `json:"ttl"`

	number int
	bytes  int
	fault  error
}

// lineReader decodes the lines that are not blank. A bad line has its fault.
type lineReader struct {
	text    *bufio.Reader
	number  int
	buffer  []byte
	ahead   *line
	inArray bool // the next bytes are an item of a JSON array
}

// next returns io.EOF after the last line.
func (r *lineReader) next() (*line, error) {
	if l := r.ahead; l != nil {
		r.ahead = nil
		return l, nil
	}
	for {
		if r.inArray {
			if l, err := r.nextItem(); l != nil || err != nil {
				return l, err
			}
			continue
		}
		size, err := r.read()
		if err != nil {
			return nil, err
		}
		r.number++
		l := &line{number: r.number, bytes: size}
		if size > lineBytesMax {
			l.fault = fmt.Errorf("it has %d bytes, the limit is %d", size, lineBytesMax)
			return l, nil
		}
		if text := bytes.TrimSpace(intake.Line(r.buffer)); len(text) > 0 {
			l.fault = l.decode(text)
			return l, nil
		}
	}
}

// read fills the buffer with a line, unless that is too long, and returns the line's size.
func (r *lineReader) read() (size int, err error) {
	r.buffer = r.buffer[:0]
	for {
		some, err := r.text.ReadSlice('\n')
		if size += len(some); size <= lineBytesMax {
			r.buffer = append(r.buffer, some...)
		}
		if errors.Is(err, io.EOF) && size > 0 {
			return size, nil
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return size, err
		}
	}
}

func (l *line) decode(text []byte) error {
	if !utf8.Valid(text) {
		return errors.New("it is not UTF-8: save the file as UTF-8, and give other bytes as key64 and value64")
	}
	if err := strict.Decode(text, l); errors.Is(err, strict.ErrTrailing) {
		return errors.New("it goes on after its object: write one object a line, or one array of all")
	} else if err != nil {
		return fmt.Errorf(`it is no object like {"key":"k","value":"v"}: %w`, err)
	}
	if string(l.Given) == "null" {
		return errors.New(`its value is null: write "" for an empty one`)
	}
	if l.Given != nil && (l.Given[0] != '"' || json.Unmarshal(l.Given, &l.Value) != nil) {
		l.Value = new(string(l.Given))
	}
	values := l.types()
	for _, given := range []bool{l.Value != nil, l.Value64 != nil, l.Size > 0} {
		if given {
			values++
		}
	}
	switch {
	case l.Part64 != nil:
		return nil
	case (l.Key == nil) == (l.Key64 == nil):
		return errors.New("it needs exactly one of key and key64")
	case values != 1:
		return errors.New("it needs exactly one of value, value64 and size, or of hash, set and zset")
	case l.types() > 0 && l.ContentType != "":
		return errors.New("only a value has a content_type")
	case l.TTL != "" && l.Expires != "":
		return errors.New("it has both ttl and expires")
	}
	return nil
}

// expiry reads RFC 3339, also with a space for its T or without the colon of its offset.
func (l *line) expiry() (time.Time, error) {
	text := strings.Replace(l.Expires, " ", "T", 1)
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at, nil
	}
	return time.Parse("2006-01-02T15:04:05Z0700", text)
}

// partReader reads a large value from the lines that follow its row.
type partReader struct {
	lines *lineReader
	left  int64
	rest  []byte
	fault error // of the parts
}

// Read implements io.Reader.
func (p *partReader) Read(to []byte) (int, error) {
	for len(p.rest) == 0 {
		if p.fault != nil {
			return 0, p.fault
		}
		if p.left == 0 {
			return 0, io.EOF
		}
		l, err := p.lines.next()
		if err != nil || l.fault != nil || l.Part64 == nil || int64(len(l.Part64)) > p.left {
			p.lines.ahead, p.fault = l, fmt.Errorf("the parts of the value end %d bytes early", p.left)
			continue
		}
		p.rest, p.left = l.Part64, p.left-int64(len(l.Part64))
	}
	n := copy(to, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}
