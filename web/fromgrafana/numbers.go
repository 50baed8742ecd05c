package fromgrafana

import (
	"cmp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/web/views"
)

// reducers maps Grafana's calculations, old and new, to a style's.
var reducers = map[string]string{
	"": "last", "last": "last", "lastNotNull": "last", "current": "last", "name": "last",
	"mean": "mean", "avg": "mean", "sum": "sum", "total": "sum", "min": "min", "max": "max",
	"first": "first", "firstNotNull": "first", "range": "range", "diff": "diff", "delta": "delta", "count": "count",
}

// aggregations are the operators of PromQL that do across series what a reducer does across the rows of a table.
var aggregations = map[string]string{"mean": "avg", "sum": "sum", "min": "min", "max": "max", "count": "count"}

func (c *conversion) convertNumbers(p *panelDraft) {
	options := p.in.child("options", "reduceOptions")
	if options == nil {
		options = p.in.child("options", "fieldOptions")
	}
	calculations := options.texts("calcs")
	if len(calculations) == 0 {
		calculations = []string{"lastNotNull"}
	}
	field := options.text("fields")
	showsName := p.in.text("options", "textMode") == "name"
	if p.isOld() {
		usual := "avg"
		if !strings.Contains(p.in.text("type"), "singlestat") {
			usual = "current"
		}
		calculations = []string{cmp.Or(p.in.text("valueName"), usual)}
		showsName = calculations[0] == "name"
		if p.queries[0].isTable() { // It shows one cell of the first row.
			field = p.in.text("tableColumn")
			calculations = nil
		}
	}
	c.chooseField(p, field)
	if showsName {
		p.showNames()
	}
	switch {
	case len(p.reducers) > 0:
		calculations = p.reducers
		if !p.isOld() && !options.flag("values") && reducers[itemAt(options.texts("calcs"), 0)] != "last" {
			p.changes.addf("It shows a number for each series. Grafana combines them.")
		}
	case options.flag("values"):
		calculations = nil
		p.checkOneTime()
	}
	p.reduce(calculations)
}

// showNames handles a panel that shows the names of its series instead of their values.
func (p *panelDraft) showNames() {
	for _, q := range p.queries {
		switch {
		case q.style.Text != "":
		case strings.Contains(q.style.Name, "{{") && !q.mapsValues():
			q.style.Text = q.style.Name
			q.style.Name = ""
		default: // In Grafana the colour tells the value.
			p.redrawings.addf("It shows values where Grafana shows only names.")
		}
	}
}

// chooseField handles a panel that shows only some fields. A field is a query's values or, in a table, a label.
func (c *conversion) chooseField(p *panelDraft, field string) {
	name := strings.Trim(field, "/^$")
	if name == "" || name == "Value" {
		return
	}
	hasLabels := p.labelsAsText || p.queries[0].isTable()
	if hasLabels && name == ".*" {
		p.out.Layout = columns
		return
	}
	chosen, _ := c.matchQueries(p, patternMatcher(field))
	switch {
	case len(chosen) > 0:
		p.queries = chosen
	case hasLabels && identifier.MatchString(name) && name != "Time":
		for _, q := range p.queries {
			q.style.Text = "{{" + name + "}}"
			q.showsLabel = true
			q.style.Name = ""
		}
	default:
		p.changes.addf("It shows the values of all series. Grafana shows only the field %.60s.", field)
	}
}

// reduce gives each query one copy for each calculation.
func (p *panelDraft) reduce(calculations []string) {
	const calculationsMax = 8
	if fitting := min(calculationsMax, views.QueriesMax/len(p.queries)); len(calculations) > fitting {
		p.changes.addf("It shows only its first %d calculations.", fitting)
		calculations = calculations[:fitting]
	}
	if len(calculations) == 0 {
		return
	}
	var all []*queryDraft
	for _, q := range p.queries {
		for _, calculation := range calculations {
			reduced := *q
			if !q.showsLabel {
				p.reduceQuery(&reduced, calculation)
			}
			all = append(all, &reduced)
		}
	}
	p.queries = all
}

func (p *panelDraft) reduceQuery(q *queryDraft, calculation string) {
	reducer, known := reducers[calculation]
	acrossSeries := q.isTable() && aggregations[reducer] != "" && q.parsed.Type() == parser.ValueTypeVector
	if acrossSeries {
		q.expr = aggregations[reducer] + enclosed(q.expr)
	}
	addsPoints := !q.isInstant() && (reducer == "sum" || reducer == "count")
	if p.grouped && addsPoints { // Without the groups, the result would be many times too large.
		p.omissions.addf("It shows the %s of the groups of the transformation groupBy. Write the calculation in PromQL.", reducer)
	}
	mayJoinSeries := p.merged && p.out.Layout == numbers
	if mayJoinSeries && reducer != "last" && !acrossSeries {
		p.noteTransformation("merge")
	}
	keepsOnePoint := slices.Contains([]string{"last", "mean", "sum", "min", "max", "first"}, reducer)
	switch {
	case !known, q.isInstant() && !keepsOnePoint && !acrossSeries:
		p.changes.addf("It shows the last value instead of the calculation %.40q.", calculation)
	case reducer == "last" && q.isTable(): // The last row is from the latest time, so series that have ended do not count.
		if labels, known := q.resultLabels(); !known || len(labels) > 0 {
			p.redrawings.addf("If a query has several series, it shows a number for each. Grafana shows only the last one.")
		}
	case calculation == "last" && mayBeNaN(q.parsed): // Unlike lastNotNull it shows a NaN, and so does an instant query.
	case !q.isInstant():
		q.style.Reduce = reducer
		if reducer == "delta" {
			p.changes.addf("Its delta includes the increase around a counter reset, which Grafana leaves out.")
		}
		if reducer == "count" || reducer == "sum" && !intervalVariable.MatchString(q.expr) {
			p.changes.addf("Its %s depends on the number of points, which differs from Grafana's.", reducer)
		}
	}
}

// mayBeNaN looks for a quantile, and for a division by anything but a number.
func mayBeNaN(expr parser.Expr) (found bool) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch e := node.(type) {
		case *parser.Call:
			found = found || e.Func.Name == "histogram_quantile"
		case *parser.BinaryExpr:
			_, byNumber := e.RHS.(*parser.NumberLiteral)
			found = found || e.Op == parser.DIV && !byNumber
		}
		return nil
	})
	return found
}
