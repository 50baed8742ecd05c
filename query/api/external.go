package api

import (
	"regexp"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
)

// externalLabels are the external labels of one request.
type externalLabels map[string]string

// givenSelector selects series by their labels as they are given away: with the external
// labels of which a series has none of its own. The storage knows only its own.
type givenSelector struct {
	matchers []*labels.Matcher // for the storage; they may select too much
	rest     []*labels.Matcher // what a series' own label, if it has one, must match besides
}

// given translates a selector for the storage. Where the external label and an absent one
// get the same verdict of a matcher, it stays.
func (x externalLabels) given(selector []*labels.Matcher) givenSelector {
	var g givenSelector
	for _, m := range selector {
		external := x[m.Name]
		if external == "" || m.Matches(external) == m.Matches("") {
			g.matchers = append(g.matchers, m)
			continue
		}
		if !m.Matches(external) {
			g.matchers = append(g.matchers, m, labels.MustNewMatcher(labels.MatchNotEqual, m.Name, ""))
			continue
		}
		// Series without the label are wanted besides those that m selects.
		pattern := ".*"
		switch m.Type {
		case labels.MatchEqual:
			pattern = "|" + regexp.QuoteMeta(m.Value)
		case labels.MatchRegexp:
			pattern = "|" + m.Value
		case labels.MatchNotRegexp:
			g.rest = append(g.rest, m)
		}
		g.matchers = append(g.matchers, labels.MustNewMatcher(labels.MatchRegexp, m.Name, pattern))
	}
	return g
}

func (g givenSelector) wants(ls labels.Labels) bool {
	for _, m := range g.rest {
		if own := ls.Get(m.Name); own != "" && !m.Matches(own) {
			return false
		}
	}
	return true
}

// givenSet leaves out the series that a selector does not want after all.
type givenSet struct {
	storage.SeriesSet
	selector givenSelector
}

func (s givenSet) Next() bool {
	for s.SeriesSet.Next() {
		if s.selector.wants(s.At().Labels()) {
			return true
		}
	}
	return false
}
