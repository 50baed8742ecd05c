package txn

import (
	"bytes"
	"fmt"

	"github.com/varve-db/varve/kv"
)

// Tx reads the store with the writes of its lane, and collects its own. It copies what it is
// given. It and its iterators are valid until the transaction's function returns.
type Tx struct {
	group   *group // nil in an Overlay
	store   kv.Reader
	disk    kv.Disk
	writes  writes
	garbage []garbage
	size    int
	arena   []byte
}

type garbage struct {
	key  []byte
	size int
}

const (
	// writeBytes is what a write counts for besides its key and value.
	writeBytes    = 16
	arenaBytesMax = 64 << 10
)

// Get implements kv.Reader.
func (t *Tx) Get(key []byte) ([]byte, error) {
	if w, ok := t.writes.find(key); ok {
		if w.value == nil {
			return nil, kv.ErrNotFound
		}
		return bytes.Clone(w.value), nil
	}
	if _, deleted := t.writes.covering(key); deleted {
		return nil, kv.ErrNotFound
	}
	return t.store.Get(key)
}

// Scan implements kv.Reader: the iterator does not see later writes.
func (t *Tx) Scan(lower, upper []byte) (kv.Iterator, error) {
	base, err := t.store.Scan(lower, upper)
	if err != nil || !t.writes.touch(lower, upper) {
		return base, err
	}
	return newIterator(base, t.writes.clone(), lower, upper), nil
}

// Set writes value under key.
func (t *Tx) Set(key, value []byte) {
	t.size += writeBytes
	t.writes.set(write{t.keep(key), t.keep(value)})
}

// Delete removes key; it need not exist.
func (t *Tx) Delete(key []byte) {
	t.size += writeBytes
	t.writes.set(write{key: t.keep(key)})
}

// DeleteRange removes the keys in [lower, upper). Many ranges slow reads down: delete few,
// large ones.
func (t *Tx) DeleteRange(lower, upper []byte) {
	if bytes.Compare(lower, upper) < 0 {
		t.size += writeBytes
		t.writes.deleteRange(span{t.keep(lower), t.keep(upper)})
	}
}

// Add adds the writes of b, in order.
func (t *Tx) Add(b *kv.Batch) {
	for _, op := range b.Ops() {
		switch op.Kind {
		case kv.OpSet:
			t.Set(op.Key, op.Value)
		case kv.OpDelete:
			t.Delete(op.Key)
		case kv.OpDeleteRange:
			t.DeleteRange(op.Key, op.Value)
		}
	}
}

// Size returns the bytes that the transaction has written, as BytesMax counts them.
func (t *Tx) Size() int { return t.size }

// Garbage reports that the transaction deletes or replaces size bytes under key. A store whose
// disk is full frees them sooner.
func (t *Tx) Garbage(key []byte, size int) {
	t.garbage = append(t.garbage, garbage{bytes.Clone(key), size})
}

// Doubt is that of the Store.
func (t *Tx) Doubt(key []byte, cause error) error { return t.disk.Doubt(key, cause) }

// Follows returns kv.ErrNotLeader if another node has led since fence was taken from the
// replicated store. A writer calls it that has read through that fence before the transaction.
func (t *Tx) Follows(fence kv.Store) error {
	if kv.Reader(fence) != t.store {
		return fmt.Errorf("continue a write: %w", kv.ErrNotLeader)
	}
	return nil
}

// keep returns a copy of b, which is never nil.
func (t *Tx) keep(b []byte) []byte {
	t.size += len(b)
	if t.arena == nil || len(b) > cap(t.arena)-len(t.arena) {
		t.arena = make([]byte, 0, max(len(b), min(4*t.size, arenaBytesMax)))
	}
	start := len(t.arena)
	t.arena = append(t.arena, b...)
	return t.arena[start:len(t.arena):len(t.arena)]
}
