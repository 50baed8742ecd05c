package index

import (
	"encoding/binary"
	"math"
	"sync"
	"sync/atomic"
)

// link says which series followed another one in an earlier request, and how the
// spelling of its labels differs from that one's. It lasts as long as both series.
type link uint64

func newLink(next Ref, step uint32) link { return link(step)<<32 | link(next) }

func (l link) next() Ref    { return Ref(uint32(l)) }
func (l link) step() uint32 { return uint32(l >> 32) }

func (e *entry) link() link { return link(e.follower.Load()) }

// learn adds the step to a link, unless that has changed meanwhile.
func (e *entry) learn(l link, step uint32) {
	e.follower.CompareAndSwap(uint64(l), uint64(newLink(l.next(), step)))
}

// steps are the differences between the spellings of series that follow one
// another. Targets of a kind name their metrics in one order, so that thousands of
// them share the steps of one. A step is, again and again,
//
//	copied    u16  bytes that are the same in both
//	dropped   u16  bytes of the last spelling that the next one has not
//	inserted  u16  bytes that follow, which the last spelling has not
//
// and what the last spelling has left is the same in both.
type steps struct {
	texts atomic.Pointer[[]string] // by number; 0 is none

	mu       sync.Mutex
	numbers  map[string]uint32
	bytes    int
	bytesMax int
	closed   bool // no link gets a step while a sweep takes them from all links
}

const (
	stepHeader = 6
	// stepsBytesMax bounds what the steps take. Series that have none any more are
	// compared label by label.
	stepsBytesMax = 8 << 20
	stepOverhead  = 64 // of a step in the slice and the map, about
	// stepRefused marks a link whose step found no room, so that it is not computed for each sample.
	stepRefused = math.MaxUint32
)

// get returns step number n.
func (s *steps) get(n uint32) string { return (*s.texts.Load())[n] }

// learn returns the number of the step from one spelling to the next, or stepRefused.
// While the steps are closed it returns 0.
func (s *steps) learn(last, next []byte) uint32 {
	if len(last) > math.MaxUint16 || len(next) > math.MaxUint16 {
		return stepRefused
	}
	var scratch [1024]byte
	return s.put(appendStep(scratch[:0], last, next))
}

func (s *steps) put(step []byte) uint32 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return 0
	}
	if n, known := s.numbers[string(step)]; known {
		return n
	}
	if s.bytes >= s.bytesMax {
		return stepRefused
	}
	texts := []string{""}
	if s.numbers == nil {
		s.numbers = map[string]uint32{}
	} else {
		texts = *s.texts.Load()
	}
	text := string(step)
	n := uint32(len(texts))
	texts = append(texts, text) // readers go on with the shorter slice
	s.texts.Store(&texts)
	s.numbers[text] = n
	s.bytes += len(text) + stepOverhead
	return n
}

// stepFrom returns how long the spelling is that step makes of last if raw begins
// with it, otherwise 0.
func stepFrom(step string, last, raw []byte) int {
	at, from := 0, 0
	for len(step) > 0 {
		copied, dropped, inserted := stepPart(step)
		if len(raw)-at < copied+inserted || string(raw[at:at+copied]) != string(last[from:from+copied]) {
			return 0
		}
		at, from = at+copied, from+copied+dropped
		if string(raw[at:at+inserted]) != step[stepHeader:stepHeader+inserted] {
			return 0
		}
		at += inserted
		step = step[stepHeader+inserted:]
	}
	rest := last[from:]
	if len(raw)-at < len(rest) || string(raw[at:at+len(rest)]) != string(rest) {
		return 0
	}
	return at + len(rest)
}

// full reports whether there is no room for more steps.
func (s *steps) full() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes >= s.bytesMax
}

func stepPart(step string) (copied, dropped, inserted int) {
	_ = step[stepHeader-1]
	return int(step[0]) | int(step[1])<<8, int(step[2]) | int(step[3])<<8, int(step[4]) | int(step[5])<<8
}

// appendStep appends the step from the spelling last to the spelling next.
func appendStep(dst, last, next []byte) []byte {
	copied, dropped, inserted := 0, 0, 0
	from, at := 0, 0
	end := func() {
		if dropped+inserted > 0 {
			dst = binary.LittleEndian.AppendUint16(dst, uint16(copied))
			dst = binary.LittleEndian.AppendUint16(dst, uint16(dropped))
			dst = binary.LittleEndian.AppendUint16(dst, uint16(inserted))
			dst = append(dst, next[at-inserted:at]...)
			copied, dropped, inserted = 0, 0, 0
		}
	}
	for at < len(next) {
		n := labelLength(next[at:])
		same := findLabel(last, from, next[at:at+n])
		if same < 0 {
			inserted += n
		} else {
			dropped += same - from
			end()
			copied += n
			from = same + n
		}
		at += n
	}
	dropped += len(last) - from
	end()
	return dst
}

// findLabel returns where in spelling, at from or behind it, a label is; -1 if it
// is not there.
func findLabel(spelling []byte, from int, label []byte) int {
	for from < len(spelling) {
		n := labelLength(spelling[from:])
		if string(spelling[from:from+n]) == string(label) {
			return from
		}
		from += n
	}
	return -1
}

// labelLength returns how long the first label of a spelling is.
func labelLength(spelling []byte) int {
	if n := int(spelling[1]); n < 0x80 {
		return 2 + n
	}
	return 3 + int(spelling[1]&0x7f) + int(spelling[2])<<7
}
