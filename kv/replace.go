package kv

import (
	"context"
	"errors"
)

// ErrReplaced means that a snapshot cannot answer, because rows of it were replaced by a repair.
var ErrReplaced = errors.New("the rows were repaired while they were being read: try again")

// Replacer is a Store that exchanges a span of keys without reading it.
type Replacer interface {
	Ingester
	// Replace removes the keys in [lower, upper) and ingests tables, durably, all at once or not
	// at all. Tables may also lie outside the span. Open iterators keep seeing the old rows.
	// Older snapshots answer ErrReplaced for keys with the same first byte.
	Replace(ctx context.Context, lower, upper []byte, tables []Table) error
}
