package exec

import (
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"
)

// signatures numbers the groups of series that a vector matching makes.
type signatures struct {
	on    bool
	names []string // sorted
	known keyTable
	buf   []byte
}

func newSignatures(m *parser.VectorMatching) *signatures {
	s := &signatures{on: m.On, names: slices.Clone(m.MatchingLabels)}
	if !m.On {
		s.names = append(s.names, model.MetricNameLabel, model.MetricTypeLabel, model.MetricUnitLabel)
	}
	slices.Sort(s.names)
	return s
}

// borrowKeys is borrowCopies for the keys of signatures. Those of a matching with on are short.
func (q *Query) borrowKeys(m *parser.VectorMatching, lists ...[]Series) (bytes int64, err error) {
	if m.On {
		return 0, nil
	}
	return q.borrowCopies(lists...)
}

// key returns what the series of a group have in common, valid until the next.
func (s *signatures) key(ls labels.Labels) []byte {
	s.buf = appendPicked(s.buf[:0], ls, s.names, s.on)
	return s.buf
}

// find returns the group of a series, -1 if no series of it is known.
func (s *signatures) find(ls labels.Labels) int { return s.known.find(s.key(ls)) }

// expect makes room for the groups of n series, if there are no groups yet.
func (s *signatures) expect(n int) { s.known.expect(n) }

// add returns the group of a series, a new one if none is known.
func (s *signatures) add(ls labels.Labels) int { return s.known.add(s.key(ls)) }

// count returns the number of groups.
func (s *signatures) count() int { return len(s.known.ends) }

// addAll returns the groups of series.
func (s *signatures) addAll(series []Series) []int {
	s.expect(len(series))
	groups := make([]int, len(series))
	for i := range series {
		warmLabels(series, i)
		groups[i] = s.add(series[i].Labels)
	}
	return groups
}

// findAll returns the groups of series, -1 for those of unknown ones.
func (s *signatures) findAll(series []Series) []int {
	if s.count() == 0 { // as for a metric that does not exist
		return slices.Repeat([]int{-1}, len(series))
	}
	groups := make([]int, len(series))
	for i := range series {
		warmLabels(series, i)
		groups[i] = s.find(series[i].Labels)
	}
	return groups
}

// matchSides returns the groups of the series on both sides of a set operator, and a number above all groups.
// A series gets -1 if the other side has none of its group. Only the smaller side's groups enter a table.
func (q *Query) matchSides(m *parser.VectorMatching, lhs, rhs []Series) (left, right []int, groups int, err error) {
	if len(rhs) < len(lhs) {
		right, left, groups, err = q.matchSides(m, rhs, lhs)
		return left, right, groups, err
	}
	keys, err := q.borrowKeys(m, lhs)
	defer q.Memory.Return(keys)
	if err != nil {
		return nil, nil, 0, err
	}
	known := newSignatures(m)
	left = known.addAll(lhs)
	right = known.findAll(rhs)
	matched := make([]bool, known.count())
	for _, group := range right {
		if group >= 0 {
			matched[group] = true
		}
	}
	for i, group := range left {
		if !matched[group] {
			left[i] = -1
		}
	}
	return left, right, len(matched), nil
}

// joinLabels makes the labels of results.
type joinLabels struct {
	*parser.VectorMatching
	dropsName bool
	names     []string // MatchingLabels, sorted
	maker     labelMaker
	query     *Query
	grown     error // why the result cannot have all of its labels
}

// of returns the labels that the matching looks at.
func (m *joinLabels) of(ls labels.Labels) labels.Labels {
	if !m.On {
		ls = ls.DropReserved(schema.IsMetadataLabel)
	}
	return m.maker.picked(ls, m.names, m.On)
}

// result returns the labels of the result for series of the many and of the one
// side; of a match of one to one, for those of the left and of the right side.
func (m *joinLabels) result(many, one labels.Labels) labels.Labels {
	if m.grown == nil {
		m.grown = m.maker.pay(m.query)
	}
	if m.grown != nil {
		return many
	}
	if m.dropsName {
		many = many.DropReserved(schema.IsMetadataLabel)
	}
	out := many
	if m.Card == parser.CardOneToOne && (m.On || len(m.names) > 0) {
		out = m.maker.picked(many, m.names, m.On)
	}
	for _, name := range m.Include {
		v := one.Get(name)
		if err := m.query.grow(many.Get(name), v); err != nil {
			m.grown = err
			return many
		}
		out = m.maker.with(out, name, v)
	}
	return out
}

// sameIncluded reports whether results get the same labels from a and b.
func (m *joinLabels) sameIncluded(a, b labels.Labels) bool {
	for _, name := range m.Include {
		if a.Get(name) != b.Get(name) {
			return false
		}
	}
	return true
}
