package fromgrafana

import (
	"regexp"
	"slices"
	"strings"
)

// matchWorkMax bounds the sum of pattern length times name length. Beyond it a pattern counts as undecidable.
const matchWorkMax = 100_000_000

// matchOverhead is added to each length, so that short texts count too.
const matchOverhead = 20

var (
	legendLabel = regexp.MustCompile(`\{\{[^{}]*\}\}|\$\w+|\$\{\w+\}`)
	// largeRepeat marks a pattern that may compile to far more than its length.
	largeRepeat = regexp.MustCompile(`\{\d`)
)

// fieldMatcher chooses the series to which an override applies.
type fieldMatcher struct{ id, option string }

// patternMatcher reads a name, or a regex between slashes.
func patternMatcher(text string) fieldMatcher {
	if slashedRegex.MatchString(text) {
		return fieldMatcher{"byRegexp", text}
	}
	return fieldMatcher{"byName", text}
}

// matchQueries returns the queries of which a matcher chooses all series, and those for which the data decides.
// A matcher that surely chooses a query is taken to mean no other.
func (c *conversion) matchQueries(p *panelDraft, m fieldMatcher) (sure, possible []*queryDraft) {
	pattern, ok := c.compile(m)
	if !ok {
		return nil, p.queries
	}
	for _, q := range p.queries {
		c.matchWork += (matchOverhead + len(m.option)) * (matchOverhead + len(q.names[0]) + len(q.style.Name))
		if m.choosesAll(q, pattern) {
			sure = append(sure, q)
		} else if m.mayChoose(p, q) {
			possible = append(possible, q)
		}
	}
	if len(sure) > 0 {
		return sure, nil
	}
	return nil, possible
}

// compile returns the regex of a matcher that has one. It fails if the matcher cannot be decided.
func (c *conversion) compile(m fieldMatcher) (pattern *regexp.Regexp, ok bool) {
	c.matchWork += (1 + len(m.option)) * legendRunesMax
	switch {
	case c.matchWork > matchWorkMax:
		return nil, false
	case m.id != "byRegexp":
		return nil, true
	case largeRepeat.MatchString(m.option):
		return nil, false
	}
	pattern, err := regexp.Compile(regexSource(m.option))
	return pattern, err == nil // JavaScript has a wider syntax.
}

func (m fieldMatcher) choosesAll(q *queryDraft, pattern *regexp.Regexp) bool {
	switch m.id {
	case "byName":
		return m.option != "" && slices.Contains(q.names, m.option)
	case "byRegexp":
		return slices.ContainsFunc(q.shownNames(), func(name string) bool {
			return pattern.MatchString(legendLabel.ReplaceAllString(name, "\x00"))
		})
	case "byFrameRefID":
		return m.option == q.ref
	case "byType":
		return m.option == "number"
	}
	return false
}

func (m fieldMatcher) mayChoose(p *panelDraft, q *queryDraft) bool {
	legend := q.names[0]
	fixed := legendLabel.Split(legend, -1)
	switch m.id {
	case "byName":
		if m.option == "Time" {
			return false
		}
		isCalculation := slices.ContainsFunc(p.reducers, func(reducer string) bool { return reducedColumns[reducer] == m.option })
		if isCalculation {
			return true
		}
		if legend == "" && q.in["legendFormat"] == "" && p.in["transformations"] == nil {
			// The name has labels in braces, or is from the query.
			return m.option == "Value" || strings.ContainsAny(m.option, "{(") || strings.Contains(q.expr, m.option)
		}
		if legend == "" { // Grafana names such a series by its labels.
			return true
		}
		return len(fixed) > 1 && strings.HasPrefix(m.option, fixed[0]) && strings.HasSuffix(m.option, fixed[len(fixed)-1])
	case "byRegexp":
		return legend == "" || len(fixed) > 1
	case "byFrameRefID", "byType":
		return false
	}
	return true
}
