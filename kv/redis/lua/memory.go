package lua

import (
	"errors"
	"fmt"
	"strings"
)

// ErrMemory ends a script that holds more than Options.MemoryMax.
var ErrMemory = errors.New("the script needs more memory than the limit")

// What objects count, in bytes.
const (
	valueBytes     = 24
	fieldBytes     = 80 // with its entry in the index
	tableBytes     = 80
	functionBytes  = 64
	upvalueBytes   = 32
	coroutineBytes = 8 << 10
	depthBytes     = 128 // of Go stack
	sourceFactor   = 16  // compiled code against its source
	// sharedBytesMin is the length from which a string counts once, however often it is held.
	sharedBytesMin = 64
)

// Charge accounts for an allocation before it is made. When enough has been
// allocated, a census counts what is still reachable, so garbage costs nothing.
func (s *State) Charge(bytes int) {
	if s.credit -= bytes; s.credit < 0 {
		s.checkMemory(bytes)
	}
}

// Fit ends the script if a buffer of that size exceeds the limit by itself.
func (s *State) Fit(bytes int) {
	if bytes > s.options.MemoryMax {
		s.abort(fmt.Errorf("%w of %d MiB", ErrMemory, s.options.MemoryMax>>20))
	}
}

// NewString copies text into a string and charges for it.
func (s *State) NewString(text []byte) Value {
	s.Charge(len(text))
	return String(string(text))
}

// Substring copies text, so that it does not keep a longer string alive.
func (s *State) Substring(text string) Value {
	s.Charge(len(text))
	return String(strings.Clone(text))
}

func (s *State) checkMemory(wanted int) {
	used := s.usedBytes() + wanted
	s.credit = max(s.options.MemoryMax-used, s.options.MemoryMax/8)
	s.Fit(used)
	s.poll()
}

type census struct {
	number  uint32
	bytes   int
	pending []Value
	strings map[Value]bool
}

func (s *State) usedBytes() int {
	s.census++
	c := census{number: s.census, strings: map[Value]bool{}}
	c.visit(s.Globals.Value())
	c.visit(s.Keep...)
	c.visitThread(&s.thread)
	for started := range s.coroutines {
		c.visit(started.value())
	}
	for len(c.pending) > 0 {
		last := c.pending[len(c.pending)-1]
		c.pending = c.pending[:len(c.pending)-1]
		c.scan(last)
	}
	return c.bytes
}

func (c *census) visitThread(t *thread) {
	c.bytes += len(t.stack)*valueBytes + t.depth*depthBytes
	c.visit(t.stack[:t.top]...)
	clear(t.stack[t.top:t.peak])
}

func (c *census) visit(values ...Value) {
	for _, v := range values {
		var mark *uint32
		switch v.kind {
		case kindCell:
			c.visit(*v.cell())
		case KindString:
			if v.bits < sharedBytesMin {
				c.bytes += int(v.bits)
			} else if !c.strings[v] {
				c.strings[v] = true
				c.bytes += int(v.bits)
			}
		case KindTable:
			mark = &v.Table().census
		case KindFunction:
			mark = &v.function().census
		case KindThread:
			mark = &v.coroutine().census
		}
		if mark != nil && *mark != c.number {
			*mark = c.number
			c.pending = append(c.pending, v)
		}
	}
}

func (c *census) scan(v Value) {
	switch v.kind {
	case KindTable:
		t := v.Table()
		c.bytes += tableBytes + cap(t.array)*valueBytes + len(t.fields)*fieldBytes
		c.visit(t.array...)
		for _, f := range t.fields {
			c.visit(f.key, f.value)
		}
		if t.meta != nil {
			c.visit(t.meta.Value())
		}
	case KindFunction:
		f := v.function()
		c.bytes += functionBytes + len(f.upvalues)*upvalueBytes
		for _, upvalue := range f.upvalues {
			c.visit(*upvalue)
		}
		if f.proto != nil && f.proto.chunk.census != c.number {
			f.proto.chunk.census = c.number
			c.bytes += f.proto.chunk.bytes
		}
	case KindThread:
		c.bytes += coroutineBytes
		c.visit(v.coroutine().body)
		c.visitThread(&v.coroutine().parked)
	}
}
