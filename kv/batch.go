package kv

import "slices"

// Batch collects writes for one Apply, in order. It refers to the caller's
// bytes without copying them: they must stay unchanged until Apply has returned.
type Batch struct {
	ops     []Op
	reserve bool
}

// Op is one write of a batch.
type Op struct {
	Kind OpKind
	// Key is the key, or the first key of a range.
	Key []byte
	// Value is the value of a set, or the end (exclusive) of a deleted range.
	Value []byte
}

// OpKind says what an Op does.
type OpKind uint8

// The kinds of write.
const (
	OpSet OpKind = iota
	OpDelete
	OpDeleteRange
)

// Set writes value under key.
func (b *Batch) Set(key, value []byte) { b.ops = append(b.ops, Op{OpSet, key, value}) }

// Delete removes key; it need not exist.
func (b *Batch) Delete(key []byte) { b.ops = append(b.ops, Op{OpDelete, key, nil}) }

// DeleteRange removes the keys in [lower, upper).
func (b *Batch) DeleteRange(lower, upper []byte) {
	b.ops = append(b.ops, Op{OpDeleteRange, lower, upper})
}

// Grow makes room for n more writes.
func (b *Batch) Grow(n int) { b.ops = slices.Grow(b.ops, n) }

// Ops returns the writes in order.
func (b *Batch) Ops() []Op { return b.ops }

// UseReserve has the store take the batch below its disk reserve too, as long as there is
// room for deletions; one of a few kilobytes, as a vote, even longer. It is for what was
// agreed upon with others, and for what they need to free space: who calls it sees to it
// that such batches do not fill the disk.
func (b *Batch) UseReserve() { b.reserve = true }

// UsesReserve reports whether UseReserve was called.
func (b *Batch) UsesReserve() bool { return b.reserve }

// How much a batch that deletes something may also set below the disk reserve, so
// that space can be freed by changing a record; and one that deletes ranges, of which
// each may hold gigabytes.
const (
	relievingBytesMax      = 4 << 10
	relievingRangeBytesMax = 32 << 20
)

// Relieves reports whether the batch frees space, more than it takes.
func (b *Batch) Relieves() bool {
	var set, setMax int
	for _, op := range b.ops {
		switch op.Kind {
		case OpSet:
			set += len(op.Key) + len(op.Value)
		case OpDeleteRange:
			setMax = relievingRangeBytesMax
		default:
			setMax = max(setMax, relievingBytesMax)
		}
	}
	return setMax > 0 && set <= setMax
}

// Reset empties b and keeps its memory.
func (b *Batch) Reset() {
	clear(b.ops)
	b.ops, b.reserve = b.ops[:0], false
}
