package document

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv/document/value"
)

// unchargedBytes is what a query may hold before it opens an account. Most stay below it.
const unchargedBytes = 64 << 10

// allowance is the time and the memory of one query. A cursor outlives the call that opens it,
// so each call of Next enters with its own context. A nil allowance bounds nothing.
type allowance struct {
	use     *memory.Use
	account *memory.Account // nil until the query has held more than unchargedBytes
	done    <-chan struct{}
	bytes   int
	settled bool
}

func (s *Store) newAllowance() *allowance { return &allowance{use: s.options.Memory} }

// enter has expressions and waits for memory end with ctx.
func (a *allowance) enter(ctx context.Context) {
	if a != nil {
		a.done = ctx.Done()
		a.account.Until(a.done)
	}
}

// interrupted is for expr.Scope. The caller of enter reports why its context has ended.
func (a *allowance) interrupted() error {
	select {
	case <-a.done:
		return context.Canceled
	default:
		return nil
	}
}

// hold charges more bytes, and may wait for them. A negative number gives bytes back.
func (a *allowance) hold(bytes int) error {
	if a == nil {
		return nil
	}
	return a.resize(a.bytes + bytes)
}

// resize is hold for a query that knows its total.
func (a *allowance) resize(bytes int) error {
	if a.bytes = bytes; a.account == nil && bytes > unchargedBytes {
		a.account = a.use.Open(a.done)
	}
	change := int64(bytes) - a.account.Held()
	if change <= 0 {
		a.account.Give(-change)
		return nil
	}
	return memoryError(a.account.Take(change))
}

// holdAtOnce is hold for the expressions of all but pipelines. They may run in a lane, so they
// do not wait. As with hold, refused bytes stay charged until they are given back.
func (s *Store) holdAtOnce(bytes int) error {
	if bytes < 0 {
		s.evaluating.Give(int64(-bytes))
		return nil
	}
	err := s.evaluating.Overdraw(int64(bytes))
	if err != nil {
		s.evaluating.Add(int64(bytes))
	}
	return memoryError(err)
}

func memoryError(err error) error {
	if errors.Is(err, memory.ErrBusy) { // each door finds the error that it knows
		return fmt.Errorf("%w: %w", value.Errorf(value.ExceededMemoryLimit, "", "the query got no memory for its documents"), err)
	}
	if _, tooLarge := errors.AsType[*memory.TooLargeError](err); tooLarge {
		return value.Errorf(value.QueryExceededMemoryLimit, "", "%v", err)
	}
	return err
}

// settle ends the query's turn among the large requests: from its first result on, its client
// sets the pace.
func (a *allowance) settle() {
	if a != nil && a.account != nil && !a.settled {
		a.account.Settle()
		a.settled = true
	}
}

func (a *allowance) close() {
	if a != nil {
		a.account.Close()
		a.bytes = 0
	}
}
