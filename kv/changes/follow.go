package changes

import (
	"bytes"
	"context"
	"errors"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv/txn"
)

// A page ends with the change that reaches one of these.
const (
	pageChangesMax = 1024
	pageBytesMax   = 64 << 10
)

// Next waits until there are durable changes after a position, and returns the first page.
func (l Log) Next(ctx context.Context, store *txn.Store, lane string, after uint64) ([]Change, error) {
	for ctx.Err() == nil {
		changed, stop := store.Changed(l.headKey())
		page, err := l.page(ctx, store, lane, after)
		if len(page) > 0 { // the next call meets the error again
			stop()
			return page, nil
		}
		if err != nil {
			stop()
			return nil, err
		}
		sleep.On(ctx, changed)
		stop()
	}
	return nil, ctx.Err()
}

func (l Log) page(ctx context.Context, store *txn.Store, lane string, after uint64) (page []Change, err error) {
	view, err := store.View(ctx, lane)
	if err != nil {
		return nil, err
	}
	size := 0
	err = l.Read(view, after, func(c Change) bool {
		c.Payload = bytes.Clone(c.Payload)
		page, size = append(page, c), size+len(c.Payload)
		return len(page) < pageChangesMax && size < pageBytesMax
	})
	return page, errors.Join(err, view.Close())
}
