package catchup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
)

// merger fits the rows of a frame to what this region has, so that a copy doubles nothing. It leaves out:
//
//   - a twin: a sample that is here with the same time and value, and with more or fewer of the labels that copies have added;
//   - a result of the peer's rules for a time of which this region has a result of its own.
type merger struct {
	known    pedigree           // the copies of any region that have added a label in these times
	adds     pedigree           // those whose label this copy adds
	deleted  []forward.Deletion // since those; the peer has kept what they select only with the label
	recorded []string           // the metrics that both regions record, sorted
	own      []span             // the peer's own times; at others, the rules of both regions have had the same input
	slice    span
	// held says that the store still has those copies. What it lacks was then written later, and gets no label.
	held bool

	twins int64
}

// arriving is a row of a frame.
type arriving struct {
	labels labels.Labels
	added  uint64  // a bit for each of merger.known whose label it has
	times  []int64 // ascending
	values map[int64]uint64
	skip   map[int64]bool
}

// concerns reports whether a row has to be compared with the store.
func (m *merger) concerns(ls series.Labels) bool {
	return len(m.known) > 0 || m.records(string(ls.Get(series.MetricName)))
}

func (m *merger) records(metric string) bool {
	_, found := slices.BinarySearch(m.recorded, metric)
	return found
}

// split returns a series without the labels of copies, and which of them it has.
func (m *merger) split(ls labels.Labels) (base labels.Labels, added uint64) {
	b := labels.NewBuilder(ls)
	for i, f := range m.known {
		if ls.Get(f.Name) == f.Value {
			b.Del(f.Name)
			added |= 1 << i
		}
	}
	return b.Labels(), added
}

// merge returns what to append of a frame.
func (m *merger) merge(ctx context.Context, from Samples, tenant string, frame *series.Batch) (*series.Batch, error) {
	rows := make([]*arriving, len(frame.Rows))
	byBase := map[string][]*arriving{}
	var bases []labels.Labels
	var scratch labels.ScratchBuilder
	for i, row := range frame.Rows {
		if !m.concerns(frame.Labels(i)) {
			continue
		}
		ls, err := frame.Labels(i).Decode(&scratch)
		if err != nil {
			return nil, err
		}
		base, added := m.split(ls)
		a := &arriving{labels: ls, added: added, values: map[int64]uint64{}, skip: map[int64]bool{}}
		for n := row.Samples.Start; n < row.Samples.End; n++ {
			a.values[frame.Timestamps[n]] = math.Float64bits(frame.Values[n])
		}
		for _, h := range frame.Histograms[row.Histograms.Start:row.Histograms.End] {
			a.values[h.Timestamp] = histogramBits(h)
		}
		a.times = slices.Sorted(maps.Keys(a.values))
		rows[i] = a
		key := base.String()
		byBase[key] = append(byBase[key], a)
		bases = append(bases, base)
	}
	if len(bases) == 0 {
		return frame, nil
	}
	selector, err := selectorOf(bases)
	if err != nil {
		return nil, err
	}
	err = from.Read(ctx, tenant, func(ctx context.Context, stored storage.Queryable, budget *query.Budget) error {
		return m.compare(ctx, query.Limited(stored, budget), selector, byBase)
	})
	return m.rebuild(frame, rows), err
}

// histogramBits stands for the value of a histogram.
func histogramBits(h series.Histogram) uint64 {
	if h.Int != nil {
		return math.Float64bits(h.Int.Sum) + h.Int.Count
	}
	return math.Float64bits(h.Float.Sum) + uint64(h.Float.Count)
}

// selectorOf selects some series, and few others, by the labels that all of them have.
func selectorOf(all []labels.Labels) (selector []*labels.Matcher, err error) {
	all[0].Range(func(l labels.Label) {
		values := map[string]bool{}
		for _, ls := range all {
			values[regexp.QuoteMeta(ls.Get(l.Name))] = true
		}
		if !values[""] {
			m, failure := labels.NewMatcher(labels.MatchRegexp, l.Name, strings.Join(slices.Sorted(maps.Keys(values)), "|"))
			selector = append(selector, m)
			err = errors.Join(err, failure)
		}
	})
	return selector, err
}

