package plan

import (
	"slices"

	"github.com/varve-db/varve/model/document/indexkey"
	"github.com/varve-db/varve/model/document/match"
)

// missingFieldsMax bounds the fields of a suggested index.
const missingFieldsMax = 4

// MissingIndex returns the fields of an index for the query: those that it compares for equality, those
// of its sort, and one that it bounds by a range. It returns nil if no index can help, if the
// query has a hint, or if an index begins with these fields.
func (p *Planner) MissingIndex() (fields []indexkey.Field) {
	if p.query.Hint != nil || p.query.Natural != 0 {
		return nil
	}
	add := func(f indexkey.Field) {
		if len(fields) < missingFieldsMax && !slices.ContainsFunc(fields, samePath(f)) {
			fields = append(fields, f)
		}
	}
	for _, c := range p.filter.conditions {
		if c.narrows() && !slices.ContainsFunc(c.values, func(i interval) bool { return !i.isPoint() }) {
			add(indexkey.Field{Path: c.path})
		}
	}
	equal := len(fields)
	if p.query.Order != nil {
		for _, f := range p.query.Order.Fields {
			add(indexkey.Field{Path: f.Path, Descending: f.Descending})
		}
	}
	for _, c := range p.filter.conditions {
		if f := (indexkey.Field{Path: c.path}); c.narrows() && !slices.ContainsFunc(fields, samePath(f)) {
			add(f)
			break
		}
	}
	if slices.ContainsFunc(p.indexes, func(x Index) bool { return x.beginsWith(fields, equal) }) {
		return nil
	}
	return fields
}

func samePath(f indexkey.Field) func(indexkey.Field) bool {
	return func(other indexkey.Field) bool { return slices.Equal(f.Path, other.Path) }
}

// narrows reports whether a condition leaves out most values, unlike a negation or a pattern without a prefix.
func (c *condition) narrows() bool {
	n := len(c.values)
	if n == 0 || c.values[0].low.compare(allValues[0].low) == 0 && c.values[n-1].high.compare(allValues[0].high) == 0 {
		return false
	}
	return !slices.ContainsFunc(c.part.Patterns, func(p *match.Pattern) bool { return len(p.Prefix) == 0 })
}

// beginsWith reports whether the index has the paths of fields first. The first few of them may come in any order.
func (x *Index) beginsWith(fields []indexkey.Field, few int) bool {
	if len(x.Fields) < len(fields) {
		return false
	}
	for i, f := range fields {
		places := x.Fields[i : i+1]
		if i < few {
			places = x.Fields[:few]
		}
		if !slices.ContainsFunc(places, samePath(f)) {
			return false
		}
	}
	return true
}
