package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb/block"
)

// identify gives a day its fingerprint.
func (m *Mover) identify(d *localDay) error {
	if d.fingerprint != "" {
		return nil
	}
	return m.o.Days.Read(d.OutgoingDay, func(rows kv.Reader) (err error) {
		d.fingerprint, err = Fingerprint(rows, d.Generations)
		return err
	})
}

// copyOf returns the piece that has all of a day's sealed generations, or nil.
func (m *Mover) copyOf(d *localDay, listed []catalog.Piece) (*catalog.Piece, error) {
	if len(listed) == 0 || len(d.Generations) == 0 {
		return nil, nil
	}
	if err := m.identify(d); err != nil {
		return nil, err
	}
	fingerprint := unreplaced(d.fingerprint, listed)
	for _, p := range listed {
		if p.Fingerprint == fingerprint || hasSamplesOf(p, d.Generations) {
			return &p, nil
		}
	}
	return nil, nil
}

// hasSamplesOf reports whether a piece has exactly the samples of generations, and their windows tell no more.
// So a replica need not have made the same windows as the leader.
func hasSamplesOf(p catalog.Piece, generations []block.Generation) bool {
	tellsMore := func(g block.Generation) bool { return g.ID.Resolution == block.Raw || outlivesSamples(g) }
	if generations[0].ID.Resolution != block.Raw || slices.ContainsFunc(generations[1:], tellsMore) {
		return false
	}
	return slices.ContainsFunc(p.Objects, func(o catalog.Object) bool {
		return o.Resolution == block.Raw && contentsOf(o.Summary) == contentsOf(generations[0].Flushes[0])
	})
}

// drop removes a day from the disk, if this node can read its piece with its own settings.
func (m *Mover) drop(ctx context.Context, d *localDay, p catalog.Piece) error {
	for _, o := range p.Objects {
		get := func(offset, length int64) ([]byte, error) { return m.o.Bucket.Get(ctx, o.Name, offset, length) }
		if _, err := piece.ReadTrailer(get, o.Name, o.Size); err != nil {
			return fmt.Errorf("this node cannot read its copy in the archive: %w", err)
		}
	}
	// An interrupted correction may have left a rewritten piece without a receipt. Attach must not find its copies beside the old piece.
	ofDay := slices.Clone(m.o.Catalog.Snapshot().Between(p.Tenant, p.Start, p.Start))
	rewritten := slices.DeleteFunc(ofDay, func(other catalog.Piece) bool { return len(other.Replaces) == 0 })
	if err := Confirm(ctx, m.o.Bucket, append(rewritten, p)); err != nil {
		return err
	}
	if _, listed := slices.BinarySearchFunc(m.o.Catalog.Snapshot().All(), p, catalog.Compare); !listed {
		return catalog.ErrVoid
	}
	if err := m.o.Days.Drop(d.OutgoingDay); err != nil {
		return err
	}
	m.o.Log.Info("archived day dropped from the disk", "tenant", d.tenant, "day", d.date())
	return nil
}

// isNeeded reports whether the policy needs an object of a piece, or an earlier policy whose grace runs.
func (m *Mover) isNeeded(p catalog.Piece) bool {
	return slices.ContainsFunc(m.o.Retention().Policies(), func(policy retention.Policy) bool {
		return len(keeping{policy: policy, now: m.o.Believed()}.objects(p)) > 0
	})
}

// prune removes the rows of expired pieces whose objects are gone. Until then a longer retention shows them again.
func (m *Mover) prune(ctx context.Context) error {
	const rowsMax = 1000 // of one change
	var change catalog.Change
	kept := map[string]bool{} // by tenant: its later pieces are not asked for
	for _, p := range m.o.Catalog.Snapshot().All() {
		if kept[p.Tenant] || len(change.Remove) == rowsMax {
			continue
		}
		kept[p.Tenant] = m.isNeeded(p) || slices.ContainsFunc(p.Objects, func(o catalog.Object) bool {
			return !errors.Is(m.o.Bucket.Probe(ctx, o.Name, o.Size), bucket.ErrMissing)
		})
		if !kept[p.Tenant] {
			change.Remove = append(change.Remove, catalog.Piece{Tenant: p.Tenant, Start: p.Start, Fingerprint: p.Fingerprint})
		}
	}
	if len(change.Remove) == 0 {
		return nil
	}
	return m.o.Publish(ctx, change)
}
