package txn

import (
	"context"
	"fmt"
	"slices"
)

// Join lets a running transaction write the rows of another lane too. Its group keeps the turn
// of that lane until the batch is durable, so later members join it for nothing.
//
// Two groups could wait for each other. So only transactions of one lane may join a given lane,
// and those of a joined lane join none. If ctx ends first, the error wraps ErrBusy.
func (s *Store) Join(ctx context.Context, tx *Tx, name string) error {
	g := tx.group
	if slices.ContainsFunc(g.joined, func(l *lane) bool { return l.name == name }) {
		return nil
	}
	l, err := s.enter(ctx, name)
	if err != nil {
		return fmt.Errorf("join a lane: %w", err)
	}
	g.joined = append(g.joined, l)
	if earlier := l.open; earlier != nil { // the transaction has to read its writes
		s.mu.Lock()
		l.open, l.committing = nil, earlier
		s.mu.Unlock()
		s.store(earlier)
	}
	return nil
}
