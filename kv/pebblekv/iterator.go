package pebblekv

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"github.com/varve-db/varve/kv"
)

// iterator is a kv.Iterator over Pebble's.
type iterator struct {
	store  *Store
	cursor *pebble.Iterator
	upper  []byte // of its own, mostly in bound
	beyond bool   // a key at or above upper was sought
	once   bool   // it belongs to a cacheHold
	err    error  // of a value that could not be read
	bound  [32]byte
	start  scanStart
}

func (s *Store) scan(r pebble.Reader, lower, upper []byte) (kv.Iterator, error) {
	if len(lower) == 0 {
		lower = nil
	}
	cursor, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, wrap("scan", err)
	}
	i := &iterator{store: s, cursor: cursor}
	i.start.set(lower)
	if upper != nil {
		i.upper = append(i.bound[:0], upper...)
	}
	return i, nil
}

func (i *iterator) SeekGE(key []byte) bool {
	// The engine would seek upper, and read the block that it lies in.
	if i.beyond = i.upper != nil && bytes.Compare(key, i.upper) >= 0; i.beyond {
		return false
	}
	failed := i.cursor.Error() != nil
	found := i.seek(key)
	if !found && failed && i.cursor.Error() != nil {
		// To leave a table that could not be read, the engine closes it, and takes its
		// error for one of this seek.
		return i.seek(key)
	}
	return found
}

func (i *iterator) seek(key []byte) bool {
	if len(key) == 0 { // Pebble's checks in race builds take no empty key
		return i.cursor.First()
	}
	return i.cursor.SeekGE(key)
}

func (i *iterator) SeekLT(key []byte) bool {
	i.beyond = false
	failed := i.cursor.Error() != nil
	found := i.seekBack(key)
	if !found && failed && i.cursor.Error() != nil { // as in SeekGE
		return i.seekBack(key)
	}
	return found
}

func (i *iterator) seekBack(key []byte) bool {
	if len(key) == 0 {
		return i.cursor.Last()
	}
	return i.cursor.SeekLT(key)
}

func (i *iterator) Next() bool {
	// Pebble's Next on an unpositioned or ended iterator would begin again.
	return i.valid() && i.cursor.Next()
}

func (i *iterator) Prev() bool { return i.valid() && i.cursor.Prev() }

func (i *iterator) valid() bool { return !i.beyond && i.cursor.Valid() }

func (i *iterator) Key() []byte {
	if !i.valid() {
		return nil
	}
	return i.cursor.Key()
}

func (i *iterator) Value() []byte {
	if !i.valid() {
		return nil
	}
	value, err := i.cursor.ValueAndErr()
	if err != nil {
		i.err = err
		return nil
	}
	return value
}

func (i *iterator) Err() error {
	if i.err != nil {
		return wrap("read value", i.err)
	}
	err := i.cursor.Error()
	if err == nil || i.beyond {
		return nil
	}
	if next := i.store.behind(err); next != nil {
		return &kv.DamageError{Next: next, Err: wrap("iterate", err)}
	}
	return wrap("iterate", err)
}

// Close ends the iteration. What Err has told is not an error again, nor is damage that
// the iterator was moved past.
func (i *iterator) Close() error {
	told := i.Err() != nil
	i.reportDead()
	if !i.once && i.store.cache.hold.Load() != nil {
		loaded := i.cursor.Stats().InternalStats
		i.store.wantCache(int64(loaded.BlockBytes - loaded.BlockBytesInCache))
	}
	err := i.cursor.Close()
	if told || pebble.IsCorruptionError(err) {
		return nil
	}
	return wrap("close iterator", err)
}
