package rows

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/memory/effect"
)

// spareWrites is room in a batch for the key count and for the caller's own rows.
const spareWrites = 8

// Write appends to batch what brings the rows in stored up to date. The caller
// applies the batch atomically and then calls Reset. Write changes no folded
// state, so it may be called again after a failure.
func (f *Fold) Write(stored kv.Reader, batch *kv.Batch) error {
	return f.WriteInParts(stored, batch, func() error { return nil })
}

// WriteInParts is Write that calls drain between keys. Drain may apply the batch, in
// any pieces, and reset it. After an interruption, only a Fold of exactly the same
// effects brings the rows into a valid state.
func (f *Fold) WriteInParts(stored kv.Reader, batch *kv.Batch, drain func() error) (err error) {
	if f.flushed {
		batch.DeleteRange(extend(f.prefix, tagCell), extend(f.prefix, tagCell+1))
		batch.DeleteRange(extend(f.prefix, f.headTag()), extend(f.prefix, f.headTag()+1))
	}
	w := rowWriter{layout: f.layout, stored: stored, batch: batch}
	if w.indexed, err = f.prepareIndex(&w, drain); err != nil {
		return fmt.Errorf("index expiry times: %w", err)
	}
	type ordered struct {
		hash   uint64
		key    string
		change *change
	}
	// Sorted rows enter the store's memtable faster.
	order := make([]ordered, 0, len(f.changes))
	for key, c := range f.changes {
		order = append(order, ordered{xxh3.HashString(key), key, c})
	}
	slices.SortFunc(order, func(a, b ordered) int { return cmp.Compare(a.hash, b.hash) })
	f.skipped = nil
	strings := f.strings.sorted()
	batch.Grow(len(strings) + len(order) + len(f.meta) + spareWrites)
	for _, next := range order {
		strings = f.strings.writeUpTo(&w, strings, next.hash)
		w.key = append(w.key[:0], next.key...)
		err := w.writeKey(next.change)
		if errors.Is(err, kv.ErrCorrupt) || errors.Is(err, kv.ErrNotFound) {
			f.skipped = append(f.skipped, next.key)
		} else if err != nil {
			return fmt.Errorf("fold key %.64q: %w", next.key, err)
		}
		if w.failure != nil {
			break
		}
		if err := drain(); err != nil {
			return err
		}
	}
	if f.strings.writeUpTo(&w, strings, math.MaxUint64); w.failure != nil {
		return fmt.Errorf("index expiry times: %w", w.failure)
	}
	for _, name := range slices.Sorted(maps.Keys(f.meta)) {
		if key := append(extend(f.prefix, tagMeta), name...); f.meta[name] == nil {
			batch.Delete(key)
		} else {
			batch.Set(key, f.meta[name])
		}
	}
	if f.keyCount == 0 {
		batch.Delete(extend(f.prefix, tagCount))
	} else if f.keyCount > 0 {
		batch.Set(extend(f.prefix, tagCount), binary.LittleEndian.AppendUint64(nil, uint64(f.keyCount)))
	}
	return nil
}

// Skipped returns the keys that the last Write could not update, because their
// stored rows are damaged or missing.
func (f *Fold) Skipped() []string { return f.skipped }

// rowWriter writes the rows of one key after another.
type rowWriter struct {
	layout
	stored kv.Reader
	batch  *kv.Batch
	key    []byte
	slab   []byte // backs the batch's keys and values

	indexed bool
	failure error // of reindex: the batch must not be applied
}

// reserve returns an empty slice with room for n bytes.
func (w *rowWriter) reserve(n int) []byte {
	const slabBytes = 32 << 10
	if n > slabBytes/8 {
		return make([]byte, 0, n)
	}
	if n > len(w.slab) {
		w.slab = make([]byte, slabBytes)
	}
	room := w.slab[:0:n]
	w.slab = w.slab[n:]
	return room
}

func (w *rowWriter) writeKey(c *change) error {
	rowKey := w.appendHeadKey(w.reserve(len(w.prefix)+tagAndHashBytes+len(w.key)), w.key)
	if c.wasCollection {
		// Range deletions slow the store's reads, so packed collections get none.
		if old, err := readHead(w.stored, rowKey); err != nil || old.spilled {
			w.batch.DeleteRange(cellSpan(w.prefix, w.key))
		}
	}
	if c.removed {
		w.reindex(rowKey, w.key, 0)
		w.batch.Delete(rowKey)
		return nil
	}
	head := Head{Type: c.kind, Expires: c.expires, Body: c.body}
	if !c.replaced {
		var err error
		if head, err = readHead(w.stored, rowKey); err != nil {
			return err
		}
		if c.newExpiry {
			head.Expires = c.expires
		}
		for patches := effect.NewReader(c.body); head.Type == effect.String && patches.Next(); {
			head.Body = patch(head.Body, &patches.Effect)
		}
	}
	if head.spilled {
		w.writeCells(slices.Collect(maps.Values(c.cells)))
	} else if head.Type != effect.String {
		cells, err := merge(head.Body, c.cells)
		if err != nil {
			return err
		}
		if head.Body, head.spilled = pack(cells); head.spilled {
			w.batch.DeleteRange(cellSpan(w.prefix, w.key)) // a damaged head may have left cells
			w.writeCells(cells)
		}
	}
	w.reindex(rowKey, w.key, head.Expires)
	w.batch.Set(rowKey, appendHead(w.reserve(11+len(head.Body)), head))
	return nil
}

func (w *rowWriter) writeCells(cells []*cell) {
	owner, _ := cellSpan(w.prefix, w.key)
	slices.SortFunc(cells, func(a, b *cell) int { return cmp.Compare(a.name, b.name) })
	for _, c := range cells {
		var key, value []byte
		if len(c.name) <= plainCellBytesMax {
			key = append(append(append(w.reserve(len(owner)+1+len(c.name)), owner...), cellPlain), c.name...)
			value = w.reserve(len(c.value))
		} else {
			sum := sha256.Sum256([]byte(c.name))
			key, value = append(extend(owner, cellHashed), sum[:]...), effect.AppendField(nil, []byte(c.name))
		}
		if c.removed {
			w.batch.Delete(key)
		} else {
			w.batch.Set(key, append(value, c.value...))
		}
	}
}

// merge returns the cells of a packed collection after the changes, oldest first.
func merge(body []byte, changes map[string]*cell) ([]*cell, error) {
	cells := make([]*cell, 0, len(changes))
	err := unpack(body, func(name, value []byte) {
		if c := changes[string(name)]; c == nil {
			cells = append(cells, &cell{name: string(name), value: value})
		} else if !c.removed && c.added == 0 {
			cells = append(cells, c)
		}
	})
	kept := len(cells)
	for _, c := range changes {
		if !c.removed && c.added != 0 {
			cells = append(cells, c)
		}
	}
	slices.SortFunc(cells[kept:], func(a, b *cell) int { return cmp.Compare(a.added, b.added) })
	return cells, err
}

func pack(cells []*cell) (body []byte, tooLarge bool) {
	size := 0
	for _, c := range cells {
		size += len(c.name) + len(c.value)
	}
	if len(cells) > packedCellsMax || size > packedBytesMax {
		return nil, true
	}
	body = make([]byte, 0, size+4*len(cells))
	for _, c := range cells {
		body = effect.AppendField(effect.AppendField(body, []byte(c.name)), c.value)
	}
	return body, false
}

func readHead(stored kv.Reader, rowKey []byte) (Head, error) {
	row, err := stored.Get(rowKey)
	if err != nil {
		return Head{}, err
	}
	return decodeHead(row)
}
