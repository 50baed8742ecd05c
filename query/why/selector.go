package why

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// emptySelector is a selector that no series has ever matched.
type emptySelector struct {
	*search
	node *parser.VectorSelector
	// base is the matcher among whose series the others are judged. It is nil if it matches nothing itself.
	base []*labels.Matcher
	// near is the time from which suggestions come.
	near span
	// undelivered says that its target is down or dropped. Other labels would name another target.
	undelivered bool
}

func isName(m *labels.Matcher) bool {
	return m.Name == model.MetricNameLabel && m.Type == labels.MatchEqual
}

// selector explains an empty selector. Its place is nil within a range selector.
func (s *search) selector(ctx context.Context, n *parser.VectorSelector, c scope, place *parser.Expr) {
	c = s.moved(c, timing{n.Timestamp, n.StartOrEnd, n.OriginalOffset, n.OriginalOffsetExpr != nil})
	ms := n.LabelMatchers
	near := span{c.start - s.lookback.Milliseconds(), c.end}
	if s.exists(ctx, always, ms...) {
		s.target(ctx, n, c, true)
		s.numbers(ctx, n, near)
		s.otherTime(ctx, n, c, place)
		return
	}
	first := slices.IndexFunc(ms, isName)
	if first < 0 || ms[first].Value == "" { // The parser demands a matcher that needs a value.
		first = slices.IndexFunc(ms, needsValue)
	}
	if first < 0 || s.numbers(ctx, n, always) {
		return
	}
	e := &emptySelector{search: s, node: n, near: near}
	e.undelivered = s.target(ctx, n, c, false)
	if !s.exists(ctx, always, ms[first]) {
		e.blame(ctx, ms[first])
		return
	}
	e.base = ms[first : first+1]
	if !s.exists(ctx, e.near, e.base...) {
		e.near = always
	}
	others := slices.Delete(slices.Clone(ms), first, first+1)
	blamed := false
	for _, m := range others {
		if s.ended(ctx) {
			return
		}
		if !s.exists(ctx, always, ms[first], m) {
			e.blame(ctx, m)
			blamed = true
		}
	}
	if !blamed {
		e.apart(ctx, others)
	}
}

func metricOf(n *parser.VectorSelector) string {
	if i := slices.IndexFunc(n.LabelMatchers, isName); i >= 0 {
		return n.LabelMatchers[i].Value
	}
	return ""
}

func (e *emptySelector) report(kind Kind, text string, edits []edit) {
	if e.undelivered && kind != KindMetric {
		edits = nil
	}
	e.add(Finding{Kind: kind, Expr: e.node.String(), Text: text, Metric: metricOf(e.node), edits: edits})
}

// subject names the series of the base.
func (e *emptySelector) subject() string {
	switch {
	case e.base == nil:
		return "series"
	case isName(e.base[0]):
		return "series of " + code(e.base[0].Value)
	}
	return "series with " + code(e.base[0].String())
}

// replaced returns a selector with another matcher in the place of one, or for nil without it.
func replaced(n *parser.VectorSelector, old, by *labels.Matcher) parser.VectorSelector {
	changed := *n
	changed.LabelMatchers = slices.DeleteFunc(slices.Clone(n.LabelMatchers), func(m *labels.Matcher) bool { return m == old })
	if by != nil {
		changed.LabelMatchers = append(changed.LabelMatchers, by)
	}
	if isName(old) && old.Value == n.Name {
		changed.Name = ""
		if by != nil && isName(by) && model.LegacyValidation.IsValidMetricName(by.Value) {
			changed.Name = by.Value
		}
	}
	return changed
}

// use returns the edit that replaces a matcher, unless the new one is invalid.
func (e *emptySelector) use(old *labels.Matcher, kind labels.MatchType, name, value string) []edit {
	by, err := labels.NewMatcher(kind, name, value)
	if err != nil {
		return nil
	}
	text := by.String()
	if isName(by) {
		text = value
	}
	return []edit{{text: "use " + code(text), query: with(e.search, e.node, replaced(e.node, old, by))}}
}

// blame explains a matcher that no series of the base has ever matched.
func (e *emptySelector) blame(ctx context.Context, m *labels.Matcher) {
	hasLabel := append(slices.Clone(e.base), labels.MustNewMatcher(labels.MatchNotEqual, m.Name, ""))
	if m.Name != model.MetricNameLabel && !e.exists(ctx, always, hasLabel...) {
		e.missingLabel(ctx, m)
		return
	}
	values := e.list(ctx, e.near, m.Name, e.base)
	if len(values) == 0 {
		values = e.list(ctx, always, m.Name, e.base)
	}
	kind, text, show := KindValue, fmt.Sprintf("No %s has %s.", e.subject(), code(m.String())), strconv.Quote
	if isName(m) {
		kind = KindMetric
		text = "No metric is called " + code(m.Value) + "."
		show = plain
	}
	if advice, edits := e.asPattern(m, values); advice != "" {
		e.report(kind, text+advice, edits)
		return
	}
	var edits []edit
	var near []string
	if m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp {
		near = nearest(m.Value, values)
		for _, value := range e.meant(ctx, m, values, near) {
			edits = append(edits, e.use(m, labels.MatchEqual, m.Name, value)...)
		}
	}
	if near == nil && !isName(m) {
		near = values
	}
	e.report(kind, text+thereAre(near, show), edits)
}

