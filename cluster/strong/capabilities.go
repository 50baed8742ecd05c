package strong

import (
	"errors"
	"fmt"

	"github.com/varve-db/varve/kv"
)

// The store below lends its capabilities, but for those that would write to one copy only.
var (
	_ kv.SpaceUser    = (*Store)(nil)
	_ kv.Checkpointer = (*Store)(nil)
	_ collector       = (*Store)(nil)
)

// collector is a store that frees space sooner if it is told where garbage is.
type collector interface {
	Garbage(key []byte, size int)
}

// Garbage tells the store below what was deleted or replaced.
func (s *Store) Garbage(key []byte, size int) {
	if base, ok := s.machine.base.(collector); ok {
		base.Garbage(key, size)
	}
}

// Usage estimates the bytes on this node's disk of the keys in [lower, upper).
func (s *Store) Usage(lower, upper []byte) (uint64, error) {
	if base, ok := s.machine.base.(kv.SpaceUser); ok {
		return base.Usage(lower, upper)
	}
	return 0, fmt.Errorf("usage of replicated rows: %w", errors.ErrUnsupported)
}

// Checkpoint copies the store below into dir, the log and all else that it has included.
func (s *Store) Checkpoint(dir string) error {
	if base, ok := s.machine.base.(kv.Checkpointer); ok {
		return base.Checkpoint(dir)
	}
	return fmt.Errorf("checkpoint of replicated rows: %w", errors.ErrUnsupported)
}