// compare marks the samples that are left out.
func (m *merger) compare(ctx context.Context, stored storage.Queryable, selector []*labels.Matcher, byBase map[string][]*arriving) error {
	querier, err := stored.Querier(m.slice.Min, m.slice.Max)
	if err != nil {
		return err
	}
	defer func() { _ = querier.Close() }() // It was only read.
	set := querier.Select(ctx, false, nil, selector...)
	var it chunkenc.Iterator
	for set.Next() {
		ls := set.At().Labels()
		base, added := m.split(ls)
		for _, a := range byBase[base.String()] {
			it = set.At().Iterator(it)
			if both := added & a.added; len(m.known) > 0 && (both == added || both == a.added) {
				m.markTwins(a, ls, it)
			}
			if added == a.added && m.records(ls.Get(series.MetricName)) && it.Err() == nil {
				it = set.At().Iterator(it)
				m.markResults(a, it)
			}
			if err := it.Err(); err != nil {
				return err
			}
		}
	}
	for warning := range set.Warnings() {
		if len(m.known) > 0 { // A twin may be hidden.
			return fmt.Errorf("%w: %s", errIncomplete, warning)
		}
	}
	return set.Err()
}

// labelAt returns the copy whose label a sample gets, or nil.
func (m *merger) labelAt(a *arriving, at int64) *fact {
	if m.held {
		return nil
	}
	return m.askedAt(a, at)
}

func (m *merger) askedAt(a *arriving, at int64) *fact {
	if !covers(m.own, at) && m.records(a.labels.Get(series.MetricName)) {
		return nil
	}
	for i := range m.adds {
		if f := &m.adds[i]; a.added == 0 && !a.labels.Has(f.Name) && covers(f.Spans, at) {
			return f
		}
	}
	return nil
}

func (m *merger) markTwins(a *arriving, stored labels.Labels, it chunkenc.Iterator) {
	equal := labels.Equal(stored, a.labels)
	for kind := it.Seek(m.slice.Min); kind != chunkenc.ValNone && it.AtT() <= m.slice.Max; kind = it.Next() {
		at := it.AtT()
		value, arrives := a.values[at]
		if !arrives || a.skip[at] || !slices.ContainsFunc(m.known, func(f fact) bool { return covers(f.Spans, at) }) {
			continue
		}
		if f := m.labelAt(a, at); f == nil && equal || f != nil && stored.Get(f.Name) == f.Value {
			continue // It goes into this very series.
		}
		if valueBits(it, kind) == value {
			a.skip[at] = true
			m.twins++
		}
	}
}

func valueBits(it chunkenc.Iterator, kind chunkenc.ValueType) uint64 {
	if kind == chunkenc.ValFloat {
		_, v := it.At()
		return math.Float64bits(v)
	}
	_, h := it.AtFloatHistogram(nil)
	return histogramBits(series.Histogram{Float: h})
}

// markResults leaves out a sample whose time the series has, or that lies between results of this region. Those are
// the samples that the peer lacks. A series of clients has none, and so arrives whole.
func (m *merger) markResults(a *arriving, it chunkenc.Iterator) {
	last := len(a.times) - 1
	same := make([]bool, last+1)
	before := make([]bool, last+2) // A result of this region lies directly before the sample.
	for kind := it.Seek(m.slice.Min); kind != chunkenc.ValNone && it.AtT() <= m.slice.Max; kind = it.Next() {
		if i, found := slices.BinarySearch(a.times, it.AtT()); found {
			same[i] = true
		} else {
			before[i] = true
		}
	}
	for i, at := range a.times {
		// Beyond its ends a row says nothing of the peer, so an end goes by its inner side.
		between := last > 0 && (i == 0 || before[i]) && (i == last || before[i+1])
		if (same[i] || between) && m.labelAt(a, at) == nil {
			a.skip[at] = true
		}
	}
}

func (m *merger) rebuild(frame *series.Batch, rows []*arriving) *series.Batch {
	out := new(series.Batch)
	for i, a := range rows {
		var label *fact
		var deleted []int
		open := false
		ls := frame.Labels(i)
		copyRow(out, frame, &frame.Rows[i], func(at int64) bool {
			if a != nil && m.askedAt(a, at) != label {
				label = m.askedAt(a, at)
				open = false
				ls, deleted = m.relabel(a, label)
			}
			if a != nil && a.skip[at] || slices.ContainsFunc(deleted, func(n int) bool { return m.deleted[n].Takes(at, 0) }) {
				return false
			}
			if !open {
				open = true
				out.AddEncodedRow(ls)
			}
			return true
		})
	}
	return out
}

// relabel returns a series with a label, which may be nil, and the deletions that select it only so.
func (m *merger) relabel(a *arriving, label *fact) (ls series.Labels, deleted []int) {
	ls = series.AppendLabels(nil, a.labels)
	if label == nil {
		return ls, nil
	}
	plain := selecting(m.deleted, ls)
	with := series.AppendLabels(nil, labels.NewBuilder(a.labels).Set(label.Name, label.Value).Labels())
	if !m.held {
		ls = with
	}
	return ls, slices.DeleteFunc(selecting(m.deleted, with), func(n int) bool { return slices.Contains(plain, n) })
}
