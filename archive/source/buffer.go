package source

import (
	"bytes"
	"container/list"
	"slices"
	"sync"

	"github.com/varve-db/varve/internal/memory"
)

const (
	// The buffer takes a part in bufferShare of the requests' memory, up to bufferBytesMax.
	bufferShare    = 5
	bufferBytesMax = 512 << 20
	// heldOverhead is about what a range takes besides its bytes.
	heldOverhead = 256
)

// buffer keeps downloaded ranges in memory, where the files are too few to keep them until they are read. The least
// recently used range goes first, and all go when the last request has ended. It never waits for memory.
type buffer struct {
	account  *memory.Account
	bytesMax int64

	mu       sync.Mutex
	requests int
	bytes    int64
	of       map[*object][]*held
	order    list.List // of *held, the last used one first
}

type held struct {
	span
	object  *object
	content []byte
	place   *list.Element
}

func newBuffer(use *memory.Use) *buffer {
	return &buffer{account: use.Lasting(), bytesMax: min(use.Limit()/bufferShare, bufferBytesMax), of: map[*object][]*held{}}
}

// limit falls while series take the memory of requests.
func (b *buffer) limit() int64 { return min(b.bytesMax, b.account.Room()/bufferShare) }

// begin counts a request until end is called.
func (b *buffer) begin() (end func()) {
	b.count(1)
	return func() { b.count(-1) }
}

// tidy drops what reads outside any request have left.
func (b *buffer) tidy() { b.count(0) }

func (b *buffer) count(change int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.requests += change; b.requests == 0 {
		b.fitLocked(0)
	}
}

// find returns a range that includes s, or nil.
func (b *buffer) find(o *object, s span) *held {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, h := range b.of[o] {
		if h.includes(s) {
			b.order.MoveToFront(h.place)
			return h
		}
	}
	return nil
}

// read is files.read for the buffer.
func (b *buffer) read(o *object, s span, decode func([]byte) error) bool {
	h := b.find(o, s)
	if h == nil {
		return false
	}
	if decode(bytes.Clone(h.content[s.from-h.from:][:s.size()])) == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.account.Give(b.removeLocked(h))
	return false
}

func (b *buffer) put(o *object, s span, content []byte) {
	limit, cost := b.limit(), s.size()+heldOverhead
	if cost > limit {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fitLocked(limit - cost)
	h := &held{span: s, object: o, content: content}
	h.place = b.order.PushFront(h)
	b.of[o] = append(b.of[o], h)
	b.bytes += cost
	b.account.Add(cost)
}

func (b *buffer) fitLocked(limit int64) {
	var freed int64
	for b.bytes > limit {
		freed += b.removeLocked(b.order.Back().Value.(*held))
	}
	b.account.Give(freed)
}

func (b *buffer) removeLocked(h *held) (freed int64) {
	i := slices.Index(b.of[h.object], h)
	if i < 0 {
		return 0
	}
	if b.of[h.object] = slices.Delete(b.of[h.object], i, i+1); len(b.of[h.object]) == 0 {
		delete(b.of, h.object)
	}
	b.order.Remove(h.place)
	freed = h.size() + heldOverhead
	b.bytes -= freed
	return freed
}
