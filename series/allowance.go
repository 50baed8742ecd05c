package series

import "fmt"

// unaskedBytes is what a decoder may take before it asks. Most requests need no more.
const unaskedBytes = 256 << 10

// Allowance counts the memory that decoding one request takes. A decoder charges it before it
// allocates. The first error sticks until Begin.
type Allowance struct {
	// Ask makes room for a total of at least so many bytes, and returns for how many there is room.
	// If it is nil, only the limit of Begin holds.
	Ask func(total int) (room int, err error)

	left          int // of room
	room, limit   int
	scratch       int // the most that Scratch was told
	tooLarge, err error
}

// LimitError means that a request needs more than the limit of Begin.
type LimitError struct{ Bytes int }

// Error names the limit.
func (e LimitError) Error() string {
	return fmt.Sprintf("its series need more than %.4g MiB of memory, which is the limit for a body of its size; send smaller requests",
		float64(e.Bytes)/(1<<20))
}

// Begin starts a request that may take limit bytes. The error beyond that wraps tooLarge.
func (a *Allowance) Begin(limit int, tooLarge error) {
	*a = Allowance{Ask: a.Ask, room: limit, limit: limit, tooLarge: tooLarge}
	if a.Ask != nil {
		a.room = min(limit, unaskedBytes)
	}
	a.left = a.room
}

// Charge takes n bytes.
func (a *Allowance) Charge(n int) error {
	a.left -= n
	if a.left < 0 {
		return a.extend()
	}
	return nil
}

// Scratch charges n bytes of memory that the parts of a request use one after another.
func (a *Allowance) Scratch(n int) error {
	more := max(n-a.scratch, 0)
	a.scratch += more
	return a.Charge(more)
}

// Left returns how many bytes Charge takes without asking.
func (a *Allowance) Left() int { return a.left }

// Used returns how many bytes were charged.
func (a *Allowance) Used() int { return a.room - a.left }

// Err returns the first error of Charge.
func (a *Allowance) Err() error { return a.err }

func (a *Allowance) extend() error {
	used := a.Used()
	if a.err == nil && used > a.limit {
		a.err = fmt.Errorf("%w: %w", a.tooLarge, LimitError{a.limit})
	}
	if a.err != nil {
		return a.err
	}
	room, err := a.Ask(used)
	if err != nil {
		a.err = err
		return err
	}
	a.room = min(room, a.limit)
	a.left = a.room - used
	return nil
}

// Enlarge gives each large part of b that cannot grow by the factor least the capacity to grow by the factor most.
func (b *Batch) Enlarge(least, most float64) {
	b.Rows = enlarged(b.Rows, least, most)
	b.Timestamps = enlarged(b.Timestamps, least, most)
	b.Values = enlarged(b.Values, least, most)
	b.Exemplars = enlarged(b.Exemplars, least, most)
	b.arena = enlarged(b.arena, least, most)
}

func enlarged[T any](list []T, least, most float64) []T {
	if n := float64(len(list)); n*min(least, most) > float64(cap(list)) {
		const margin = 1.125 // the factors are estimates, and a list that is a little short is copied again
		return append(make([]T, 0, int(n*most*margin)+shortPairBytes), list...)
	}
	return list
}
