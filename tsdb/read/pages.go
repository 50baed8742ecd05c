package read

import (
	"cmp"
	"container/heap"
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
)

const (
	pageSeries      = 1024
	runsSeries      = 4096 // whose labels all runs hold together, but at least runSeriesMin each
	runSeriesMin    = 8
	memoryRunSeries = 8192 // that the index sorts at a time
)

// exceedsWalk reports whether a selection is too large to be held whole. A series counts once for each place that has it.
func (s *Storage) exceedsWalk(places uint64) bool {
	const placeBytes = 768 // with the labels that Kubernetes sends
	return s.WalkBytes > 0 && places*placeBytes > uint64(s.WalkBytes)
}

// pager lists a selection of any size in label order, a page at a time.
//
//  1. Deal the series of each generation to runs in which ordinals and labels both ascend. That
//     takes at most a run for each flush, or about one for each bucket of a sealed histogram.
//     A run is a bitmap. The series in memory are sorted in pieces, which are runs too.
//  2. Merge the runs. Each holds the labels of its next few series.
type pager struct {
	sources []*Querier
	runs    runHeap
	batch   int // series that a run reads at a time
}

// sortedRun is series of one source in label order: of a generation, or else in memory.
type sortedRun struct {
	number         int // orders the places of a series
	source, reader int
	ordinals       roaring.ManyIntIterable
	refs           []index.Ref
	ahead          []entry
}

// newPager selects what selectSeries would select in the whole range of each source.
func newPager(ctx context.Context, sources []*Querier, ms []*labels.Matcher) (*pager, error) {
	prepared := index.PrepareUntil(ctx.Err, ms)
	var runs []*sortedRun
	for source, q := range sources {
		for i := range q.readers {
			sets, err := q.ascendingSets(ctx, &q.readers[i], prepared)
			if err := q.tolerate(err, q.readers[i].held.ID, DamagedIndex); err != nil {
				return nil, err
			}
			for _, set := range sets {
				runs = append(runs, &sortedRun{number: len(runs), source: source, reader: i, ordinals: set.ManyIterator()})
			}
		}
		for refs := range slices.Chunk(q.matching(q.memory(q.mint, q.maxt), q.mint, q.maxt, prepared), memoryRunSeries) {
			q.storage.Series.SortByLabels(refs)
			runs = append(runs, &sortedRun{number: len(runs), source: source, refs: refs})
		}
	}
	p := &pager{sources: sources, batch: max(runsSeries/max(len(runs), 1), runSeriesMin)}
	for _, run := range runs {
		if err := p.readAhead(run); err != nil {
			return nil, err
		}
		if len(run.ahead) > 0 {
			heap.Push(&p.runs, run)
		}
	}
	return p, ctx.Err()
}

// ascendingSets divides the active series of a generation that satisfy ms into as few runs as possible.
func (q *Querier) ascendingSets(ctx context.Context, r *generationReader, ms []index.Matcher) (sets []*roaring.Bitmap, _ error) {
	if !slices.ContainsFunc(r.flushes, func(f block.Summary) bool { return f.MinTime <= q.maxt && f.MaxTime >= q.mint }) {
		return nil, nil
	}
	found, pending, err := r.Match(ms)
	if err != nil {
		return nil, err
	}
	activity := q.activity(r, q.mint, q.maxt)
	var tails []series.Labels // the last series of each set; they descend
	for ordinals := range block.Batches(found) {
		active := make([]bool, len(ordinals))
		if activity != nil {
			if _, err := activity.Mark(ordinals, active); err != nil {
				return nil, err
			}
		}
		err := r.Labels(ordinals, func(i int, ls series.Labels) error {
			if activity != nil && !active[i] || !block.Accepts(pending, ls) {
				return nil
			}
			at, _ := slices.BinarySearchFunc(tails, ls, func(tail, ls series.Labels) int { return series.Compare(ls, tail) })
			if at == len(tails) {
				tails = append(tails, nil)
				sets = append(sets, roaring.New())
			}
			tails[at] = append(tails[at][:0], ls...)
			sets[at].Add(ordinals[i])
			return nil
		})
		if err := cmp.Or(q.tolerate(err, r.held.ID, DamagedIndex), ctx.Err()); err != nil {
			return nil, err
		}
	}
	return sets, nil
}

// readAhead reads the next series of a run that has none ahead. At its end it finds none.
func (p *pager) readAhead(run *sortedRun) error {
	q := p.sources[run.source]
	var arena labelArena
	run.ahead = make([]entry, 0, p.batch)
	add := func(ls series.Labels, e entry) (err error) {
		if e.labels, err = arena.decode(ls); err == nil {
			run.ahead = append(run.ahead, e)
		}
		return err
	}
	if run.ordinals == nil {
		refs := firstOf(run.refs, p.batch)
		run.refs = run.refs[len(refs):]
		return q.storage.Series.EachLabels(refs, func(i int, ls series.Labels) error { return add(ls, entry{ref: refs[i]}) })
	}
	ordinals := make([]uint32, p.batch)
	ordinals = ordinals[:run.ordinals.NextMany(ordinals)]
	r := &q.readers[run.reader]
	err := r.Labels(ordinals, func(i int, ls series.Labels) error {
		return add(ls, entry{rows: []rowPlace{{reader: int32(run.reader), ordinal: ordinals[i]}}})
	})
	return q.tolerate(err, r.held.ID, DamagedIndex)
}

// next returns the next series of each source, nil at the end. One page has all places of a series.
func (p *pager) next(ctx context.Context) ([][]entry, error) {
	if len(p.runs) == 0 {
		return nil, nil
	}
	lists := make([][]entry, len(p.sources))
	var last labels.Labels
	for n := 0; len(p.runs) > 0; n++ {
		run := p.runs[0]
		e, list := run.ahead[0], lists[run.source]
		if n >= pageSeries && !labels.Equal(e.labels, last) {
			break
		}
		last = e.labels
		if k := len(list) - 1; k >= 0 && labels.Equal(list[k].labels, e.labels) {
			list[k].ref = max(list[k].ref, e.ref)
			list[k].rows = append(list[k].rows, e.rows...)
		} else {
			lists[run.source] = append(list, e)
		}
		if err := p.advance(run); err != nil {
			return nil, err
		}
	}
	for i, q := range p.sources {
		lists[i] = q.expire(lists[i], q.mint, q.maxt)
	}
	return lists, ctx.Err()
}

// advance takes the first series off the lowest run.
func (p *pager) advance(run *sortedRun) (err error) {
	run.ahead = run.ahead[1:]
	if len(run.ahead) == 0 {
		err = p.readAhead(run)
	}
	if len(run.ahead) == 0 {
		heap.Pop(&p.runs)
	} else {
		heap.Fix(&p.runs, 0)
	}
	return err
}

// runHeap has the run with the lowest next series first.
type runHeap []*sortedRun

func (h runHeap) Len() int      { return len(h) }
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(run any) { *h = append(*h, run.(*sortedRun)) }

func (h runHeap) Less(i, j int) bool {
	return cmp.Or(labels.Compare(h[i].ahead[0].labels, h[j].ahead[0].labels), h[i].number-h[j].number) < 0
}

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
