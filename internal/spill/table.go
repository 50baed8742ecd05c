package spill

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
)

const (
	// A slot is u64 hash, u64 offset and u32 size of a value, big-endian.
	slotBytes = 20
	// A page is a block of sorted slots.
	pageBytes = 64 * slotBytes
)

// Table finds values by hashes. It stores each value once, however many hashes it has. Add all
// values, call Seal, and then Find.
type Table struct {
	options Options
	slots   Sorter
	tape    tape // the values, then the pages
	pages   []page
	held    int
}

type page struct {
	block
	last uint64 // its greatest hash
}

// NewTable returns an empty Table.
func NewTable(o Options) *Table {
	t := &Table{options: o, slots: Sorter{Options: o}, tape: tape{options: o, bufferMax: o.BytesMax / 2}}
	t.slots.BytesMax /= 2
	return t
}

// Add copies a value. Its hashes differ from each other.
func (t *Table) Add(hashes []uint64, value []byte) error {
	t.tape.append(value)
	b, err := t.tape.endBlock()
	var slot [slotBytes]byte
	binary.BigEndian.PutUint64(slot[8:], uint64(b.offset))
	binary.BigEndian.PutUint32(slot[16:], uint32(b.size))
	for i := 0; i < len(hashes) && err == nil; i++ {
		binary.BigEndian.PutUint64(slot[:], hashes[i])
		err = t.slots.Add(slot[:], nil)
	}
	if err != nil {
		return err
	}
	return t.options.resize(&t.held, t.Bytes())
}

// Seal makes the values ready to be found.
func (t *Table) Seal() error {
	var last uint64
	for more := true; more; {
		slot, _, err := t.slots.Next()
		if err != nil {
			return err
		}
		if more = slot != nil; more {
			t.tape.append(slot)
			last = binary.BigEndian.Uint64(slot)
		}
		if size := t.tape.pending(); size == pageBytes || !more && size > 0 {
			b, err := t.tape.endBlock()
			t.pages = append(t.pages, page{b, last})
			if err := cmp.Or(err, t.options.interrupted(), t.options.resize(&t.held, t.Bytes())); err != nil {
				return err
			}
		}
	}
	return nil
}

// Bytes returns the memory of a sealed Table.
func (t *Table) Bytes() int { return cap(t.tape.buffer) + 24*cap(t.pages) }

// Find yields the values that have any of the hashes, each once, in the order in which they came.
// A value is valid until the next. Calls may be nested.
func (t *Table) Find(hashes []uint64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var scratch []byte
		err := t.visitAll(hashes, func(b block) bool {
			value, err := t.tape.read(b, &scratch)
			return yield(value, err) && err == nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// Close frees the memory and the files. It may be called twice.
func (t *Table) Close() {
	t.slots.Close()
	t.tape.close()
	t.pages = nil
	_ = t.options.resize(&t.held, 0) // giving back does not fail
}

func (t *Table) visitAll(hashes []uint64, see func(block) bool) error {
	var scratch []byte
	if len(hashes) == 1 {
		return t.visit(hashes[0], &scratch, see)
	}
	var found []block
	held := 0
	defer func() { _ = t.options.resize(&held, 0) }() // giving back does not fail
	for _, hash := range hashes {
		err := t.visit(hash, &scratch, func(b block) bool {
			found = append(found, b)
			return true
		})
		if err := cmp.Or(err, t.options.interrupted(), t.options.resize(&held, 16*cap(found))); err != nil {
			return err
		}
	}
	slices.SortFunc(found, func(a, b block) int { return cmp.Compare(a.offset, b.offset) })
	slices.Values(slices.Compact(found))(see)
	return nil
}

// visit passes the values of one hash to see, until that returns false.
func (t *Table) visit(hash uint64, scratch *[]byte, see func(block) bool) error {
	first, _ := slices.BinarySearchFunc(t.pages, hash, func(p page, hash uint64) int { return cmp.Compare(p.last, hash) })
	for _, p := range t.pages[first:] {
		slots, err := t.tape.read(p.block, scratch)
		if err != nil {
			return err
		}
		for ; len(slots) > 0; slots = slots[slotBytes:] {
			found := binary.BigEndian.Uint64(slots)
			b := block{int64(binary.BigEndian.Uint64(slots[8:])), int(binary.BigEndian.Uint32(slots[16:]))}
			if found > hash || found == hash && !see(b) {
				return nil
			}
		}
	}
	return nil
}
