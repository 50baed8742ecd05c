package pipeline

import (
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/model/document/expr"
	"github.com/varve-db/varve/model/document/value"
)

// link is an equality that all partners of a document satisfy: their foreign field has a value of
// the local field, or of a variable. The zero link says nothing.
type link struct {
	foreign  value.Path
	local    value.Path
	variable value.Path // its name, and a path below it
	items    bool       // the variable is an array of the values
}

// findLink searches the leading $match stages for {$expr: {$eq: ["$field", "$$variable"]}}, or the same with $in.
func findLink(stages []stage, variables []string) (l link) {
	for i := 0; i < len(stages) && stages[i].name == "$match"; i++ {
		l.search(stages[i].operand, variables)
	}
	return l
}

// search descends through $and and $expr. A filter has no $eq and no $in at its top.
func (l *link) search(condition value.Value, variables []string) {
	if condition.Type != value.TypeDocument {
		return
	}
	for name, operand := range value.Fields(condition.Data) {
		switch {
		case name == "$expr":
			l.search(operand, variables)
		case operand.Type != value.TypeArray || l.foreign != nil:
		case name == "$and":
			for _, part := range value.Fields(operand.Data) {
				l.search(part, variables)
			}
		case name == "$eq" || name == "$in":
			sides := value.Items(operand)
			if name == "$eq" && fieldPath(sides[0]) == nil {
				slices.Reverse(sides)
			}
			if field, variable := fieldPath(sides[0]), variablePath(sides[1], variables); field != nil && variable != nil {
				*l = link{foreign: field, variable: variable, items: name == "$in"}
			}
		}
	}
}

// values returns values of which a filter finds one in the foreign field of each partner. It
// returns nil if it knows none.
func (l *link) values(doc bson.Raw, scope expr.Scope) []value.Value {
	if l.local != nil {
		if values := appendLocal(nil, value.Document(doc), l.local); values != nil {
			return values
		}
		return []value.Value{value.Null}
	}
	if l.variable == nil {
		return nil
	}
	values := []value.Value{expr.Follow(scope.Variables[l.variable[0]], l.variable[1:])}
	if l.items {
		if values[0].Type != value.TypeArray {
			return nil
		}
		values = append(values[:0], value.Items(values[0])...)
	}
	for i, v := range values {
		switch {
		case v.Type == value.TypeMissing:
			values[i] = value.Null
		case v.Type == value.TypeUndefined, v.Type == value.TypeArray && len(l.foreign) > 1:
			return nil // an expression makes arrays along a path, and a filter does not
		}
	}
	return values
}

// appendLocal appends the values at a path below v. A number picks an item of an array, and an
// array at the end gives its items.
func appendLocal(values []value.Value, v value.Value, path value.Path) []value.Value {
	isArray := v.Type == value.TypeArray
	switch {
	case len(path) > 0 && (v.Type == value.TypeDocument || isArray && strings.Trim(path[0], "0123456789") == ""):
		return appendLocal(values, value.Get(v.Data, path[0]), path[1:])
	case isArray:
		for _, item := range value.Fields(v.Data) {
			if item.Type != value.TypeArray {
				values = appendLocal(values, item, path)
			} else if len(path) == 0 {
				values = append(values, item)
			}
		}
	case len(path) == 0 && v.Type != value.TypeMissing && v.Type != value.TypeUndefined:
		values = append(values, v)
	}
	return values
}

// filter returns the filter for documents whose foreign field equals one of the values.
func (l *link) filter(values []value.Value) bson.Raw {
	foreign := l.foreign.String()
	if len(values) == 1 {
		return value.Field(foreign, value.Field("$eq", values[0])).Data
	}
	if !slices.ContainsFunc(values, looksLikeCondition) {
		return value.Field(foreign, value.Field("$in", value.Array(values...))).Data
	}
	var branches value.Builder
	for _, v := range values {
		branches.Push(value.Field(foreign, value.Field("$eq", v)))
	}
	return value.Field("$or", branches.Array()).Data
}

func looksLikeCondition(v value.Value) bool {
	if v.Type != value.TypeDocument {
		return v.Type == value.TypeRegex
	}
	name, _ := value.First(v.Data)
	return strings.HasPrefix(name, "$")
}
