package member

import (
	"context"
	"fmt"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb"
)

// Part is Leave for a store that will only be read, and so may be that of one shard among several.
// It calls applied for a member's store, between applying the logs and removing them.
func Part(ctx context.Context, o Options, store kv.Engine, open func(tsdb.SharedLog) (*tsdb.DB, error), applied func() error) error {
	check := func(done bool) error {
		if !done {
			return nil
		}
		return applied()
	}
	if err := leave(ctx, o, store, open, check); err != nil {
		return fmt.Errorf("apply the logs of the store: %w", err)
	}
	return nil
}
