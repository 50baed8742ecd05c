package fromgrafana

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/web/views"
)

// convertSort returns the order in which Grafana opens a table, or nil. The panel's option overrules
// the transformation sortBy, and both overrule the order of the query.
func (p *panelDraft) convertSort() *views.Sort {
	by := itemAt(p.in.children("options", "sortBy"), 0)
	option := p.sortByName(by.text("displayName"), by.flag("desc"))
	if place := p.in.number("sort", "col"); p.isOld() && p.table != nil && place != nil {
		option = p.sortByColumn(p.table.oldColumn(int(*place)), p.in.flag("sort", "desc"))
	}
	sort := cmp.Or(option, p.sorted, sortOfQuery(p.queries[0].parsed))
	if sort != nil && sort.Query != nil && len(p.reducers) > 1 {
		return nil // Each query becomes several columns.
	}
	return sort
}

func (p *panelDraft) sortByName(name string, descending bool) *views.Sort {
	if name == "" {
		return nil
	}
	// A heading may also be one that the conversion has given to a query.
	at := slices.IndexFunc(p.queries, func(q *queryDraft) bool { return q.style.Name == name || slices.Contains(q.names, name) })
	switch {
	case at >= 0:
		return &views.Sort{Query: &at, Descending: descending}
	case p.table != nil:
		return p.sortByColumn(p.table.column(name), descending)
	}
	return nil
}

func (p *panelDraft) sortByColumn(d *columnDraft, descending bool) *views.Sort {
	switch {
	case d == nil:
		return nil
	case d.query != nil:
		return &views.Sort{Query: new(slices.Index(p.queries, d.query)), Descending: descending}
	}
	return &views.Sort{Label: d.label, Descending: descending}
}

// sortOfQuery keeps the order of sort, sort_desc, topk and bottomk around the first query.
func sortOfQuery(expr parser.Expr) *views.Sort {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return sortOfQuery(e.Expr)
	case *parser.Call:
		if name := e.Func.Name; name == "sort" || name == "sort_desc" {
			return &views.Sort{Query: new(0), Descending: name == "sort_desc"}
		}
	case *parser.AggregateExpr:
		if e.Op == parser.TOPK || e.Op == parser.BOTTOMK {
			return &views.Sort{Query: new(0), Descending: e.Op == parser.TOPK}
		}
	}
	return nil
}
