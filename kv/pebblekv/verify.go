package pebblekv

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/varve-db/varve/kv"
)

// VerifyError lists the damaged places that Verify has found. It wraps kv.ErrCorrupt.
type VerifyError struct{ Lost []Lost }

// Error names the first place.
func (e *VerifyError) Error() string {
	first := e.Lost[0]
	return fmt.Sprintf("file %s, offset %d: %s (1 of %d findings)", first.File, first.Offset, first.Reason, len(e.Lost))
}

// Unwrap returns kv.ErrCorrupt.
func (e *VerifyError) Unwrap() error { return kv.ErrCorrupt }

// Verify compares every block of the store in dir with its checksum: tables, write-ahead logs,
// MANIFEST and FORMAT. Nobody may have the store open. Damage is reported as a VerifyError.
func Verify(ctx context.Context, dir string) error { return VerifyExcept(ctx, dir, nil) }

// VerifyExcept is Verify, but calls sound with the name of each table before it reads it, and skips the table after true.
func VerifyExcept(ctx context.Context, dir string, sound func(table string) bool) error {
	s, err := examineExcept(ctx, dir, Options{}, sound)
	if err != nil {
		return err
	}
	if err := s.Close(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err // a table whose reading was cancelled counts as lost
	}
	lost := slices.DeleteFunc(s.lost, s.unused)
	if len(lost) == 0 {
		return nil
	}
	return &VerifyError{lost}
}

// unused reports whether a damaged block lies in a part of its file that was excised. The
// file stays until a compaction rewrites the other parts.
func (s *Salvage) unused(l Lost) bool {
	for _, t := range s.tables {
		if t.name == l.File && t.parts != nil && l.To != nil {
			return !slices.ContainsFunc(t.parts, func(p shownTable) bool {
				return bytes.Compare(p.to, l.From) >= 0 && bytes.Compare(p.from, l.To) <= 0
			})
		}
	}
	return false
}

// Exact reports whether the new store will have the same rows as the old one had before the
// damage. Without a whole MANIFEST, deleted rows may come back.
func (s *Salvage) Exact() bool {
	if s.inventory.damaged && len(s.tables) > 0 {
		return false
	}
	return !slices.ContainsFunc(s.lost, func(l Lost) bool { return l.Acknowledged })
}
