package pipeline

import (
	"slices"
	"strings"

	"github.com/varve-db/varve/model/document/value"
)

// pathsMax bounds the paths that are listed. Stages that read more count as reading all.
const pathsMax = 32

// needs is what stages read of their input. It may name more than they read, never less.
type needs struct {
	paths []value.Path
	all   bool
}

// needsOf follows the stages up to the first that builds new documents.
func needsOf(stages []stage) (n needs) {
	for _, s := range stages {
		switch s.name {
		case "$skip", "$limit", "$sample", "$unset":
		case "$match":
			n.filter(s.operand)
		case "$sort":
			n.names(s.operand)
		case "$unwind":
			n.expression(s.operand)
			n.wholeFields()
		case "$set", "$addFields":
			n.names(s.operand)
			n.expression(s.operand)
		case "$project":
			n.field("_id")
			n.names(s.operand)
			n.expression(s.operand)
			if includes(s.operand) {
				return n
			}
		case "$group", "$sortByCount", "$bucket", "$count", "$replaceRoot", "$replaceWith":
			n.expression(s.operand)
			return n
		default:
			return needs{all: true}
		}
	}
	return needs{all: true}
}

// includes reports whether a projection surely drops the fields that it does not name.
func includes(projection value.Value) bool {
	for name, v := range value.Fields(projection.Data) {
		if v.Type == value.TypeDocument {
			if operator, _ := value.First(v.Data); strings.HasPrefix(operator, "$") {
				return true
			}
		} else if value.Truthy(v) && (name != "_id" || value.Len(projection.Data) == 1) {
			return true
		}
	}
	return false
}

func (n *needs) path(p value.Path) {
	if n.all || slices.ContainsFunc(n.paths, p.HasPrefix) {
		return
	}
	n.paths = append(slices.DeleteFunc(n.paths, func(old value.Path) bool { return old.HasPrefix(p) }), p)
	n.all = len(n.paths) > pathsMax
}

// field notes the whole top-level field of a dotted path.
func (n *needs) field(dotted string) { n.path(value.ParsePath(dotted)[:1]) }

func (n *needs) wholeFields() {
	for _, p := range slices.Clone(n.paths) {
		n.path(p[:1])
	}
}

func (n *needs) names(spec value.Value) {
	for name := range value.Fields(spec.Data) {
		n.field(name)
	}
}

func (n *needs) filter(spec value.Value) {
	for name, v := range value.Fields(spec.Data) {
		switch {
		case name == "$and" || name == "$or" || name == "$nor":
			for _, part := range value.Fields(v.Data) {
				n.filter(part)
			}
		case name == "$expr":
			n.expression(v)
		case strings.HasPrefix(name, "$"):
			n.all = true
		default:
			n.field(name)
		}
	}
}

func (n *needs) expression(spec value.Value) {
	visit("", spec, func(name string, v value.Value) {
		text := value.Text(v)
		switch {
		case name == "$getField" || strings.HasPrefix(text, "$$ROOT") || strings.HasPrefix(text, "$$CURRENT"):
			n.all = true
		case name == "sortBy" && v.Type == value.TypeDocument:
			n.names(v)
		case len(text) > 1 && text[0] == '$' && text[1] != '$':
			n.path(value.ParsePath(text[1:]))
		}
	})
}

// visit passes v and all values within it to see, each with its name.
func visit(name string, v value.Value, see func(name string, v value.Value)) {
	see(name, v)
	if v.Type == value.TypeDocument || v.Type == value.TypeArray {
		for name, inner := range value.Fields(v.Data) {
			visit(name, inner, see)
		}
	}
}

// fieldPath returns the path of an expression such as "$a.b", or nil.
func fieldPath(spec value.Value) value.Path {
	if text := value.Text(spec); spec.Type == value.TypeString && len(text) > 1 && text[0] == '$' && text[1] != '$' {
		return value.ParsePath(text[1:])
	}
	return nil
}

// onePerValue returns the path by which a $group groups, if it reads only the first document
// of each group, or only the last.
func onePerValue(group value.Value) (path value.Path, last bool) {
	first := false
	for name, spec := range value.Fields(group.Data) {
		if name == "_id" {
			path = fieldPath(spec)
			continue
		}
		switch accumulator, _ := value.First(spec.Data); accumulator {
		case "$first":
			first = true
		case "$last":
			last = true
		default:
			return nil, false
		}
	}
	if first && last || path == nil {
		return nil, false
	}
	return path, last
}
