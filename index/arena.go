package index

import "slices"

// arena holds short slices in large blocks. A released slice's place goes to the next
// of the same length: label values of one kind (pods, containers, instances) mostly
// have few lengths, and so have label sets.
type arena[T byte | pairID] struct {
	blocks [][]T
	held   []int // how much of each block is in use
	last   int   // the block that is being filled
	filled int   // how far
	spare  map[int][]place
	empty  []int // blocks whose memory was given back

	capacity, used int // elements of all blocks
	spares         int // places in spare
}

// place is a slice's block and its offset there.
type place uint64

const (
	arenaBits  = 16
	arenaBlock = 1 << arenaBits
)

func (a *arena[T]) get(at place, n int) []T {
	if n == 0 {
		return nil
	}
	offset := int(at & (arenaBlock - 1))
	return a.blocks[at>>arenaBits][offset : offset+n : offset+n]
}

func (a *arena[T]) put(s []T) place {
	if len(s) == 0 {
		return 0
	}
	at, ok := a.reuse(len(s))
	if !ok {
		if len(a.blocks) == 0 || a.filled+len(s) > arenaBlock {
			a.open(max(arenaBlock, len(s)))
		}
		at = place(a.last)<<arenaBits + place(a.filled)
		a.filled += len(s)
	}
	a.held[at>>arenaBits] += len(s)
	a.used += len(s)
	copy(a.get(at, len(s)), s)
	return at
}

// reuse returns the place of a released slice of that length, if there is one.
func (a *arena[T]) reuse(n int) (at place, ok bool) {
	places := a.spare[n]
	if len(places) == 0 {
		return 0, false
	}
	a.spare[n] = places[:len(places)-1]
	a.spares--
	return places[len(places)-1], true
}

// open begins another block.
func (a *arena[T]) open(size int) {
	a.filled = 0
	a.capacity += size
	if n := len(a.empty); n > 0 {
		a.last, a.empty = a.empty[n-1], a.empty[:n-1]
		a.blocks[a.last] = make([]T, size)
		return
	}
	a.last = len(a.blocks)
	a.blocks, a.held = append(a.blocks, make([]T, size)), append(a.held, 0)
}

func (a *arena[T]) release(at place, n int) {
	if n == 0 {
		return
	}
	if a.spare == nil {
		a.spare = map[int][]place{}
	}
	a.spare[n] = append(a.spare[n], at)
	a.spares++
	a.held[at>>arenaBits] -= n
	a.used -= n
}

// wasteful reports whether more than half of a large arena is unused.
func (a *arena[T]) wasteful() bool { return a.capacity > 2*a.used+16*arenaBlock }

// trim gives back the blocks of which nothing is in use. It returns the blocks that are less than
// half full, or nil. They take no more slices, and the caller empties them with move.
func (a *arena[T]) trim() (sparse []bool) {
	sparse = make([]bool, len(a.blocks))
	for i, held := range a.held {
		switch {
		case a.blocks[i] == nil || i == a.last:
		case held == 0:
			a.drop(i)
		case 2*held < len(a.blocks[i]):
			sparse[i] = true
		}
	}
	a.spares = 0
	for n, places := range a.spare {
		places = slices.DeleteFunc(places, func(at place) bool { return a.blocks[at>>arenaBits] == nil || sparse[at>>arenaBits] })
		a.spares += len(places)
		if a.spare[n] = slices.Clone(places); len(places) == 0 {
			delete(a.spare, n)
		}
	}
	if !slices.Contains(sparse, true) {
		return nil
	}
	return sparse
}

// move takes a slice out of its block if that is sparse, and returns its place. The old bytes
// are never overwritten, so whoever still reads them may go on.
func (a *arena[T]) move(at place, n int, sparse []bool) place {
	block := int(at >> arenaBits)
	if n == 0 || block >= len(sparse) || !sparse[block] {
		return at
	}
	moved := a.put(a.get(at, n))
	a.used -= n
	a.held[block] -= n
	if a.held[block] == 0 {
		sparse[block] = false // A new block may get its number.
		a.drop(block)
	}
	return moved
}

func (a *arena[T]) drop(block int) {
	a.capacity -= len(a.blocks[block])
	a.blocks[block] = nil
	a.empty = append(a.empty, block)
}
