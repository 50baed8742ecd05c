package rollup

import (
	"context"
	"slices"
	"time"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// Combiner writes one generation of windows from others of the same partition. It holds the
// windows of one series in memory.
type Combiner struct {
	Env  *compact.Env
	Pace compact.Pace
	To   kv.Ingester
	ID   block.ID
	// Sides are the inputs, by the shard that made them. Their widths divide that of ID.
	Sides [][]*view.Generation
	// Keeps selects the series; nil keeps all.
	Keeps func(series.Labels) bool

	// Shared counts the series that two sides have. Two windows of one end are joined if their
	// samples lie apart in time. Else the fuller one stays, since they may be of the same samples.
	Shared int

	walks []sideWalk
}

// sideWalk walks through one input.
type sideWalk struct {
	*StoredSeries
	side  int
	width time.Duration
}

// Side returns the windows of a day that tell most about a width.
func Side(d *view.Day, width time.Duration) []*view.Generation {
	if g := d.Current(width); g != nil {
		return []*view.Generation{g}
	}
	if bases := d.Bases(width); len(bases) > 0 {
		return bases
	}
	if g := d.Own(width); g != nil && !g.Derivation().Outdated {
		return []*view.Generation{g}
	}
	return nil
}

// Run returns the generation and its tables, which the caller ingests or abandons. The generation
// has the sources and the flags of all inputs.
func (c *Combiner) Run(ctx context.Context) (_ block.Generation, _ []kv.Table, err error) {
	inputs := slices.Concat(c.Sides...)
	w := block.NewWindowWriter(c.To, c.ID, inputs[0].Flushes[0].Width, derivationOfAll(inputs))
	c.Pace.Bound(ctx, w.SealWriter, 1)
	defer func() {
		if err != nil {
			w.Abandon()
		}
	}()
	if err := c.addAll(ctx, w); err != nil {
		return block.Generation{}, nil, err
	}
	g, tables, err := w.Finish()
	g.Incomplete = slices.ContainsFunc(inputs, func(in *view.Generation) bool { return in.Incomplete })
	return g, tables, err
}

func derivationOfAll(inputs []*view.Generation) (all block.Derived) {
	for _, g := range inputs {
		d := g.Derivation()
		all.Sources = append(all.Sources, d.Sources...)
		all.Partial = all.Partial || d.Partial
		all.Mixed = all.Mixed || d.Mixed
		all.Histograms = all.Histograms || d.Histograms
	}
	slices.Sort(all.Sources)
	all.Sources = slices.Compact(all.Sources)
	return all
}

func (c *Combiner) addAll(ctx context.Context, w *block.WindowWriter) (err error) {
	defer compact.Guard(&err)
	scratch := block.WindowScratch{Shapes: c.Env.Budget.Part(shapesShare * len(slices.Concat(c.Sides...)))}
	var all []*StoredSeries
	for side, inputs := range c.Sides {
		for _, g := range inputs {
			walk := NewStoredSeries(block.NewReader(c.Env.Store, g.Generation))
			walk.windows = walk.NewWindowCursor(&scratch)
			defer func() { _ = walk.windows.Close() }() // a failed read has reported its error
			if _, _, err := walk.Next(); err != nil {
				return err
			}
			all = append(all, walk)
			c.walks = append(c.walks, sideWalk{walk, side, g.ID.WindowWidth()})
		}
	}
	var ls series.Labels
	for next := leastSeries(all); next != nil; next = leastSeries(all) {
		ls = append(ls[:0], next...)
		rows, err := c.unite(ls)
		if err == nil && !rows.Empty() {
			err = w.Add(ls, rows)
		}
		if err == nil {
			err = c.Pace.Step(ctx, uint64(rows.Len()+rows.Histograms.Size()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unite returns the windows of a series, and advances the walks that stand on it.
func (c *Combiner) unite(ls series.Labels) (*window.Windows, error) {
	kept := c.Keeps == nil || c.Keeps(ls)
	known := new(window.Windows)
	side := -1
	for _, walk := range c.walks {
		if walk.at == nil || string(walk.at) != string(ls) {
			continue
		}
		if kept {
			rows, err := walk.read(c.ID.WindowWidth())
			if err != nil {
				return nil, err
			}
			if side < 0 {
				known = rows
			} else {
				known.Unite(rows, false)
			}
			if side >= 0 && side != walk.side {
				c.Shared++
			}
			side = walk.side
		}
		if _, _, err := walk.Next(); err != nil {
			return nil, err
		}
	}
	return known, nil
}

// read returns the windows of the series on which the walk stands, at a width.
func (w sideWalk) read(width time.Duration) (*window.Windows, error) {
	rows := new(window.Windows)
	if err := w.windows.Read(w.ordinal, window.All, rows); err != nil || w.width == width {
		return rows, err
	}
	wide := new(window.Windows)
	wide.Widen(rows, width.Milliseconds())
	return wide, nil
}
