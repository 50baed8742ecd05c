package tsdb

import (
	"context"
	"time"
)

// WidthIn returns the width of the partitions of a store that no database has open, or 0 if it has none yet.
func WidthIn(ctx context.Context, store Store) (time.Duration, error) { return storedWidth(ctx, store) }
