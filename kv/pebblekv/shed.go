package pebblekv

import "context"

// Shed compacts a span whose rows are mostly deleted. Its blocks then leave the disk and the cache.
func (s *Store) Shed(ctx context.Context, lower, upper []byte) error {
	if err := s.enter("compact a span"); err != nil {
		return err
	}
	defer s.leave()
	flushed, err := s.db.AsyncFlush()
	if err != nil {
		return wrap("compact a span", err)
	}
	select {
	case <-flushed:
		return wrap("compact a span", s.db.Compact(ctx, lower, upper, false))
	case <-ctx.Done(): // The flush may wait for space.
		return ctx.Err()
	}
}
