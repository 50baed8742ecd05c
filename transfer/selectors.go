package transfer

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
)

// coveredValuesMax bounds the alternatives of one matcher.
const coveredValuesMax = 200

// coveringSelector returns a selector that matches all of some series, and may match others.
func coveringSelector(all []labels.Labels) []*labels.Matcher {
	var selector []*labels.Matcher
	for _, name := range labelNamesOf(all[:1]) {
		values := map[string]bool{}
		for i := 0; i < len(all) && len(values) <= coveredValuesMax; i++ {
			values[regexp.QuoteMeta(all[i].Get(name))] = true
		}
		m, err := labels.NewMatcher(labels.MatchRegexp, name, strings.Join(slices.Sorted(maps.Keys(values)), "|"))
		if err == nil && len(values) <= coveredValuesMax {
			selector = append(selector, m)
		} else if name == series.MetricName {
			selector = append(selector, labels.MustNewMatcher(labels.MatchNotEqual, name, ""))
		}
	}
	return selector
}

// exactSelectors returns selectors that match the series in wanted, and none in spared. The two lists have
// all series that within matches. Where the labels in telling suffice, one selector stands for many series.
func exactSelectors(within []*labels.Matcher, wanted, spared []labels.Labels, telling []string) []string {
	narrowed := func(base []*labels.Matcher, ls labels.Labels, names []string) string {
		selector := slices.Clone(base)
		for _, name := range names {
			// An empty value keeps out the series that have a further label.
			selector = append(selector, &labels.Matcher{Type: labels.MatchEqual, Name: name, Value: ls.Get(name)})
		}
		return selectorText(selector)
	}
	taken := map[string]bool{}
	for _, ls := range spared {
		taken[narrowed(nil, ls, telling)] = true
		taken[byPresence(within, ls, telling)] = true
	}
	// A selector with a value for each of these names implies within.
	everyName := labelNamesOf(slices.Concat(wanted, spared))
	for _, m := range within {
		if !slices.Contains(everyName, m.Name) {
			everyName = append(everyName, m.Name)
		}
	}
	// Every series has a metric name, so its presence narrows nothing.
	byLabels := slices.ContainsFunc(telling, func(name string) bool { return name != series.MetricName })
	selectors := map[string]bool{}
	for _, ls := range wanted {
		if wide := byPresence(within, ls, telling); byLabels && !taken[wide] {
			selectors[wide] = true
		} else if taken[narrowed(nil, ls, telling)] {
			selectors[narrowed(nil, ls, everyName)] = true
		} else {
			selectors[narrowed(within, ls, telling)] = true
		}
	}
	return slices.Sorted(maps.Keys(selectors))
}

// byPresence narrows a selector to the series that have the same of some label names as ls, with any values.
// So the renaming of a label such as pod needs one selector, and not one for each value.
func byPresence(base []*labels.Matcher, ls labels.Labels, names []string) string {
	selector := slices.Clone(base)
	for _, name := range names {
		m := &labels.Matcher{Type: labels.MatchEqual, Name: name}
		if ls.Has(name) {
			m.Type = labels.MatchNotEqual
		}
		selector = append(selector, m)
	}
	return selectorText(selector)
}

func labelNamesOf(all []labels.Labels) []string {
	names := map[string]bool{}
	for _, ls := range all {
		ls.Range(func(l labels.Label) { names[l.Name] = true })
	}
	return slices.Sorted(maps.Keys(names))
}
