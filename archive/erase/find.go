package erase

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

// searchesMax is how many pieces a request searches at a time.
const searchesMax = 8

// Newest implements api.ArchiveDeletion.
func (d *Deletion) Newest(ctx context.Context) (end int64, found bool, err error) {
	left := d.left(math.MinInt64)
	slices.Reverse(left)
	for some := range slices.Chunk(left, searchesMax) {
		affected, err := d.search(ctx, some)
		if err != nil {
			return 0, false, err
		}
		if len(affected) > 0 {
			return affected[0].Start + affected[0].Width, true, nil
		}
	}
	return 0, false, nil
}

// Extent implements api.ArchiveDeletion.
func (d *Deletion) Extent(end int64) api.ArchiveExtent {
	extent := api.ArchiveExtent{From: end, Uploads: d.options.Uploads}
	days := map[int64]int64{}
	for _, p := range d.options.Catalog.Snapshot().Between(d.tenant, d.wanted.Min, end-1) {
		bytes := archive.PieceBytes(p)
		days[p.Start] += bytes
		extent.From = min(extent.From, p.Start)
		extent.Bytes += bytes
		extent.DayBytes = max(extent.DayBytes, days[p.Start])
		extent.WorkBytes = max(extent.WorkBytes, scratchCopies*bytes)
	}
	extent.Days = len(days)
	return extent
}

// search returns the pieces that have a selected series, and notes that the others are clean.
func (d *Deletion) search(ctx context.Context, pieces []catalog.Piece) (affected []catalog.Piece, _ error) {
	found := make([]bool, len(pieces))
	searches, ctx := errgroup.WithContext(ctx)
	for i, p := range pieces {
		searches.Go(func() (err error) {
			found[i], err = d.inPiece(ctx, p)
			return inDay(p, err)
		})
	}
	if err := searches.Wait(); err != nil {
		return nil, err
	}
	for i, p := range pieces {
		if found[i] {
			affected = append(affected, p)
		} else {
			d.clean[p.Objects[0].Name] = true
		}
	}
	return affected, nil
}

func (d *Deletion) inPiece(ctx context.Context, p catalog.Piece) (bool, error) {
	hasSamples := false
	for _, o := range p.Objects {
		if windows := o.Summary.Derived; hasSamples && windows != nil && !windows.Partial {
			continue // The samples have the same series.
		}
		found, err := d.inObject(ctx, p, o)
		if d.removed(ctx, p, o, err) {
			continue
		}
		if found || err != nil {
			return found, err
		}
		hasSamples = hasSamples || o.Resolution == block.Raw
	}
	return false, nil
}

// removed reports whether an error means that a lifecycle rule has taken an expired object.
func (d *Deletion) removed(ctx context.Context, p catalog.Piece, o catalog.Object, err error) bool {
	return (errors.Is(err, bucket.ErrMissing) || errors.Is(err, bucket.ErrCold)) &&
		d.options.Uploader.MayLack(ctx, p, o, d.options.Believed())
}

// inObject reads only the index.
func (d *Deletion) inObject(ctx context.Context, p catalog.Piece, o catalog.Object) (bool, error) {
	if s := o.Summary; s.NewSeries == 0 || s.MinTime > d.wanted.Max || s.MaxTime < d.wanted.Min {
		return false, nil
	}
	if d.options.Uploader == nil {
		return false, archive.ErrUnset
	}
	g := block.Generation{ID: block.ID{Resolution: o.Resolution, Start: p.Start}, Flushes: []block.Summary{o.Summary}}
	get := func(offset, length int64) ([]byte, error) {
		return d.options.Uploader.Bucket.Get(ctx, o.Name, offset, length)
	}
	rows, err := piece.Open(get, o.Size, g.ID)
	if err != nil {
		return false, err
	}
	for _, selector := range d.wanted.Selectors {
		if found, err := selects(block.NewReader(rows, g), selector); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// selects reports whether a series satisfies all matchers.
func selects(r *block.Reader, selector []*labels.Matcher) (found bool, _ error) {
	candidates, untested, err := r.Match(index.Prepare(selector))
	if err != nil {
		return false, err
	}
	if len(untested) == 0 {
		return !candidates.IsEmpty(), nil
	}
	for some := range block.Batches(candidates) {
		err := r.Labels(some, func(_ int, ls series.Labels) error {
			fails := func(m *labels.Matcher) bool { return !m.Matches(string(ls.Get(m.Name))) }
			found = found || !slices.ContainsFunc(selector, fails)
			return nil
		})
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}
