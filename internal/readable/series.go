package readable

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/terminal"
)

// Result is the answer to a query, to be shown as a table.
type Result struct {
	Answer terminal.Answer
	Query  string
	Zone   *time.Location
}

// Write writes a table that fits so many columns. The labels that all series share stand
// above it, and the values have units. Each other label gets a column if there is room;
// otherwise they follow the value, and wrap.
func (r Result) Write(w io.Writer, columns int) error {
	all := r.Answer.Series
	if len(all) == 0 || r.Answer.Kind == "scalar" {
		return terminal.WriteTable(w, r.Answer, columns, r.Zone)
	}
	shared, differing := split(all)
	if len(all) == 1 {
		table := r.byLabel(ordered(shared))
		if _, total := table.widths(); total <= columns {
			return table.Write(w, 0)
		}
	}
	if len(shared) > 0 {
		if _, err := fmt.Fprintln(w, strings.Join(Wrap(notation(shared), columns), "\n")); err != nil {
			return err
		}
	}
	table := r.byLabel(ordered(differing))
	if _, total := table.widths(); total > columns {
		table = r.table([]string{"LABELS"}, true, func(s terminal.Series) []string {
			own := maps.Clone(s.Labels)
			maps.DeleteFunc(own, func(name, _ string) bool { return shared[name] != "" })
			return []string{notation(own)}
		})
	}
	return table.Write(w, columns)
}

// split returns the labels that have one value in all series, and the others.
func split(all []terminal.Series) (shared, differing map[string]string) {
	shared, differing = maps.Clone(all[0].Labels), map[string]string{}
	for _, s := range all {
		maps.DeleteFunc(shared, func(name, value string) bool { return s.Labels[name] != value })
		maps.Copy(differing, s.Labels)
	}
	maps.DeleteFunc(differing, func(name, _ string) bool { return shared[name] != "" })
	return shared, differing
}

// ordered returns the names of labels, the metric's first.
func ordered(labels map[string]string) []string {
	names := slices.Sorted(maps.Keys(labels))
	if i := slices.Index(names, model.MetricNameLabel); i > 0 {
		names = slices.Insert(slices.Delete(names, i, i+1), 0, model.MetricNameLabel)
	}
	return names
}

// notation writes labels as PromQL does, with spaces at which a line can break.
func notation(labels map[string]string) string {
	var pairs []string
	for _, name := range ordered(labels) {
		if name != model.MetricNameLabel {
			pairs = append(pairs, name+"="+strconv.Quote(labels[name]))
		}
	}
	text := labels[model.MetricNameLabel]
	if len(pairs) > 0 {
		text += "{" + strings.Join(pairs, ", ") + "}"
	}
	return terminal.Text(text)
}

func (r Result) byLabel(names []string) *Table {
	header := make([]string, len(names))
	for i, name := range names {
		header[i] = strings.ToUpper(name)
		if name == model.MetricNameLabel {
			header[i] = "METRIC"
		}
	}
	return r.table(header, false, func(s terminal.Series) []string {
		cells := make([]string, len(names))
		for i, name := range names {
			cells[i] = s.Labels[name]
		}
		return cells
	})
}

// table returns a row for each point. describe returns the cells of a series below header.
func (r Result) table(header []string, valueFirst bool, describe func(terminal.Series) []string) *Table {
	t := &Table{}
	add := func(when string, cells []string, value string) {
		var row []string
		if r.Answer.Kind == "matrix" {
			row = append(row, when)
		}
		at := len(row)
		if !valueFirst {
			at += len(cells)
		}
		t.Right = []int{at}
		t.Add(slices.Insert(append(row, cells...), at, value)...)
	}
	add("TIME", header, "VALUE")
	units := map[string]Unit{}
	for _, s := range r.Answer.Series {
		metric, cells := s.Labels[model.MetricNameLabel], describe(s)
		if _, known := units[metric]; !known {
			units[metric] = UnitOf(r.Query, metric)
		}
		for _, p := range s.Points {
			value := units[metric].Format(p.Value)
			if h := p.Histogram; h != nil {
				value = "histogram(count " + h.Count + ", sum " + h.Sum + ")"
			}
			add(p.Time.In(r.Zone).Format(time.DateTime), cells, value)
		}
	}
	return t
}
