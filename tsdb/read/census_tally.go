package read

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// namesWalkedMax is up to how many names are compared one by one. A query may list tens of thousands.
const namesWalkedMax = 32

// census is a census being taken.
type census struct {
	Census
	q          *Querier
	ctx        context.Context
	mint, maxt int64 // of the samples that count
	points     atomic.Int64

	mu      sync.Mutex
	err     error
	readers []*censusReader
}

func (n *census) budget() series.Budget { return series.BudgetFrom(n.ctx) }

// censusReader is what a worker reads with.
type censusReader struct {
	*census
	epochs []*view.Epoch
	set    *ColumnSet
	reader *ColumnReader
	latest [index.PageRefs]head.Latest
	slow   []int // of the refs that have to be decoded
	places []rowPlace

	counted, asked []uint32          // of a sealed generation
	floats         []block.LastFloat // of asked
}

// reader returns what a worker reads with.
func (n *census) reader(epochs []*view.Epoch) *censusReader {
	r := &censusReader{census: n, epochs: epochs, set: n.q.columnSet(n.ctx, n.mint, n.maxt)}
	r.reader = r.set.Reader()
	n.mu.Lock()
	n.readers = append(n.readers, r)
	n.mu.Unlock()
	return r
}

// close gives back what the workers read with.
func (n *census) close() {
	for _, r := range n.readers {
		r.reader.Close()
	}
	n.readers = nil
}

// charge charges for series, and looks at the context.
func (n *census) charge(series int) error {
	if err := n.ctx.Err(); err != nil {
		return err
	}
	budget := n.budget()
	if budget == nil || series == 0 {
		return nil
	}
	if counter, ok := budget.(interface{ CountSeries(n int) }); ok {
		counter.CountSeries(series)
		return nil
	}
	return budget.ChargeSeries(series)
}

// workersOf are what the workers of a run have each, made when they first ask.
type workersOf[T any] struct {
	mu   sync.Mutex
	list []*T
}

// memory finds out which of refs have a sample that counts.
func (r *censusReader) memory(refs []index.Ref, present []bool) error {
	latest := r.latest[:len(refs)]
	clear(latest)
	for _, e := range slices.Backward(r.epochs) { // the latest has nearly all
		e.AddLatest(refs, head.Span{Min: r.mint, Max: r.maxt}, latest)
	}
	found, points := 0, int64(0)
	r.slow = r.slow[:0]
	for i := range latest {
		l := &latest[i]
		if l.Overlaps {
			found++
		}
		switch {
		case l.Inexact:
			r.slow = append(r.slow, i)
		case l.Found && l.Bits != value.StaleNaN:
			present[i] = true
			points++
		}
	}
	if err := r.charge(found); err != nil {
		return err
	}
	r.points.Add(points)
	if len(r.slow) == 0 {
		return nil
	}
	entries := r.start(len(r.slow))
	for k, i := range r.slow {
		entries[k] = entry{ref: refs[i]}
	}
	return r.read(func(k int) { present[r.slow[k]] = true }, func(int, int64, bool) {})
}

// start makes room for n series to be read.
func (r *censusReader) start(n int) []entry {
	r.reader.turnTo(slices.Grow(r.set.entries[:0], n)[:n])
	return r.set.entries
}

// read reads the newest samples of the set's series, and calls present for those
// that count, and newest for all that are floats, with their times.
func (r *censusReader) read(present func(i int), newest func(i int, t int64, stale bool)) error {
	points := int64(0)
	for i := range r.set.entries {
		t, v, h, ok, err := r.reader.Last(r.ctx, i, r.From, r.To)
		if err != nil {
			return err
		}
		n, stale := int64(1), value.IsStaleNaN(v)
		if ok && h == nil {
			newest(i, t, stale)
		}
		switch {
		case !ok || h == nil && stale:
			continue
		case h != nil:
			if n, err = r.Points(h); err != nil {
				return err
			}
		}
		if n > 0 {
			points += n
			present(i)
		}
	}
	r.points.Add(points)
	return nil
}

// tallyEntries counts those of some listed series that are present.
func (r *censusReader) tallyEntries(entries []entry, tally *labelTally) error {
	var ls series.Labels
	for piece := range slices.Chunk(entries, pieceSeries) {
		r.reader.turnTo(piece)
		err := r.read(func(i int) {
			if len(tally.names) > 0 {
				ls = series.AppendLabels(ls[:0], piece[i].labels)
			}
			tally.take(ls)
		}, func(int, int64, bool) {})
		if err := cmp.Or(err, r.charge(len(piece)), tally.pay(r.ctx)); err != nil {
			return err
		}
	}
	return nil
}

// labelTally counts label sets by the values of some labels.
type labelTally struct {
	names  []string
	groups []index.CensusGroup
	number map[string]int // by the group's labels
	last   int            // often that of its neighbour
	key    []byte
	owed   int64 // bytes of the groups that pay has not charged
	paid   *series.Lease
}

// pay charges the Memory of ctx for the new groups.
func (t *labelTally) pay(ctx context.Context) error {
	if t.paid == nil {
		t.paid = series.NewLease(ctx)
	}
	owed := t.owed
	t.owed = 0
	return t.paid.Borrow(owed)
}

// take counts a label set.
func (t *labelTally) take(ls series.Labels) {
	t.key = t.key[:0]
	names := t.names
	for rest := ls; len(rest) > 0 && len(names) > 0; {
		name, _, after, ok := rest.CutPair()
		if !ok {
			break
		}
		if len(names) > namesWalkedMax {
			names = names[sort.Search(len(names), func(i int) bool { return names[i] >= string(name) }):]
		}
		for len(names) > 0 && names[0] < string(name) {
			names = names[1:]
		}
		if len(names) > 0 && names[0] == string(name) {
			t.key = append(t.key, rest[:len(rest)-len(after)]...)
			names = names[1:]
		}
		rest = after
	}
	t.count(t.key, ls, 1)
}

// count counts n series of the group with the labels key, of which first is the
// first one.
func (t *labelTally) count(key, first series.Labels, n int64) {
	if n == 0 {
		return
	}
	if t.last >= len(t.groups) || string(t.groups[t.last].Labels) != string(key) {
		number, ok := t.number[string(key)]
		if !ok {
			if t.number == nil {
				t.number = map[string]int{}
			}
			number = len(t.groups)
			t.number[string(key)] = number
			t.groups = append(t.groups, index.CensusGroup{Labels: slices.Clone(key), First: slices.Clone(first)})
			t.owed += t.groups[number].Bytes()
		}
		t.last = number
	}
	g := &t.groups[t.last]
	if g.Count += n; g.Count > n && series.Compare(first, g.First) < 0 {
		g.First = append(g.First[:0], first...)
	}
}

// add takes in what another worker counted.
func (t *labelTally) add(o *labelTally) {
	for _, g := range o.groups {
		t.count(g.Labels, g.First, g.Count)
	}
}
