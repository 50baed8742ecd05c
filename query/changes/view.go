package changes

import (
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

// view is a way to look at a metric or an expression, whose series can be added up in any grouping.
type view struct {
	metric, form string
	sources      []source
	ratio        bool
	counts       bool     // the numerators are events per second
	extreme      bool     // a minimum or maximum, of whose change no row has a share
	ignored      []string // labels that do not group
	// show returns the query for the series that ms select. It gives one series.
	show func(ms []*labels.Matcher) string
}

// source is a query, and what its values are to the rows.
type source struct {
	query string
	role  role
	above float64 // for tail
}

type role int

const (
	numerator role = iota
	denominator
	averaged // a numerator with the denominator 1
	counted  // the numerator 1
	tail     // a histogram: the observations above a bound, of all
)

// rowBytes is what a row takes besides its points: labels, columns and groups.
const rowBytes = 400

// read returns the table of a view, and whether a source gave native histograms. It replaces the previous table.
func (s *search) read(ctx context.Context, v *view) (t *table, native bool, err error) {
	s.group.Release()
	var rows []row
	sides := map[string]int{} // how many sources have a label
	for _, from := range v.sources {
		if v.metric == "" {
			if from.query, err = s.translated(from.query, s.grid); err != nil {
				return nil, false, err
			}
		}
		err := s.run(ctx, from.query, s.grid, func(m promql.Matrix) error {
			if err := s.group.Hold(int64(len(m)) * int64(rowBytes+16*s.grid.points)); err != nil {
				return err
			}
			bound := nearestBound(m, from)
			names := map[string]bool{}
			for i := range m {
				native = native || len(m[i].Histograms) > 0
				if r, ok := s.grid.row(&m[i], from, bound); ok {
					r.labels.Range(func(l labels.Label) { names[l.Name] = true })
					rows = append(rows, r)
				}
			}
			for name := range names {
				sides[name]++
			}
			return nil
		})
		if err != nil {
			return nil, false, err
		}
	}
	ignored := append([]string{"__name__", "__type__", "__unit__"}, v.ignored...)
	for name, n := range sides {
		if n < len(v.sources) {
			ignored = append(ignored, name)
		}
	}
	slices.Sort(ignored)
	ignored = slices.DeleteFunc(slices.Compact(ignored), func(name string) bool { return sides[name] == 0 })
	if len(ignored) > 0 {
		builder := labels.NewBuilder(labels.EmptyLabels())
		for i := range rows {
			builder.Reset(rows[i].labels)
			rows[i].labels = builder.Del(ignored...).Labels()
		}
	}
	t = newTable(rows, v, s.grid, ctx.Err)
	return t, native, ctx.Err()
}

// row converts a series. Of the buckets of a classic histogram it takes only the last, and the one that ends at bound.
func (g grid) row(series *promql.Series, from source, bound float64) (r row, ok bool) {
	le, bucket := upperBound(series)
	if from.role == tail && len(series.Histograms) == 0 && (!bucket || le != bound && !math.IsInf(le, 1)) {
		return r, false
	}
	r = row{labels: series.Metric.Copy(), num: g.values(series)}
	switch {
	case from.role == denominator:
		r.den = r.num
		r.num = nil
	case from.role == averaged:
		r.den = mapPoints(slices.Clone(r.num), func(float64) float64 { return 1 })
	case from.role == counted:
		mapPoints(r.num, func(float64) float64 { return 1 })
	case from.role == tail && bucket && le == bound:
		mapPoints(r.num, func(v float64) float64 { return -v })
	case from.role == tail:
		r.den = slices.Clone(r.num)
		for _, p := range series.Histograms {
			r.num[g.index(p.T)] = countAbove(p.H, from.above)
		}
	}
	return r, true
}

func mapPoints(points []float64, f func(float64) float64) []float64 {
	for i, v := range points {
		if finite(v) {
			points[i] = f(v)
		}
	}
	return points
}

func upperBound(series *promql.Series) (float64, bool) {
	text := series.Metric.Get("le")
	if text == "" {
		return 0, false
	}
	le, err := strconv.ParseFloat(text, 64)
	return le, err == nil
}

// nearestBound returns the finite bound of a bucket that is nearest to that of a tail.
func nearestBound(m promql.Matrix, from source) float64 {
	nearest := math.Inf(-1)
	for i := 0; i < len(m) && from.role == tail; i++ {
		if le, ok := upperBound(&m[i]); ok && math.Abs(le-from.above) < math.Abs(nearest-from.above) {
			nearest = le
		}
	}
	return nearest
}

func countAbove(h *histogram.FloatHistogram, bound float64) (count float64) {
	for it := h.AllBucketIterator(); it.Next(); {
		if b := it.At(); b.Upper > bound {
			count += b.Count
		}
	}
	return count
}
