package plan

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"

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
	s.classes = map[string]*class{}
	s.classify(t.Root)
	s.visit(t.Root)
	number := 0
	for _, c := range s.seen {
		places := c.places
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
	repeated []string // see repeatedMetrics; sorted
	classes  map[string]*class
	seen     []*class // those with places, in order of first sight
	key      []byte
}

// class stands for equal expressions on equal steps.
type class struct {
	number int
	nodes  int
	reads  bool    // it has a selector
	places []*Node // that would be evaluated
}

// classify sets the class of n and of all below it, but of no node that surely equals no other. A
// key has the numbers of the children's classes, so each part of the query is printed once.
func (s *sharing) classify(n *Node) {
	reads, repeated := n.Selector != nil, true
	if reads {
		_, repeated = slices.BinarySearch(s.repeated, n.Selector.Vector.Name)
	}
	for _, child := range n.Children {
		s.classify(child)
		repeated = repeated && child.class != nil
	}
	if !repeated {
		return
	}
	s.key = s.key[:0]
	for _, number := range [...]int64{n.Grid.Start, n.Grid.End, n.Grid.Step, int64(len(n.Children))} {
		s.key = binary.AppendVarint(s.key, number)
	}
	for _, child := range n.Children {
		s.key = binary.AppendVarint(s.key, int64(child.class.number))
		reads = reads || child.class.reads
	}
	s.key = n.appendOwnText(s.key)
	n.class = s.classes[string(s.key)]
	if n.class == nil {
		n.class = &class{number: len(s.classes), reads: reads}
		s.classes[string(s.key)] = n.class
	}
	n.class.nodes++
}

// appendOwnText appends all that tells n from another node with the same children.
func (n *Node) appendOwnText(dst []byte) []byte {
	dst = append(dst, n.Kind...)
	if s := n.Selector; s != nil {
		dst = strconv.AppendBool(dst, s.Vector.SkipHistogramBuckets) // It is not printed.
		dst = strconv.AppendBool(dst, len(s.Pieces) > 0)             // Inside of info it reads no windows.
		dst = append(dst, s.Vector.String()...)
	}
	switch e := n.Expr.(type) {
	case *parser.ParenExpr, *parser.StepInvariantExpr, *parser.VectorSelector:
		return dst
	case interface{ ShortString() string }:
		return append(dst, e.ShortString()...)
	}
	return append(dst, n.Expr.String()...)
}

func (s *sharing) visit(n *Node) {
	if n.shareable() {
		n.class.places = append(n.class.places, n)
		if len(n.class.places) > 1 {
			return
		}
		s.seen = append(s.seen, n.class)
	}
	if n.Executor != Columnar {
		return
	}
	for _, child := range n.Children {
		s.visit(child)
	}
}

// sharedTextMax bounds the text of what is shared. The plan prints it, which takes up to the
// square of its length. What is inside of a longer expression is shared all the same.
const sharedTextMax = 2048

func (n *Node) shareable() bool {
	if n.class == nil || n.class.nodes < 2 || !n.class.reads || n.Grid.Count() == 0 {
		return false
	}
	switch n.Kind {
	case KindCall, KindAggregate, KindBinary, KindUnary:
		at := n.Expr.PositionRange()
		return at.End-at.Start <= sharedTextMax
	}
	return false
}
