package block

import (
	"context"
	"fmt"

	"github.com/varve-db/varve/kv"
)

// List returns the generations of the keyspace. damaged is told of other rows of
// partitions that cannot be read.
func List(ctx context.Context, r kv.Reader, damaged func(key []byte, err error)) (l Listing, err error) {
	directory, err := readDirectory(r)
	if err != nil {
		return l, fmt.Errorf("read the directory of generations: %w", err)
	}
	known := map[ID]bool{}
	for _, row := range directory {
		id := row.id
		known[id] = true
		g, err := ReadGeneration(r, id)
		if err == nil && len(g.Flushes) == 0 {
			err = fmt.Errorf("%w: no summary", ErrCorrupt)
		}
		copied, whole := row.generation()
		g.Incomplete = copied.Incomplete
		switch {
		case IsDamage(err) && whole:
			damaged(append(id.Prefix(), familySummary), err)
			l.Readable = append(l.Readable, copied)
		case IsDamage(err):
			l.Damaged = append(l.Damaged, DamagedGeneration{id, err})
		case err != nil:
			return l, fmt.Errorf("read %s: %w", id, err)
		default:
			l.Readable = append(l.Readable, g)
		}
	}
	ids, err := Rows{Reader: r, Damaged: damaged}.IDs(ctx)
	for _, id := range ids {
		if !known[id] {
			l.Orphans = append(l.Orphans, id)
		}
	}
	return l, err
}
