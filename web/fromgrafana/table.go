package fromgrafana

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// commonLabels joins rows by the labels that all of them have.
const commonLabels = "*"

// beginTable leaves out the tables whose columns are calculations.
func (p *panelDraft) beginTable() {
	reduces := p.hasTransformation("reduce") || p.isOld() && p.in.text("transform") == "timeseries_aggregations"
	if p.out.Layout == columns && !reduces {
		p.table = newTable(p.queries)
	}
}

func (c *conversion) convertTable(p *panelDraft) {
	if p.isOld() && p.in.text("transform") == "table" { // It merges its queries by itself.
		p.join = commonLabels
	}
	if len(p.queries) > 1 {
		p.queries[0].style.Join = p.join
	}
	if p.isOld() && p.in.text("transform") == "timeseries_aggregations" {
		for _, column := range p.in.children("columns") {
			p.reducers = append(p.reducers, column.text("value"))
		}
	}
	if len(p.reducers) == 0 {
		p.checkOneTime()
	}
	firstLabels, firstGrouped := groupingLabels(p.queries[0].parsed)
	for _, q := range p.queries {
		if q.style.Name == "" || strings.Contains(q.style.Name, "{{") { // A heading belongs to no single series.
			q.style.Name = "Value"
			if len(p.queries) > 1 {
				q.style.Name += " #" + q.ref
			}
		}
		labels, grouped := groupingLabels(q.parsed)
		differs := grouped != firstGrouped || !slices.Equal(labels, firstLabels)
		if differs && p.join == "" {
			p.redrawings.addf("Series share a row only if all their labels are equal.")
		}
	}
	if !p.labelsAsText && !p.queries[0].isTable() && len(p.reducers) > 0 {
		p.redrawings.addf("Its rows have the labels of the series instead of their names.")
	}
	if p.table != nil {
		c.convertColumns(p)
	}
	p.out.Sort = p.convertSort()
	p.reduce(p.reducers)
}

// checkOneTime reports a panel in which Grafana lists the points of a range query.
func (p *panelDraft) checkOneTime() {
	if !p.grouped && slices.ContainsFunc(p.queries, func(q *queryDraft) bool { return !q.isInstant() }) {
		p.changes.addf("It shows only the last value of each series. Grafana lists the earlier values too.")
	}
}

// groupingLabels returns the labels that the first aggregation of an expression keeps.
func groupingLabels(expr parser.Expr) (labels []string, grouped bool) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		aggregate, ok := node.(*parser.AggregateExpr)
		if !ok || grouped {
			return nil
		}
		if !aggregate.Without && aggregate.Op != parser.TOPK && aggregate.Op != parser.BOTTOMK {
			labels = slices.Sorted(slices.Values(aggregate.Grouping))
			grouped = true
		}
		return nil
	})
	return labels, grouped
}