// meant returns the values that ask the same question as a matcher. Near are the values most like its own.
func (e *emptySelector) meant(ctx context.Context, m *labels.Matcher, values, near []string) []string {
	if m.Name == model.MetricNameLabel {
		return slices.DeleteFunc(slices.Clone(near), func(name string) bool { return digits(name) != digits(m.Value) })
	}
	same := respellings(m, values)
	if len(same) != 1 || !needsValue(m) {
		return nil
	}
	if slip(m.Value, same[0]) && e.exists(ctx, always, m) { // A value that other metrics have is no slip.
		return nil
	}
	return same
}

// asPattern recognizes a regular expression after =, and one that matches only a part of a value or
// another case.
func (e *emptySelector) asPattern(m *labels.Matcher, values []string) (advice string, edits []edit) {
	attempt := func(pattern, text string) {
		by, err := labels.NewMatcher(labels.MatchRegexp, m.Name, pattern)
		if err != nil || advice != "" {
			return
		}
		if i := slices.IndexFunc(values, by.Matches); i >= 0 {
			advice = fmt.Sprintf(text, code(strconv.Quote(values[i])))
			edits = e.use(m, labels.MatchRegexp, m.Name, pattern)
		}
	}
	switch {
	case m.Type == labels.MatchEqual && (strings.ContainsAny(m.Value, `|*+?[\`) || strings.Contains(m.Value, "..")):
		attempt(m.Value, " A regular expression needs `=~`, and then matches %s.")
	case m.Type == labels.MatchRegexp && m.Value != "":
		part := m.Value
		if regexp.QuoteMeta(part) != part {
			part = "(" + part + ")"
		}
		attempt("(?i)"+m.Value, " There is %s, in another case.")
		const whole = " A regular expression has to match the whole value, such as %s."
		switch {
		case holdsNumber(m.Name):
		case m.Name == "pod": // A workload's name begins those of its pods.
			attempt(part+"-.*", whole)
		case namesHost(m.Name) || digits(m.Value[len(m.Value)-1:]) != "": // web1 must not become web10.
			attempt(part+":.*", whole)
		case m.Name == model.MetricNameLabel:
			attempt(".*"+part+".*", whole)
		default: // prod must not become preprod.
			attempt(part+".*", whole)
		}
	}
	return advice, edits
}

// seriesSampled is among how many series a value is sought under another label.
const seriesSampled = 200

func (e *emptySelector) missingLabel(ctx context.Context, m *labels.Matcher) {
	text := fmt.Sprintf("No %s has the label %s.", e.subject(), code(m.Name))
	names := slices.DeleteFunc(e.list(ctx, e.near, "", e.base), func(name string) bool { return name == model.MetricNameLabel })
	near := nearest(m.Name, names)
	advice := thereAre(near, plain)
	if near == nil && e.base != nil && m.Type == labels.MatchEqual {
		for _, set := range e.sample(ctx, e.near, seriesSampled, e.base) {
			set.Range(func(l labels.Label) {
				if l.Value == m.Value && !slices.Contains(near, l.Name) && len(near) < nearestMax {
					near = append(near, l.Name)
				}
			})
		}
		if near != nil {
			advice = fmt.Sprintf(" That value is in %s.", some(near, plain))
		}
	}
	var edits []edit
	for _, name := range near {
		edits = append(edits, e.use(m, m.Type, name, m.Value)...)
	}
	if near == nil {
		advice = thereAre(names, plain)
	}
	e.report(KindLabel, text+advice, edits)
}

// apart explains matchers of which each matches series of the base. It names a set from which none can
// be left out.
func (e *emptySelector) apart(ctx context.Context, ms []*labels.Matcher) {
	for i := len(ms) - 1; i >= 0 && len(ms) > 2; i-- {
		if e.ended(ctx) {
			return
		}
		rest := slices.Delete(slices.Clone(ms), i, i+1)
		if !e.exists(ctx, always, slices.Concat(e.base, rest)...) {
			ms = rest
		}
	}
	if len(ms) < 2 { // A series has appeared meanwhile.
		return
	}
	texts := make([]string, len(ms))
	for i, m := range ms {
		texts[i] = code(m.String())
	}
	text := fmt.Sprintf("No %s has %s together, although each matches some.", e.subject(), enumerate(texts))
	last := len(ms) - 1
	if values := e.list(ctx, e.near, ms[last].Name, slices.Concat(e.base, ms[:last])); len(values) > 0 {
		text += fmt.Sprintf(" With %s, %s has %s.", enumerate(texts[:last]), code(ms[last].Name), some(values, strconv.Quote))
	}
	e.report(KindApart, text, nil)
}
