package usage

import (
	"cmp"
	"math"
	"slices"

	"github.com/varve-db/varve/series"
)

// Amount is what a group of series takes in one period.
type Amount struct {
	Bytes   int64 `json:"bytes"` // estimated, with the share of the index
	Series  int64 `json:"series"`
	Samples int64 `json:"samples"`
	Values  int64 `json:"values,omitempty"` // distinct values of a label
}

// Row is a metric, a label, or a label with one value.
type Row struct {
	Name  string `json:"name,omitempty"`
	Value string `json:"value,omitempty"`
	Amount
	// Baseline is left out without a comparison, and if the group had no series then.
	Baseline Amount `json:"baseline,omitzero"`
}

// Report lists the largest groups. In a comparison these are the largest changes, up or down.
type Report struct {
	Total   Row   `json:"total"`
	Metrics []Row `json:"metrics"`
	Labels  []Row `json:"labels"` // always ranked by their number of values
	Pairs   []Row `json:"pairs"`
}

// Measure picks the figure that ranks rows.
type Measure func(Amount) int64

// ParseMeasure returns the measure called bytes, series or samples. The default is bytes.
func ParseMeasure(name string) (Measure, bool) {
	switch name {
	case "", "bytes":
		return func(a Amount) int64 { return a.Bytes }, true
	case "series":
		return func(a Amount) int64 { return a.Series }, true
	case "samples":
		return func(a Amount) int64 { return a.Samples }, true
	}
	return nil, false
}

// Report returns at most limit rows a list; limit must be positive. If label is not empty, the
// pairs are those of that label.
func (t *Tally) Report(by Measure, limit int, label string) Report {
	metrics, pairs := ranking{by: by, limit: limit}, ranking{by: by, limit: limit}
	names := ranking{by: func(a Amount) int64 { return a.Values }, limit: limit}
	for name, values := range t.labels {
		if name == series.MetricName {
			for value, s := range values {
				metrics.offer(s.row(value, ""))
			}
			continue
		}
		names.offer(t.labelRow(name, values))
		if label != "" && label != name {
			continue
		}
		for value, s := range values {
			pairs.offer(s.row(name, value))
		}
	}
	return Report{Total: t.total.row("", ""), Metrics: metrics.top(), Labels: names.top(), Pairs: pairs.top()}
}

func (t *Tally) labelRow(name string, values map[string]*sums) Row {
	var all sums
	var distinct [len(all)]int64
	for _, s := range values {
		for p := range s {
			all[p].include(s[p])
			distinct[p] += min(s[p].series, 1)
		}
	}
	if f := t.folded[name]; f != nil {
		for p := range all {
			all[p].include(f.sums[p])
			distinct[p] = min(f.distinctWith(values, Period(p)), all[p].series)
		}
	}
	row := all.row(name, "")
	row.Values, row.Baseline.Values = distinct[Current], distinct[Baseline]
	return row
}

func (s *sums) row(name, value string) Row {
	return Row{Name: name, Value: value, Amount: s[Current].amount(), Baseline: s[Baseline].amount()}
}

func (s *sum) amount() Amount {
	return Amount{Bytes: int64(math.Round(s.bytes)), Series: s.series, Samples: s.samples}
}

// ranking keeps the first rows of any number, in memory for twice its limit.
type ranking struct {
	by    Measure
	limit int
	rows  []Row
	cut   bool // rows[limit-1] is the row to beat
}

func (r *ranking) offer(row Row) {
	if r.cut && r.compare(row, r.rows[r.limit-1]) > 0 {
		return
	}
	if r.rows = append(r.rows, row); len(r.rows) == 2*r.limit {
		r.rows, r.cut = r.top(), true
	}
}

// top returns the first rows in order, never nil.
func (r *ranking) top() []Row {
	if r.rows == nil {
		return []Row{}
	}
	slices.SortFunc(r.rows, r.compare)
	return r.rows[:min(len(r.rows), r.limit)]
}

func (r *ranking) compare(a, b Row) int {
	return cmp.Or(cmp.Compare(r.change(b), r.change(a)), cmp.Compare(r.by(b.Amount), r.by(a.Amount)),
		cmp.Compare(a.Name, b.Name), cmp.Compare(a.Value, b.Value))
}

func (r *ranking) change(row Row) int64 {
	d := r.by(row.Amount) - r.by(row.Baseline)
	return max(d, -d)
}
