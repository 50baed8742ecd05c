package reads

import (
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/series"
)

// textBytesMax bounds a stored selector. A longer one loses matchers, so it covers more metrics.
const textBytesMax = 8 << 10

var (
	targetInfo = labels.MustNewMatcher(labels.MatchEqual, series.MetricName, "target_info")
	anyInfo    = labels.MustNewMatcher(labels.MatchRegexp, series.MetricName, ".+_info")
)

// eachSelector visits what an expression reads.
func eachSelector(node parser.Node, visit func([]*labels.Matcher)) {
	switch n := node.(type) {
	case *parser.VectorSelector:
		visit(n.LabelMatchers)
		return
	case *parser.Call:
		if n.Func.Name == "info" {
			eachSelector(n.Args[0], visit)
			visit(infoMetrics(n.Args[1:]))
			return
		}
	}
	for child := range parser.ChildrenIter(node) {
		eachSelector(child, visit)
	}
}

// infoMetrics returns the metrics that info joins, given its optional argument.
func infoMetrics(optional []parser.Expr) (names []*labels.Matcher) {
	for _, arg := range optional {
		names = slices.DeleteFunc(slices.Concat(parser.ExtractSelectors(arg)...), onOtherLabel)
	}
	if len(names) == 0 {
		return append(names, targetInfo)
	}
	if !slices.ContainsFunc(names, func(m *labels.Matcher) bool { return m.Type == labels.MatchEqual || m.Type == labels.MatchRegexp }) {
		return append(names, anyInfo)
	}
	return names
}

func onOtherLabel(m *labels.Matcher) bool { return m.Name != series.MetricName }

// namesMetrics reports whether a matcher picks metrics by name, unlike one that any name satisfies.
func namesMetrics(m *labels.Matcher) bool { return !onOtherLabel(m) && !m.Matches("\x00") }

// keyOf returns a selector's key without a tenant. A selector that names metrics reads them whatever
// its other matchers find: the series with code="500" may be yet to come.
func keyOf(ms []*labels.Matcher, by Reader) key {
	for _, m := range ms {
		if m.Type == labels.MatchEqual && !onOtherLabel(m) && len(m.Value) <= textBytesMax {
			return key{Kind: kindName, Reader: by, Text: m.Value}
		}
	}
	named := slices.ContainsFunc(ms, namesMetrics)
	var texts []string
	size := 0
	for _, m := range ms {
		if named && onOtherLabel(m) || strings.HasSuffix(m.Name, "__tenant_id__") { // A read across tenants adds that label.
			continue
		}
		if text := m.String(); size+len(text) <= textBytesMax {
			texts = append(texts, text)
			size += len(text) + 1
		}
	}
	slices.Sort(texts)
	return key{Kind: kindSelector, Reader: by, Text: "{" + strings.Join(texts, ",") + "}"}
}
