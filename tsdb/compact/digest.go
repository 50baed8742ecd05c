package compact

import (
	"context"
	"fmt"
	"sort"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// LateDigests returns the digests of the series that have late samples: before, as the main generation has them, and
// after a merge. It reads the samples of no other series, and writes nothing.
func LateDigests(ctx context.Context, e *Env, main *view.Generation, late []*view.Generation) (before, after []block.Digest, err error) {
	inputs := []Input{{Reader: block.NewReader(e.Store, main.Generation), Held: main}}
	shared := seriesFinder{in: inputs[0].Reader, found: roaring.New()}
	selected := []*roaring.Bitmap{shared.found}
	for _, g := range late {
		all := roaring.New()
		all.AddRange(0, uint64(g.Series()))
		inputs = append(inputs, Input{Reader: block.NewReader(e.Store, g.Generation), Held: g})
		selected = append(selected, all)
	}
	visit := func(from, to int, see visitor) error {
		m := Merge{ID: main.ID, Inputs: inputs[from:to], Pace: NewPace(e, e.Now(), true), Taker: see, Strict: true}
		return m.Visit(ctx, selected[from:to])
	}
	if err := visit(1, len(inputs), shared.find); err != nil {
		return nil, nil, err
	}
	if shared.err != nil {
		return nil, nil, shared.err
	}
	var alone, merged block.Digester
	if err := visit(0, 1, alone.Add); err != nil {
		return nil, nil, err
	}
	err = visit(0, len(inputs), merged.Add)
	return alone.Digests(), merged.Digests(), err
}

// visitor is a Taker that takes nothing.
type visitor func(series.Labels, *chunks.Columns)

// From implements Taker.
func (see visitor) From(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar) []head.Exemplar {
	see(ls, c)
	return exemplars
}

// seriesFinder looks up series in a sealed generation. They must come in its order.
type seriesFinder struct {
	in    *block.Reader
	next  int // All series before it come before those that are still to be found.
	found *roaring.Bitmap
	err   error
}

// find doubles its steps, so that it is fast for few series and for many.
func (f *seriesFinder) find(ls series.Labels, _ *chunks.Columns) {
	step := 1
	for f.compare(f.next+step-1, ls) < 0 {
		f.next += step
		step *= 2
	}
	f.next += sort.Search(step-1, func(i int) bool { return f.compare(f.next+i, ls) >= 0 })
	if f.compare(f.next, ls) == 0 {
		f.found.AddInt(f.next)
		f.next++
	}
}

// compare compares a series with ls. It is positive behind the last series, and after an error.
func (f *seriesFinder) compare(ordinal int, ls series.Labels) int {
	order, seen := 1, false
	if f.err != nil || ordinal >= int(f.in.Series()) {
		return order
	}
	f.err = f.in.Labels([]uint32{uint32(ordinal)}, func(_ int, own series.Labels) error {
		order, seen = block.CompareSealed(own, ls), true
		return nil
	})
	if f.err == nil && !seen {
		f.err = fmt.Errorf("series %d names a label twice", ordinal)
	}
	return order
}
