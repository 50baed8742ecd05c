package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// share finds equal expressions on equal steps that read samples, and numbers
// them: each is evaluated once. A selector by itself is read again, which is no
// dearer than keeping what it read. Of expressions that contain each other the
// largest are shared; what is inside of the second and further ones is not looked
// at, since only the first is evaluated.
func share(t *Tree) (lines []string) {
	s := sharing{repeated: repeatedMetrics(t.Root)}
	if len(s.repeated) == 0 {
		return nil
	}
	s.places = map[string][]*Node{}
	s.visit(t.Root)
	number := 0
	for _, key := range s.keys {
		places := s.places[key]
		if len(places) < 2 {
			continue
		}
		number++
		for _, n := range places {
			n.Shared = number
		}
		lines = append(lines, fmt.Sprintf("%s is evaluated once for %d places", places[0].Expr, len(places)))
	}
	return lines
}

// repeatedMetrics returns the names, or the empty one, that several selectors have. An expression
// that reads another metric equals no other, and need not be printed.
func repeatedMetrics(root *Node) (repeated []string) {
	names := make([]string, 0, 8)
	root.Walk(func(n *Node) bool {
		if n.Selector != nil {
			names = append(names, n.Selector.Vector.Name)
		}
		return true
	})
	slices.Sort(names)
	for i := 1; i < len(names); i++ {
		if names[i] == names[i-1] {
			repeated = append(repeated, names[i])
		}
	}
	return repeated
}

// sharing gathers the places of equal expressions.
type sharing struct {
	places   map[string][]*Node
	keys     []string // in order of first sight
	repeated []string // see repeatedMetrics; sorted
}

func (s *sharing) visit(n *Node) {
	if key := n.shareKey(s.repeated); key != "" {
		s.places[key] = append(s.places[key], n)
		if len(s.places[key]) > 1 {
			return
		}
		s.keys = append(s.keys, key)
	}
	if n.Executor != Columnar {
		return
	}
	for _, child := range n.Children {
		s.visit(child)
	}
}

// sharedTextMax bounds the text of what is shared. To print an expression takes up to
// the square of its length, and each has to be printed that another one may equal; what
// is inside of a longer one is shared all the same.
const sharedTextMax = 2048

// shareKey returns what is equal for nodes that may be shared, nothing for others.
func (n *Node) shareKey(repeated []string) string {
	switch n.Kind {
	case KindCall, KindAggregate, KindBinary, KindUnary:
	default:
		return ""
	}
	switch n.Expr.Type() {
	case parser.ValueTypeMatrix, parser.ValueTypeString:
		return ""
	}
	if at := n.Expr.PositionRange(); n.Grid.Count() == 0 || at.End-at.Start > sharedTextMax {
		return ""
	}
	reads, unique := false, false
	n.Walk(func(below *Node) bool {
		if s := below.Selector; s != nil {
			_, found := slices.BinarySearch(repeated, s.Vector.Name)
			reads = true
			unique = unique || !found
		}
		return !unique
	})
	if !reads || unique {
		return ""
	}
	var key strings.Builder
	n.Walk(func(below *Node) bool {
		fmt.Fprintf(&key, "%s %d,", below.Kind, len(below.Children))
		if s := below.Selector; s != nil {
			// Whether the buckets of histograms are decoded is not printed.
			fmt.Fprintf(&key, "%t,", s.Vector.SkipHistogramBuckets)
		}
		return true
	})
	fmt.Fprintf(&key, "%d %d %d %s", n.Grid.Start, n.Grid.End, n.Grid.Step, n.Expr)
	return key.String()
}
