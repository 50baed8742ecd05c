package erase

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// scratchTenant is the only tenant of the temporary store.
const scratchTenant = 0

// scratchCopies is how often the disk holds a piece: as old rows and new rows, which are less compressed, and as an object.
const scratchCopies = 4

// rewrite replaces a piece with what the deletion leaves of it. It reports no series if it has changed nothing.
func (d *Deletion) rewrite(ctx context.Context, p catalog.Piece) (none tsdb.DeletionReport, err error) {
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-ctx.Done():
		return none, ctx.Err()
	}
	defer func() { err = errors.Join(err, d.Clear()) }()
	if err := d.Clear(); err != nil || !d.lists(p) {
		return none, err
	}
	store, err := d.options.Open(filepath.Join(d.options.Folder, "store"), scratchCopies*archive.PieceBytes(p))
	if err != nil {
		return none, fmt.Errorf("make a temporary store: %w", err)
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	widths, err := d.load(ctx, p, store)
	if err != nil {
		return none, err
	}
	gone, err := d.deleteIn(ctx, store, p, widths)
	if err != nil {
		return none, err
	}
	if gone.Series == 0 { // The samples of the selected series lie outside the range.
		d.clean[p.Objects[0].Name] = true
		return none, nil
	}
	if replaced, err := d.replace(ctx, p, store); !replaced {
		return none, err
	}
	d.options.Log.Info("series deleted from the archive", "tenant", d.tenant, "selectors", gone.Selectors,
		"partition", gap.TimeText(p.Start), "series", gone.Series, "samples", gone.Samples, "windows", gone.Windows)
	return gone, nil
}

// Clear removes the temporary store that a killed process has left.
func (e *Eraser) Clear() error { return os.RemoveAll(e.options.Folder) }

// load copies a piece into an empty store, and returns the widths of its windows.
func (d *Deletion) load(ctx context.Context, p catalog.Piece, store tsdb.Store) (widths []time.Duration, _ error) {
	var samples []uint32
	var batch kv.Batch
	for i, o := range p.Objects {
		id := block.ID{Tenant: scratchTenant, Resolution: o.Resolution, Start: p.Start, Generation: uint32(i + 1)}
		if err := d.copyObject(ctx, o, id, store); d.removed(ctx, p, o, err) {
			continue
		} else if err != nil {
			return nil, err
		}
		g, err := block.ReadGeneration(store, id)
		if err != nil || len(g.Flushes) != 1 {
			return nil, fmt.Errorf("the summary of %s: %w", o.Name, cmp.Or(err, piece.ErrCorrupt))
		}
		if windows := g.Flushes[0].Derived; windows == nil {
			samples = append(samples, id.Generation)
		} else {
			widths = append(widths, id.WindowWidth())
			windows.Partial = windows.Partial || samples == nil
			if !windows.Apart() { // They name their samples by the numbers of the store that has uploaded them.
				windows.Sources = samples
			}
		}
		g.AddSummary(&batch)
	}
	return widths, store.Apply(&batch, kv.NoSync)
}

// copyObject stores the rows of an object as a generation.
func (d *Deletion) copyObject(ctx context.Context, o catalog.Object, id block.ID, store tsdb.Store) (err error) {
	body, err := d.options.Uploader.Bucket.Open(ctx, o.Name)
	if err != nil {
		return err
	}
	defer body.Close()
	file, err := os.CreateTemp(d.options.Folder, "object")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close(), os.Remove(file.Name())) }()
	if _, err := io.CopyN(file, body, o.Size); err != nil {
		return fmt.Errorf("download %s: %w", o.Name, err)
	}
	rows, err := piece.Open(piece.FromFile(file), o.Size, id)
	if err != nil {
		return err
	}
	table, err := store.NewTable()
	if err != nil {
		return err
	}
	defer table.Abandon()
	lower, upper := id.Span()
	if err := kv.Each(rows, lower, upper, table.Set); err != nil {
		return err
	}
	if err := table.Finish(); err != nil {
		return err
	}
	return store.Ingest(ctx, []kv.Table{table})
}

// deleteIn runs the deletion in a database without a retention, and makes the windows again.
func (d *Deletion) deleteIn(
	ctx context.Context, store tsdb.Store, p catalog.Piece, widths []time.Duration,
) (gone tsdb.DeletionReport, err error) {
	// Only a day that is over gets windows, so the node's clock must not matter.
	over := func() time.Time { return time.UnixMilli(p.Start + 2*p.Width) }
	db, err := tsdb.Open(ctx, store, tsdb.Options{Now: over, Width: time.Duration(p.Width) * time.Millisecond, Memory: d.options.Memory})
	if err != nil {
		return gone, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if err := db.SetDownsampling(widths); err != nil {
		return gone, err
	}
	if gone, err = db.Delete(ctx, d.wanted); err != nil || gone.Series == 0 {
		return gone, err
	}
	_, err = db.Downsample(ctx)
	return gone, cmp.Or(err, ctx.Err())
}

// replace uploads what a store holds, and lists it in the place of a piece. It reports false if that piece is gone.
func (d *Deletion) replace(ctx context.Context, old catalog.Piece, store kv.Reader) (bool, error) {
	var damage error
	listed, err := block.List(ctx, store, func(_ []byte, err error) { damage = err })
	if len(listed.Damaged) > 0 {
		damage = listed.Damaged[0].Err
	}
	if err := cmp.Or(err, damage); err != nil {
		return false, fmt.Errorf("read the temporary store: %w", err)
	}
	rest := listed.Readable
	if len(rest) == 0 { // An empty piece tells attach that the old one is replaced, so it has to last as long.
		for _, o := range old.Objects {
			rest = append(rest, block.Generation{ID: block.ID{Resolution: o.Resolution, Start: old.Start}})
		}
	}
	contents, err := archive.Fingerprint(store, rest)
	if err != nil {
		return false, err
	}
	// Two pieces may leave the same rest, and each needs a row that names what it replaces.
	sum := sha256.Sum256([]byte(old.Fingerprint + contents))
	next := old
	next.Fingerprint = hex.EncodeToString(sum[:])[:len(contents)]
	next.Replaces = append(slices.Clone(old.Replaces), old.Fingerprint)
	if next, err = d.options.Uploader.Upload(ctx, next, store, rest); err != nil {
		return false, err
	}
	d.clean[next.Objects[0].Name] = true
	err = d.options.Publish(ctx, catalog.Change{Remove: []catalog.Piece{old}, Add: []catalog.Piece{next}})
	if errors.Is(err, catalog.ErrVoid) && !d.lists(old) {
		return false, nil
	}
	return err == nil, err
}

func (d *Deletion) lists(p catalog.Piece) bool {
	_, found := slices.BinarySearchFunc(d.options.Catalog.Snapshot().All(), p, catalog.Compare)
	return found
}
