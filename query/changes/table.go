package changes

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
)

// row is a series of a view. The value of a group of rows is the sum of their numerators, in a ratio divided by
// that of their denominators.
type row struct {
	labels   labels.Labels
	num, den []float64 // NaN where there is no point; either may be nil
}

// table is the rows of a view, with their labels as columns.
type table struct {
	rows  []row
	ratio bool
	// byShare means that the table is the ratio that the user asked about.
	byShare bool
	periods
	columns []column
	scratch line
	singles []change // of each row, once it is measured
	// sparseNoise is the noise of the rows that are mostly zero. One that was only zero so far may be like them.
	sparseNoise float64
	// transient marks the rows that begin or end; churns tells whether that is routine in the baseline.
	transient []bool
	churns    bool
	// coarse means that columns lacks some labels, so that several rows may agree in all columns.
	coarse bool
	// ended fails once the search is over. The table then finds nothing more, and its user has to ask too.
	ended func() error
}

// column is a label that has several values.
type column struct {
	name   string
	values []string // ascending
	of     []int32  // each row's index into values
	sizes  []int    // each value's number of rows
}

// newTable merges the rows that have the same labels.
func newTable(rows []row, v *view, g grid, ended func() error) *table {
	t := &table{rows: mergeRows(rows), ratio: v.ratio, ended: ended}
	t.scratch = line{values: make([]float64, g.points), weight: make([]float64, g.points), seen: make([]bool, g.points)}
	t.scratch.gauge = v.form == formValue
	t.byShare = v.form == formExpression && len(v.sources) == 2
	first := slices.Index(t.sum(t.all()).seen, true)
	if first < 0 { // An empty table has no baseline.
		first = g.before
	}
	t.periods = newPeriods(first, g.before)
	t.indexLabels()
	t.singles = make([]change, len(t.rows))
	t.transient = make([]bool, len(t.rows))
	var squares, sparse float64
	var turns turnover
	active := false
	for i := 0; i < len(t.rows) && ended() == nil; i++ {
		l := t.sum([]int32{int32(i)})
		t.transient[i] = !l.seen[min(t.first+1, g.points-1)] || !l.seen[g.points-1]
		turns.add(l.seen, t.periods)
		base := l.values[:t.fitEnd]
		active = active || slices.ContainsFunc(base, func(v float64) bool { return v > 0 })
		if mostlyZero(base) {
			squares += mean(mapPoints(base, func(v float64) float64 { return v * v }))
			sparse++
		}
	}
	t.churns = turns.routine()
	t.sparseNoise = math.Sqrt(squares / max(sparse, 1))
	if v.counts && active { // The first event of a counter that never counted is news.
		t.scratch.eventSeconds = float64(g.step)
	}
	return t
}

func mergeRows(rows []row) []row {
	slices.SortStableFunc(rows, func(a, b row) int { return labels.Compare(a.labels, b.labels) })
	merged := rows[:0]
	for _, r := range rows {
		if len(merged) == 0 || !labels.Equal(merged[len(merged)-1].labels, r.labels) {
			merged = append(merged, r)
			continue
		}
		last := &merged[len(merged)-1]
		last.num = addPoints(last.num, r.num)
		last.den = addPoints(last.den, r.den)
	}
	return merged
}

func addPoints(sum, points []float64) []float64 {
	if sum == nil {
		return points
	}
	for i, v := range points {
		if !finite(sum[i]) {
			sum[i] = v
		} else if finite(v) {
			sum[i] += v
		}
	}
	return sum
}

// preferred ranks the labels that name the same series. People know a pod by its name, not by its address.
var preferred = map[string]int{"pod": -2, "instance": -1, "id": 1, "uid": 1, "container_id": 1}

func (t *table) indexLabels() {
	indexes := map[string]map[string]int32{}
	for _, r := range t.rows {
		r.labels.Range(func(l labels.Label) {
			if indexes[l.Name] == nil {
				indexes[l.Name] = map[string]int32{}
			}
			indexes[l.Name][l.Value]++
		})
	}
	for name, index := range indexes {
		labelled := 0
		for _, n := range index {
			labelled += int(n)
		}
		if labelled < len(t.rows) {
			index[""] = 0
		}
		if len(index) == 1 || t.ended() != nil {
			continue
		}
		c := column{name: name, values: slices.Sorted(maps.Keys(index)), of: make([]int32, len(t.rows)), sizes: make([]int, len(index))}
		for i, value := range c.values {
			index[value] = int32(i)
		}
		for i, r := range t.rows {
			c.of[i] = index[r.labels.Get(name)]
			c.sizes[c.of[i]]++
		}
		t.columns = append(t.columns, c)
	}
	slices.SortFunc(t.columns, func(a, b column) int {
		return cmp.Or(cmp.Compare(preferred[a.name], preferred[b.name]), cmp.Compare(a.name, b.name))
	})
}

func (t *table) all() []int32 {
	rows := make([]int32, len(t.rows))
	for i := range rows {
		rows[i] = int32(i)
	}
	return rows
}

// sum adds rows up. The line is valid until the next call.
func (t *table) sum(rows []int32) *line {
	l := &t.scratch
	clear(l.values)
	clear(l.weight)
	clear(l.seen)
	for _, r := range rows {
		accumulate(l.values, l.seen, t.rows[r].num)
		accumulate(l.weight, l.seen, t.rows[r].den)
	}
	l.floor = t.sparseNoise
	if t.ratio {
		l.floor /= math.Sqrt(float64(max(len(rows), 1)))
	}
	for i, seen := range l.seen {
		switch {
		case !seen || t.ratio && l.weight[i] == 0:
			l.values[i] = math.NaN()
		case t.ratio:
			l.values[i] /= l.weight[i]
		default:
			l.weight[i] = 1
		}
	}
	return l
}

func accumulate(sum []float64, seen []bool, points []float64) {
	for i, v := range points {
		if finite(v) {
			sum[i] += v
			seen[i] = true
		}
	}
}

// turnover collects the steps of the baseline at which series begin or end.
type turnover struct{ steps []int }

func (u *turnover) add(seen []bool, p periods) {
	for i := p.first + 2; i < p.fitEnd && !u.routine(); i++ {
		near := func(step int) bool { return max(step-i, i-step) <= 2 }
		if seen[i] != seen[i-1] && !slices.ContainsFunc(u.steps, near) {
			u.steps = append(u.steps, i)
		}
	}
}

// routine reports whether that happened on several occasions.
func (u *turnover) routine() bool { return len(u.steps) >= 3 }
