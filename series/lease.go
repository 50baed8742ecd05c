package series

import (
	"context"
	"sync/atomic"
)

// Memory is where a read charges labels and lists of series, before it allocates them. The
// methods may be called together.
type Memory interface {
	// Borrow charges n bytes, and may wait for them. They stay charged also after an error.
	Borrow(n int64) error
	// Return gives back n borrowed bytes. The end of the request gives back the rest.
	Return(n int64)
}

type memoryKey struct{}

// WithMemory returns a context whose reads charge m.
func WithMemory(ctx context.Context, m Memory) context.Context {
	return context.WithValue(ctx, memoryKey{}, m)
}

// leaseStep is how many bytes a Lease borrows at a time. It rounds down, so a small read touches
// nothing that requests share.
const leaseStep = 32 << 10

// Lease is the part of a request's Memory that one step of a read holds. It is a Memory itself.
// A nil Lease bounds nothing.
type Lease struct {
	from Memory // nil: the lease only counts
	held atomic.Int64
}

// NewLease returns an empty lease on the Memory of ctx.
func NewLease(ctx context.Context) *Lease {
	from, _ := ctx.Value(memoryKey{}).(Memory)
	return &Lease{from: from}
}

// Borrow implements Memory.
func (l *Lease) Borrow(n int64) error {
	if more := l.change(n); more > 0 {
		return l.from.Borrow(more)
	}
	return nil
}

// Return implements Memory.
func (l *Lease) Return(n int64) {
	if less := -l.change(-n); less > 0 {
		l.from.Return(less)
	}
}

// Held returns the bytes that are charged.
func (l *Lease) Held() int64 {
	if l == nil {
		return 0
	}
	return l.held.Load()
}

// ShrinkTo gives back what exceeds n bytes.
func (l *Lease) ShrinkTo(n int64) { l.Return(max(l.Held()-n, 0)) }

// Release gives back all. The lease may be used again.
func (l *Lease) Release() { l.ShrinkTo(0) }

// change adds n to what is held, and returns by how much the charge of the request changes.
func (l *Lease) change(n int64) int64 {
	if l == nil {
		return 0
	}
	held := l.held.Add(n)
	if l.from == nil {
		return 0
	}
	return (held/leaseStep - (held-n)/leaseStep) * leaseStep
}
