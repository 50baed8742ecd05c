package read

import (
	"context"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/view"
)

// comparison finds out which samples only a base knows of (see view.Day), by looking at the
// day's other generations. It depends on sealed generations alone, so its answers are cached.
// Windows never know of a sample that was not sealed.
type comparison struct {
	storage *Storage
	base    *view.Generation
	sealed  []*view.Generation // of samples
	damaged bool               // something was left out: the answer is not cached
}

func newComparison(s *Storage, d *view.Day, base *view.Generation) *comparison {
	c := &comparison{storage: s, base: base}
	for _, g := range d.Raw {
		if g.Flushes[0].Sealed != nil {
			c.sealed = append(c.sealed, g)
		}
	}
	return c
}

// cached returns what find returns, which it calls if the answer is not known. Bytes is what
// the answer takes in memory.
func cached[T any](c *comparison, question string, find func() (answer T, bytes int, err error)) (T, error) {
	key := fmt.Append(nil, question, c.base.Derivation().Sources)
	for _, g := range c.sealed {
		key = fmt.Append(key, " ", g.ID.Generation)
	}
	if answer, known := c.storage.Facts.Answer(c.base.ID, string(key)).(T); known {
		return answer, nil
	}
	answer, bytes, err := find()
	if err == nil && !c.damaged {
		c.storage.Facts.Remember(c.base.ID, string(key), answer, bytes)
	}
	return answer, err
}

// verdict is what counting series tells.
type verdict int

const (
	unknown verdict = iota
	noneGone
	someGone
)

// countSeries tells whether samples are gone of series that satisfy ms, without reading any.
func (c *comparison) countSeries(ms []*labels.Matcher) (verdict, error) {
	prepared := index.Prepare(ms)
	windows, err := c.count(c.base, prepared)
	if windows == 0 || err != nil {
		return noneGone, err
	}
	samples := uint64(0)
	for _, g := range c.sealed {
		n, err := c.count(g, prepared)
		if err != nil {
			return unknown, err
		}
		samples += n
	}
	switch {
	case samples < windows:
		return someGone, nil
	case len(c.sealed) == 1 && c.base.MadeOf(c.sealed) && !c.base.Derivation().Mixed:
		return noneGone, nil // each series of the samples has all of them
	}
	return unknown, nil
}

// count counts the series of a generation that satisfy ms. Damaged ones do not count: whoever
// reads them reports it.
func (c *comparison) count(g *view.Generation, ms []index.Matcher) (uint64, error) {
	found, err := satisfying(block.NewReader(c.storage.Rows, g.Generation).With(c.storage.Facts), ms, nil)
	if block.IsDamage(err) {
		c.damaged = true
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return found.GetCardinality(), nil
}

// querier returns a querier of the sealed samples. Its caller holds a view that has them.
func (c *comparison) querier() *Querier {
	id := c.base.ID
	return &Querier{
		storage: c.storage, view: &view.View{Generations: c.sealed}, tenant: id.Tenant,
		asked: id.Start, mint: id.Start, maxt: c.base.End(), expiry: lifetime.Never(),
	}
}

// whole is the range of all the day's windows, of which the times and counts are wanted.
func (c *comparison) whole() WindowRange {
	return WindowRange{Width: c.base.ID.WindowWidth(), Min: c.base.ID.Start, Max: c.base.End(), Part: window.Times}
}

// firstGone finds the first series that satisfies ms and wanted, and of which samples are gone.
// It returns the ends of the windows that know of those; none if there is no such series.
func (c *comparison) firstGone(ctx context.Context, ms []*labels.Matcher, wanted func(labels.Labels) bool) (ends []int64, err error) {
	err = c.eachGone(ctx, ms, wanted, func(_ *window.Windows, gone []int64) bool {
		ends = gone
		return false
	})
	return ends, err
}

// eachGone visits, until visit returns false, the windows of each series that satisfies ms and
// wanted, and of which samples are gone. Gone are the ends of the windows that know of those. A
// nil wanted accepts all.
func (c *comparison) eachGone(ctx context.Context, ms []*labels.Matcher, wanted func(labels.Labels) bool, visit func(stored *window.Windows, gone []int64) bool) error {
	q, r := c.querier(), c.whole()
	defer func() { c.damaged = c.damaged || len(q.Warnings()) > 0 }()
	set, err := q.selectLate(ctx, &seriesCharge{}, latePart{span{r.Min, r.Max - 1}, r.Width, c.base, lifetime.Never()}, r, ms)
	if err != nil {
		return err
	}
	reader := set.reader()
	defer reader.Close()
	for i := range set.Len() {
		if set.places[1][i] < 0 || wanted != nil && !wanted(set.Labels(i)) {
			continue
		}
		made, stored, err := reader.read(ctx, i)
		if err != nil {
			return err
		}
		if gone := stored.Beyond(made, set.apart); len(gone) > 0 && !visit(stored, gone) {
			break
		}
	}
	return nil
}

// exceedsSamples reports whether samples are gone of a series that satisfies ms, and whose
// windows have not expired by e.
func (c *comparison) exceedsSamples(ctx context.Context, ms []*labels.Matcher, e *lifetime.Expiry) (bool, error) {
	hidden := c.hiddenText(e)
	return cached(c, "samples "+hidden+index.MatchersText(ms), func() (bool, int, error) {
		if err := ctx.Err(); err != nil {
			return false, 0, err
		}
		v, err := c.countSeries(ms)
		if err != nil || v == noneGone || v == someGone && hidden == "" {
			return v == someGone, 0, err
		}
		ends, err := c.firstGone(ctx, ms, func(ls labels.Labels) bool { return oldestBy(e, ls) < c.base.End() })
		return len(ends) > 0, 0, err
	})
}

// exceedsWindows reports whether the base knows of more samples than other does, of a series
// that satisfies ms and whose windows have not expired by e.
func (c *comparison) exceedsWindows(ctx context.Context, other *view.Generation, ms []*labels.Matcher, e *lifetime.Expiry) (bool, error) {
	question := fmt.Sprint("windows ", other.ID.Generation, " ", c.hiddenText(e), index.MatchersText(ms))
	return cached(c, question, func() (bool, int, error) {
		q := c.querier()
		defer func() { c.damaged = c.damaged || len(q.Warnings()) > 0 }()
		pair := &lateWindows{WindowSet: &WindowSet{}}
		for _, g := range []*view.Generation{other, c.base} {
			stored, err := q.selectStored(ctx, []*view.Generation{g}, ms)
			if err != nil {
				return false, 0, err
			}
			stored.want(c.whole())
			stored.expiry[0] = lifetime.Never()
			pair.sources = append(pair.sources, stored)
		}
		pair.unite()
		reader := pair.reader()
		defer reader.Close()
		for i := range pair.Len() {
			if oldestBy(e, pair.Labels(i)) >= c.base.End() {
				continue
			}
			theirs, own, err := reader.read(ctx, i)
			if err != nil || own.Samples() > theirs.Samples() {
				return true, 0, err
			}
		}
		return false, 0, nil
	})
}

// hiddenText describes the series whose windows of the day have all expired; "" if none have.
func (c *comparison) hiddenText(e *lifetime.Expiry) string {
	if e.Last < c.base.End() {
		return ""
	}
	var text []byte
	for _, cutoff := range e.Cutoffs {
		text = fmt.Append(text, cutoff.Selectors, cutoff.Oldest >= c.base.End())
	}
	return string(text)
}
