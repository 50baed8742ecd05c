package tsdb

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/chunks/window"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/read"
)

// lifetimeTruth is what the database of a model should hold.
type lifetimeTruth struct {
	samples map[string]map[int64]float64 // by labels; those that were not deleted
	// floor is the time from which on all samples of a series are there: those before
	// it have had expired at some moment, and may have been removed.
	floor map[string]int64
	// scars are the windows, by their end and width, of which a deletion took samples
	// when others had been removed: they may be gone, and need not tell of all.
	scars map[string]map[scar]bool
	// pending makes a deletion true that was under way; recorded is how many were on
	// record before it.
	pending  func()
	recorded int
}

type scar struct {
	width time.Duration
	end   int64
}

func newLifetimeTruth() lifetimeTruth {
	return lifetimeTruth{samples: map[string]map[int64]float64{}, floor: map[string]int64{}, scars: map[string]map[scar]bool{}}
}

// age notes what may be removed from now on.
func (x *lifetimeTruth) age(m *lifetimeModel) {
	for _, ls := range m.known {
		name := ls.String()
		if _, ok := x.floor[name]; !ok {
			x.floor[name], x.samples[name], x.scars[name] = lifetime.Forever, map[int64]float64{}, map[scar]bool{}
		}
		x.floor[name] = max(x.floor[name], m.oldest(ls))
	}
}

// settle makes true what has happened.
func (x *lifetimeTruth) settle(m *lifetimeModel) error {
	if x.pending == nil {
		return nil
	}
	list, err := m.db.deletions.recorded()
	if err == nil && len(list) > x.recorded {
		x.pending()
	}
	x.pending = nil
	return err
}

// takes reports whether a sample of a time may be sent: not where samples may have been
// removed, and each time once.
func (x *lifetimeTruth) takes(ls labels.Labels, at int64) bool {
	name := ls.String()
	_, there := x.samples[name][at]
	return !there && at >= x.floor[name]
}

func (x *lifetimeTruth) add(ls labels.Labels, at int64, v float64) { x.samples[ls.String()][at] = v }

func (x *lifetimeTruth) delete(m *lifetimeModel, concerned func(labels.Labels) bool, from, to int64) {
	for _, ls := range m.known {
		if !concerned(ls) {
			continue
		}
		name := ls.String()
		maps.DeleteFunc(x.samples[name], func(at int64, _ float64) bool { return at >= from && at <= to })
		for at := range x.samples[name] {
			for _, width := range downsampleWidths {
				ms := width.Milliseconds()
				if end := window.EndOf(at, ms); at < x.floor[name] && end >= from && end-ms < to {
					x.scars[name][scar{width, end}] = true
				}
			}
		}
	}
}

// check compares all samples of a random range, read both ways, and windows.
func (m *lifetimeModel) check(ctx context.Context) error {
	mint := m.now.Add(-time.Duration(m.r.Int64N(int64(200 * time.Hour)))).UnixMilli()
	maxt := m.now.UnixMilli()
	q, err := m.db.Querier(series.DefaultTenant, mint, maxt)
	if err != nil {
		return err
	}
	defer q.Close()
	all, _ := labels.NewMatcher(labels.MatchRegexp, "__name__", ".+")
	found, err := readPoints(q, all)
	if err != nil {
		return err
	}
	set, err := q.SelectColumns(ctx, mint, maxt, all)
	if err != nil {
		return err
	}
	columns := map[string]map[int64]float64{}
	r := set.Reader()
	defer r.Close()
	for i := range set.Len() {
		c, err := r.Read(ctx, i)
		if err != nil {
			return err
		}
		name := set.Labels(i).String()
		columns[name] = map[int64]float64{}
		for k, at := range c.Times {
			columns[name][at] = c.Values[k]
		}
	}
	for _, ls := range m.known {
		rows := map[int64]float64{}
		for _, s := range found[ls.String()] {
			rows[s.Time] = math.Float64frombits(s.Bits)
		}
		for _, got := range []map[int64]float64{rows, columns[ls.String()]} {
			if err := m.truth.checkSamples(m, ls, mint, got); err != nil {
				return err
			}
		}
	}
	if w := q.Warnings(); len(w) > 0 {
		return fmt.Errorf("warnings %v", w)
	}
	return m.checkWindows(ctx, downsampleWidths[m.r.IntN(2)], mint, maxt)
}

