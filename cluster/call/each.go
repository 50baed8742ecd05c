package call

import (
	"context"
	"errors"
	"sync"
)

// Result is the reply or the error of one shard or node.
type Result[T, R any] struct {
	From  T
	Reply R
	Err   error
}

// Each asks some shards or nodes at once, waits for all of them, and returns their results in the same order.
func Each[T, R any](ctx context.Context, targets []T, ask func(context.Context, T) (R, error)) []Result[T, R] {
	results := make([]Result[T, R], len(targets))
	var all sync.WaitGroup
	for i, target := range targets {
		all.Go(func() {
			reply, err := ask(ctx, target)
			results[i] = Result[T, R]{target, reply, err}
		})
	}
	all.Wait()
	return results
}

// Replies returns the reply of each result, and their errors joined.
func Replies[T, R any](results []Result[T, R]) ([]R, error) {
	replies := make([]R, len(results))
	failures := make([]error, len(results))
	for i, r := range results {
		replies[i] = r.Reply
		failures[i] = r.Err
	}
	return replies, errors.Join(failures...)
}

// All is Each for calls without a reply. It returns their errors joined.
func All[T any](ctx context.Context, targets []T, tell func(context.Context, T) error) error {
	_, err := Replies(Each(ctx, targets, func(ctx context.Context, target T) (None, error) { return None{}, tell(ctx, target) }))
	return err
}
