package source

import (
	"container/list"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/archive/piece"
)

// fileBytesMin is what a small file counts for, so that the limit also bounds the number of files.
const fileBytesMin = 32 << 10

// files keeps downloaded ranges, each in a file. The least recently used one goes first. A file that cannot be
// written or read is only a miss, and readers check all that they get.
type files struct {
	dir        string
	limit      func() int64
	bytes      atomic.Int64
	writing    atomic.Int64 // bytes of the files that are not listed yet
	serial     atomic.Uint64
	unwritable atomic.Bool // the last write has failed

	mu    sync.Mutex
	of    map[*object][]*file
	order list.List // of *file, the last used one first
}

type file struct {
	span
	object *object
	number uint64
	place  *list.Element
}

func (s span) cost() int64 { return max(s.size(), fileBytesMin) }

func (c *files) path(f *file) string { return filepath.Join(c.dir, strconv.FormatUint(f.number, 10)) }

// find returns a file that has a whole range, or nil.
func (c *files) find(o *object, s span) *file {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range c.of[o] {
		if f.includes(s) {
			c.order.MoveToFront(f.place)
			return f
		}
	}
	return nil
}

// read passes a range to decode, and reports whether that has succeeded. If not, the range's file goes.
func (c *files) read(o *object, s span, decode func([]byte) error) bool {
	f := c.find(o, s)
	if f == nil {
		return false
	}
	if b, err := readAt(c.path(f), s.from-f.from, s.size()); err == nil && decode(b) == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(f)
	return false
}

func readAt(path string, offset, length int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := piece.FromFile(f)(offset, length)
	return b, errors.Join(err, f.Close())
}

func (c *files) put(o *object, s span, b []byte) {
	limit := c.limit()
	// The files of a round are written at once, and must fit together before they reach the disk.
	writing := c.writing.Add(s.cost())
	defer c.writing.Add(-s.cost())
	if writing > limit {
		return
	}
	c.mu.Lock()
	c.fitLocked(limit - writing)
	c.mu.Unlock()
	f := &file{span: s, object: o, number: c.serial.Add(1)}
	err := errors.Join(os.MkdirAll(c.dir, 0o700), os.WriteFile(c.path(f), b, 0o600))
	c.unwritable.Store(err != nil)
	if err != nil {
		_ = os.Remove(c.path(f)) // It may not exist.
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f.place = c.order.PushFront(f)
	c.of[o] = append(c.of[o], f)
	c.bytes.Add(f.cost())
	c.fitLocked(limit)
}

func (c *files) fitLocked(limit int64) {
	for c.bytes.Load() > max(limit, 0) {
		c.removeLocked(c.order.Back().Value.(*file))
	}
}

func (c *files) removeLocked(f *file) {
	i := slices.Index(c.of[f.object], f)
	if i < 0 {
		return
	}
	if c.of[f.object] = slices.Delete(c.of[f.object], i, i+1); len(c.of[f.object]) == 0 {
		delete(c.of, f.object)
	}
	c.order.Remove(f.place)
	c.bytes.Add(-f.cost())
	_ = os.Remove(c.path(f)) // The next start tries again.
}

// tidy removes the files of unlisted objects, and those above the limit.
func (c *files) tidy() {
	limit := c.limit()
	c.mu.Lock()
	defer c.mu.Unlock()
	for o := range c.of {
		for o.unlisted.Load() && len(c.of[o]) > 0 {
			c.removeLocked(c.of[o][0])
		}
	}
	c.fitLocked(limit)
}

func (c *files) empty() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fitLocked(0)
	return os.RemoveAll(c.dir)
}
