package restrict

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

const (
	// AlternativesMax bounds the alternatives of a filter, since each one costs a selection.
	AlternativesMax = 64
	// MatchersMax bounds the matchers of one alternative.
	MatchersMax = 64
)

// Filter allows the series that fit all matchers of any of its alternatives. A nil *Filter
// allows every series, and all methods accept it.
type Filter struct {
	alternatives [][]*labels.Matcher
	selectors    []string // of the alternatives, sorted
	text         string
}

// New returns the filter that allows what fits any alternative. It returns nil if one of them
// has no matchers. No alternative at all is an error, so an empty list never allows everything.
func New(alternatives ...[]*labels.Matcher) (*Filter, error) {
	if len(alternatives) == 0 {
		return nil, errors.New("a filter needs at least one selector")
	}
	sorted := make([][]*labels.Matcher, len(alternatives))
	for i, ms := range alternatives {
		sorted[i] = canonical(ms)
		switch n := len(sorted[i]); {
		case n == 0:
			return nil, nil
		case n > MatchersMax:
			return nil, fmt.Errorf("a selector of the filter has %d matchers, and the limit is %d", n, MatchersMax)
		case sorted[i][0].Name == "":
			return nil, errors.New("a matcher of the filter has no label name")
		}
	}
	if len(sorted) == 1 { // Most requests have such a filter.
		text := selector(sorted[0])
		return &Filter{alternatives: sorted, selectors: []string{text}, text: text}, nil
	}
	folded, err := fold(sorted)
	if err != nil {
		return nil, err
	}
	byText := map[string][]*labels.Matcher{}
	for _, ms := range folded {
		byText[selector(ms)] = ms
	}
	if len(byText) > AlternativesMax {
		return nil, fmt.Errorf("the filter has %d alternatives, and the limit is %d; "+
			"selectors that differ only in the value of one label count as one", len(byText), AlternativesMax)
	}
	f := &Filter{selectors: slices.Sorted(maps.Keys(byText))}
	for _, text := range f.selectors {
		f.alternatives = append(f.alternatives, byText[text])
	}
	f.text = strings.Join(f.selectors, " or ")
	return f, nil
}

// Parse is New for selectors of PromQL, such as {team="a"}.
func Parse(selectors ...string) (*Filter, error) {
	p := parser.NewParser(parser.Options{})
	alternatives := make([][]*labels.Matcher, len(selectors))
	for i, text := range selectors {
		ms, err := p.ParseMetricSelector(text)
		if err != nil {
			return nil, fmt.Errorf("selector %.200q: %w", text, err)
		}
		alternatives[i] = ms
	}
	return New(alternatives...)
}

// And returns the filter that allows what both f and g allow.
func (f *Filter) And(g *Filter) (*Filter, error) {
	switch {
	case f == nil:
		return g, nil
	case g == nil || f.text == g.text:
		return f, nil
	}
	if n := len(f.alternatives) * len(g.alternatives); n > AlternativesMax {
		return nil, fmt.Errorf("the filters together have %d alternatives, and the limit is %d", n, AlternativesMax)
	}
	return New(f.Narrow(g.alternatives...)...)
}

// Narrow returns selectors that together select what f allows of the given ones. The results
// may overlap. The arguments stay unchanged.
func (f *Filter) Narrow(selectors ...[]*labels.Matcher) [][]*labels.Matcher {
	if f == nil {
		return selectors
	}
	narrowed := make([][]*labels.Matcher, 0, len(selectors)*len(f.alternatives))
	for _, ms := range selectors {
		for _, alternative := range f.alternatives {
			narrowed = append(narrowed, slices.Concat(ms, alternative))
		}
	}
	return narrowed
}

// Alternatives returns the matchers of each alternative. The caller must not change them.
func (f *Filter) Alternatives() [][]*labels.Matcher {
	if f == nil {
		return nil
	}
	return f.alternatives
}

// Selectors returns the alternatives as Parse reads them. A nil filter has none, which Parse refuses.
func (f *Filter) Selectors() []string {
	if f == nil {
		return nil
	}
	return slices.Clone(f.selectors)
}

// String joins the selectors by " or ". Filters with equal texts allow the same series.
func (f *Filter) String() string {
	if f == nil {
		return ""
	}
	return f.text
}

// Matches reports whether f allows a series.
func (f *Filter) Matches(ls labels.Labels) bool { return f == nil || f.First(ls) >= 0 }

// First returns the index of the first alternative that a series fits, or -1.
func (f *Filter) First(ls labels.Labels) int {
	fails := func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) }
	return slices.IndexFunc(f.Alternatives(), func(ms []*labels.Matcher) bool { return !slices.ContainsFunc(ms, fails) })
}
