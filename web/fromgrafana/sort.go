package fromgrafana

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/web/views"
)

// This package converts a Grafana dashboard into a Varve dashboard. This file makes an imported table open with its
// rows in the same order as in Grafana. The result is a views.Sort, which names either a label or the index of a query.
//
// A panelDraft is a panel during its conversion, and p.in is its Grafana JSON. table.go calls convertSort.

// convertSort returns the order in which Grafana opens a table, or nil. The first of these that is set decides: the
// panel's sort option, the transformation sortBy (p.sorted), and a sorting function around the first query.
func (p *panelDraft) convertSort() *views.Sort {
	by := itemAt(p.in.children("options", "sortBy"), 0)
	option := p.sortByName(by.text("displayName"), by.flag("desc"))
	// Grafana's old table panel names the column by its index.
	if place := p.in.number("sort", "col"); p.isOld() && p.table != nil && place != nil {
		option = p.sortByColumn(p.table.oldColumn(int(*place)), p.in.flag("sort", "desc"))
	}
	sort := cmp.Or(option, p.sorted, sortOfQuery(p.queries[0].parsed))
	// With several reducers, such as min and max, a query becomes several columns. Its index then names no single
	// column.
	if sort != nil && sort.Query != nil && len(p.reducers) > 1 {
		return nil
	}
	return sort
}

// sortByName returns the order by the column with this heading, or nil if there is no such column.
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

// sortByColumn returns the order by a column, which shows either a query's values or a label. d may be nil.
func (p *panelDraft) sortByColumn(d *columnDraft, descending bool) *views.Sort {
	switch {
	case d == nil:
		return nil
	case d.query != nil:
		return &views.Sort{Query: new(slices.Index(p.queries, d.query)), Descending: descending}
	}
	return &views.Sort{Label: d.label, Descending: descending}
}

// sortOfQuery returns the order by the first query's values if its outermost call is sort, sort_desc, topk or bottomk.
// Otherwise it returns nil.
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