// checkSamples compares the samples of a series: all from its floor on must be there,
// and before it none that has expired.
func (x *lifetimeTruth) checkSamples(m *lifetimeModel, ls labels.Labels, mint int64, got map[int64]float64) error {
	name := ls.String()
	want := x.samples[name]
	for at, v := range got {
		if truth, ok := want[at]; !ok || truth != v || at < max(mint, m.oldest(ls)) {
			return fmt.Errorf("%s at %s: %v is too much, want %v", ls, formatTime(at), v, ok)
		}
	}
	for at, v := range want {
		if _, ok := got[at]; !ok && at >= max(mint, x.floor[name]) {
			return fmt.Errorf("%s at %s: %v is missing", ls, formatTime(at), v)
		}
	}
	return nil
}

// partOf reports whether row k may tell of some samples of a series, count at most.
func (x *lifetimeTruth) partOf(name string, got *window.Windows, k int, count float64) bool {
	_, first := x.samples[name][got.FirstTime[k]]
	_, last := x.samples[name][got.LastTime[k]]
	return first && last && got.Count[k] <= count
}

// checkWindows compares windows, read of each partition as they are stored if they are.
func (m *lifetimeModel) checkWindows(ctx context.Context, width time.Duration, mint, maxt int64) error {
	q, err := m.db.Querier(series.DefaultTenant, mint-width.Milliseconds(), maxt+width.Milliseconds())
	if err != nil {
		return err
	}
	defer q.Close()
	stored := storedParts(q.Coverage(), width)
	m.figures.Stored += len(stored)
	v, err := m.db.current.Acquire()
	if err != nil {
		return err
	}
	defer m.db.current.Release(v)
	for _, g := range v.Derived {
		if g.Derivation().Partial && v.Day(g.Partition(), g.End()).Current(g.ID.WindowWidth()) == nil {
			m.figures.Late++
		}
	}
	all, _ := labels.NewMatcher(labels.MatchRegexp, "__name__", ".+")
	set, err := q.SelectWindows(ctx, read.WindowRange{Width: width, Min: mint, Max: maxt, Stored: stored}, all)
	if err != nil {
		return err
	}
	reader := set.Reader()
	defer reader.Close()
	got := map[string]*window.Windows{}
	for i := range set.Len() {
		w, err := reader.Read(ctx, i)
		if err != nil {
			return err
		}
		got[set.Labels(i).String()] = &window.Windows{}
		got[set.Labels(i).String()].Join(w)
	}
	for _, ls := range m.known {
		rows := got[ls.String()]
		if rows == nil {
			rows = &window.Windows{}
		}
		first, last := window.EndOf(mint, width.Milliseconds()), window.EndOf(maxt, width.Milliseconds())
		rows.Keep(0, first, last)
		if err := m.truth.compareWindows(m, ls, width, stored, timeRange{first - width.Milliseconds() + 1, last}, rows); err != nil {
			return err
		}
	}
	return nil
}

type timeRange struct{ min, max int64 }

// compareWindows compares the windows of a series in a range.
func (x *lifetimeTruth) compareWindows(m *lifetimeModel, ls labels.Labels, width time.Duration, stored []read.StoredWindows, in timeRange, got *window.Windows) error {
	name := ls.String()
	want, unsure := &window.Windows{}, map[int64]bool{}
	for _, at := range slices.Sorted(maps.Keys(x.samples[name])) {
		if at < in.min || at > in.max {
			continue
		}
		end := window.EndOf(at, width.Milliseconds())
		unsure[end] = unsure[end] || x.scars[name][scar{width, end}]
		if !slices.ContainsFunc(stored, func(s read.StoredWindows) bool { return s.Min <= at && at <= s.Max }) {
			if at < m.oldest(ls) {
				continue
			}
			unsure[end] = unsure[end] || at < x.floor[name]
		}
		want.Append([]int64{at}, []float64{x.samples[name][at]}, width.Milliseconds())
	}
	rows := map[int64]int{}
	for i, end := range got.End {
		rows[end] = i
	}
	for i, end := range want.End {
		k, ok := rows[end]
		delete(rows, end)
		switch {
		case unsure[end]:
			if ok && !x.partOf(name, got, k, want.Count[i]) {
				return fmt.Errorf("%s, window of %s up to %s: %v, of %v at most", ls, width, formatTime(end), windowRows(got)[k], windowRows(want)[i])
			}
		case !ok:
			return fmt.Errorf("%s, window of %s up to %s: none, want %v", ls, width, formatTime(end), windowRows(want)[i])
		case windowRows(got)[k] != windowRows(want)[i]:
			return fmt.Errorf("%s, window of %s up to %s: %v, want %v", ls, width, formatTime(end), windowRows(got)[k], windowRows(want)[i])
		}
	}
	for end, k := range rows {
		return fmt.Errorf("%s, window of %s up to %s: %v is too much", ls, width, formatTime(end), windowRows(got)[k])
	}
	return nil
}
