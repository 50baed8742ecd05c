package restrict

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
)

// fold joins canonical alternatives that differ only in the value of one label:
// {team="a"} and {team="b"} become {team=~"a|b"}, which takes one selection.
func fold(alternatives [][]*labels.Matcher) (_ [][]*labels.Matcher, err error) {
	firstValues, varying := map[string]string{}, map[string]bool{}
	for _, m := range slices.Concat(alternatives...) {
		switch first, seen := firstValues[m.Name]; {
		case !literal(m):
		case !seen:
			firstValues[m.Name] = m.Value
		case first != m.Value:
			varying[m.Name] = true
		}
	}
	// Each name costs a pass over all alternatives, and a request chooses their number.
	const namesMax = 8
	names := slices.Sorted(maps.Keys(varying))
	for _, name := range names[:min(len(names), namesMax)] {
		if alternatives, err = foldLabel(alternatives, name); err != nil {
			return nil, err
		}
	}
	return alternatives, nil
}

// foldLabel is fold for one label.
func foldLabel(alternatives [][]*labels.Matcher, name string) (folded [][]*labels.Matcher, _ error) {
	type group struct {
		first, rest []*labels.Matcher
		values      map[string]bool // as regular expressions
	}
	groups := map[string]group{}
	for _, ms := range alternatives {
		i := slices.IndexFunc(ms, func(m *labels.Matcher) bool { return m.Name == name && literal(m) })
		if i < 0 {
			folded = append(folded, ms)
			continue
		}
		rest := slices.Concat(ms[:i], ms[i+1:])
		key := selector(rest)
		if _, ok := groups[key]; !ok {
			groups[key] = group{ms, rest, map[string]bool{}}
		}
		groups[key].values[regexp.QuoteMeta(ms[i].Value)] = true
	}
	for _, g := range groups {
		if len(g.values) == 1 {
			folded = append(folded, g.first)
			continue
		}
		m, err := labels.NewMatcher(labels.MatchRegexp, name, strings.Join(slices.Sorted(maps.Keys(g.values)), "|"))
		if err != nil {
			return nil, fmt.Errorf("join the values of label %q: %w", name, err)
		}
		folded = append(folded, canonical(append(g.rest, m)))
	}
	return folded, nil
}

// literal reports whether m asks for one value that a regular expression can name exactly.
// A regular expression takes all invalid bytes for the same character.
func literal(m *labels.Matcher) bool {
	return m.Type == labels.MatchEqual && m.Value != "" && !strings.ContainsRune(m.Value, utf8.RuneError)
}

// canonical returns a sorted copy of the matchers without repetitions.
func canonical(ms []*labels.Matcher) []*labels.Matcher {
	compare := func(a, b *labels.Matcher) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Value, b.Value))
	}
	ms = slices.Clone(ms)
	slices.SortFunc(ms, compare)
	return slices.Clip(slices.CompactFunc(ms, func(a, b *labels.Matcher) bool { return compare(a, b) == 0 }))
}

// selector prints matchers as PromQL.
func selector(ms []*labels.Matcher) string {
	texts := make([]string, len(ms))
	for i, m := range ms {
		// The parser accepts the replacement character only as an escape.
		texts[i] = strings.ReplaceAll(m.String(), "\ufffd", `\ufffd`)
	}
	return "{" + strings.Join(texts, ",") + "}"
}
