package block

import (
	"math/bits"

	"github.com/varve-db/varve/chunks/column"
)

// sliceMemo remembers one number for each slice of timestamps. A pass over a generation meets the
// timestamps of each target again for each metric, and those of a large fleet fit into no cache.
// A nil memo remembers nothing. One goroutine uses it at a time.
type sliceMemo struct {
	slots []memoSlot // a power of two; a slice replaces the one in its slot
}

type memoSlot struct{ key, value uint64 }

const (
	// memoSeriesMin is how many series a reader must ask for at once to get a memo.
	memoSeriesMin = 1024
	// memoSlotsMax bounds a memo to 2 MiB.
	memoSlotsMax = 1 << 17
)

// newMemo returns a memo for a sealed generation, or nil if few series are asked for.
func (r *Reader) newMemo(series int) *sliceMemo {
	if series < memoSeriesMin {
		return nil
	}
	return &sliceMemo{make([]memoSlot, 1<<bits.Len32(min(r.generation.Flushes[0].Sealed.Columns, memoSlotsMax-1)))}
}

// get returns the number of a slice, and calls find if it is not remembered.
func (m *sliceMemo) get(at column.Slice, find func(column.Slice) (uint64, error)) (uint64, error) {
	if m == nil || at.Offset > column.SamplesMax { // find reports such an offset
		return find(at)
	}
	key := uint64(at.Column)<<32 | uint64(at.Offset<<16|at.Length) // No slice is empty, so no key is 0.
	slot := &m.slots[at.Column&uint32(len(m.slots)-1)]
	if slot.key == key {
		return slot.value, nil
	}
	value, err := find(at)
	if err == nil {
		*slot = memoSlot{key, value}
	}
	return value, err
}
