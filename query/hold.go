package query

import "context"

// HoldRequest charges what a large request takes before it is admitted, and may wait for that.
// The caller calls release, also after an error.
func (e *Engine) HoldRequest(ctx context.Context, bytes int64) (release func(), err error) {
	account := e.memory.Open(ctx.Done())
	err = account.Take(bytes)
	account.Settle() // its query takes a turn of its own
	return account.Close, inMemory(err)
}
