package backup

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"
)

// Needed knows the values in S3 that the backups of a repository list. It compares no dates, so it also holds for
// a backup that has outlived its schedule. One goroutine may use it at a time.
type Needed struct {
	seed maphash.Seed
	read []string // the backups whose values are in sums
	// sums has a hash of each address, which takes a fraction of its memory. A collision only keeps an object longer.
	sums map[uint64]struct{}
}

// NewNeeded returns a Needed that has read no backup.
func NewNeeded() *Needed { return &Needed{seed: maphash.MakeSeed(), sums: map[uint64]struct{}{}} }

// Update reads the backups that are new. It fails with ErrBusy while a backup runs, because that one has no list yet.
// After an error, Has may overlook values.
func (n *Needed) Update(ctx context.Context, in Repository, now func() time.Time) error {
	// The locks come first: a backup that ends meanwhile has its manifest before it gives up its lock.
	if _, err := (Lock{Work: Pruning, Now: now}).check(ctx, in); err != nil {
		return err
	}
	names, err := Names(ctx, in)
	if err != nil {
		return err
	}
	pruned := func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return !found
	}
	if slices.ContainsFunc(n.read, pruned) {
		*n = *NewNeeded()
	}
	for _, name := range names {
		if slices.Contains(n.read, name) {
			continue
		}
		// A backup that cannot be restored needs nothing. It is read again next time, since it may be mended.
		if err := n.readBackup(ctx, in, name); err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrCorrupt) {
			return err
		}
	}
	return nil
}

func (n *Needed) readBackup(ctx context.Context, in Repository, name string) error {
	m, err := Load(ctx, in, name)
	if err != nil {
		return err
	}
	lists, err := readAll[External](ctx, in, m, externalFile)
	if err != nil {
		return fmt.Errorf("read backup %s: %w", name, err)
	}
	for _, list := range lists {
		for _, address := range list.Objects {
			n.sums[maphash.String(n.seed, address)] = struct{}{}
		}
	}
	n.read = append(n.read, name)
	return nil
}

// Has reports whether a backup listed an object at the last Update.
func (n *Needed) Has(address string) bool {
	_, listed := n.sums[maphash.String(n.seed, address)]
	return listed
}
