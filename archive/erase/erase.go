package erase

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/tsdb"
)

// stepTime is when a step takes no further day, so that its request ends before a proxy gives up.
const stepTime = 10 * time.Second

// Options connect an Eraser to its node.
type Options struct {
	Uploader *archive.Uploader // nil: archive.to is not set
	Catalog  *catalog.Catalog
	Publish  archive.Publish
	// Uploads says that the node archives further days.
	Uploads bool
	// Barrier returns once Catalog has all changes that an earlier leader has made.
	Barrier func(context.Context) error
	// Folder takes the temporary store. Open makes it, and fails if the disk lacks room for so many bytes.
	Folder   string
	Open     func(dir string, bytes int64) (tsdb.Store, error)
	Memory   tsdb.Memory
	Believed func() time.Time // retention's clock
	Log      *slog.Logger
}

// Eraser carries out the deletions of a node.
type Eraser struct {
	options Options
	// turn is held while the temporary store exists.
	turn chan struct{}
}

// New returns an eraser.
func New(o Options) *Eraser { return &Eraser{options: o, turn: make(chan struct{}, 1)} }

// Deletion implements api.ArchiveDeletion.
type Deletion struct {
	*Eraser
	tenant string
	wanted tsdb.Deletion
	// clean has the pieces that hold nothing to delete, by the name of their first object.
	clean map[string]bool
}

// Begin reads and changes nothing yet.
func (e *Eraser) Begin(tenant string, wanted tsdb.Deletion) *Deletion {
	wanted.Tenant = scratchTenant
	return &Deletion{Eraser: e, tenant: tenant, wanted: wanted, clean: map[string]bool{}}
}

// left returns the pieces from a start on that are not known to be clean, the oldest first.
func (d *Deletion) left(from int64) []catalog.Piece {
	all := slices.Clone(d.options.Catalog.Snapshot().Between(d.tenant, d.wanted.Min, d.wanted.Max))
	return slices.DeleteFunc(all, func(p catalog.Piece) bool { return p.Start < from || d.clean[p.Objects[0].Name] })
}

// Step implements api.ArchiveDeletion. It asks the catalog again after each round, because another deletion may have
// replaced a piece.
func (d *Deletion) Step(ctx context.Context, from int64) (step api.ArchiveStep, _ error) {
	if d.options.Uploader == nil {
		return step, archive.ErrUnset
	}
	if err := d.options.Barrier(ctx); err != nil {
		return step, err
	}
	began := time.Now()
	first := d.left(from)
	// A step finishes at least one day, so that the next one begins later.
	over := func(next catalog.Piece) bool { return next.Start > first[0].Start && time.Since(began) >= stepTime }
	days := map[int64]bool{}
	for left := first; len(left) > 0; left = d.left(from) {
		if over(left[0]) && !days[left[0].Start] {
			step.Resume = &left[0].Start
			break
		}
		affected, err := d.search(ctx, left[:min(len(left), searchesMax)])
		if err != nil {
			return step, err
		}
		for _, p := range affected {
			if over(p) && !days[p.Start] {
				break
			}
			gone, err := d.rewrite(ctx, p)
			if err != nil {
				return step, inDay(p, err)
			}
			if gone.Series > 0 {
				days[p.Start] = true
			}
			step.Samples += gone.Samples
			step.Windows += gone.Windows
			if gone.Warning != "" {
				step.Warnings = append(step.Warnings, gone.Warning)
			}
		}
	}
	step.Days = len(days)
	return step, d.confirm(ctx, from, step.Resume)
}

// confirm stores the receipts of the rewritten days before until, which may be nil. Without them, attach would take
// the old pieces. A killed run may have swapped a row, and not have stored its receipt.
func (d *Deletion) confirm(ctx context.Context, from int64, until *int64) error {
	rows := d.options.Catalog.Snapshot()
	for _, p := range rows.Between(d.tenant, d.wanted.Min, d.wanted.Max) {
		if len(p.Replaces) == 0 || p.Start < from || until != nil && p.Start >= *until {
			continue
		}
		if err := archive.Confirm(ctx, d.options.Uploader.Bucket, rows.Between(d.tenant, p.Start, p.Start)); err != nil {
			return inDay(p, err)
		}
		from = p.Start + 1
	}
	return nil
}

// inDay names the day of an error.
func inDay(p catalog.Piece, err error) error {
	if errors.Is(err, bucket.ErrMissing) {
		err = fmt.Errorf("%w: put it back, or remove the day from the catalog with varve archive forget", err)
	}
	if err != nil {
		return fmt.Errorf("the archived day from %s: %w", gap.TimeText(p.Start), err)
	}
	return nil
}
