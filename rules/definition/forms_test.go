package definition

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// mayBeMissing has the negative matchers that are meant to match a series without their label.
var mayBeMissing = []string{
	`ephemeral!="true"`,
	// A file system without a type is still full.
	`fstype!~"tmpfs|ramfs|fuse\\..+"`,
	`type!~"tmpfs|ramfs|fuse\\..+"`,
	// A pod without an owner is no leftover of a drain.
	`created_by_kind!~"DaemonSet|Node"`,
	// Varve's own counter always has a reason.
	`reason!="canceled"`,
}

func requiresLabel(s *parser.VectorSelector, name string) bool {
	return slices.ContainsFunc(s.LabelMatchers, func(m *labels.Matcher) bool { return m.Name == name && !m.Matches("") })
}

// Other programs send metrics of the same names with other labels. A negative matcher also matches those series,
// and a sum without some labels leaves each of them alone, so that a ratio divides a series by itself.
func TestBuiltinRulesRequireTheLabelsThatTheyRelyOn(t *testing.T) {
	own, err := os.ReadFile("../../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	texts := builtinTexts()
	texts[OwnAlerts] = string(own)
	for path, text := range texts {
		file := Parser{}.File(path, []byte(text))
		if len(file.Errors) > 0 {
			t.Fatal(file.Errors)
		}
		for _, g := range file.Groups {
			for i, rule := range g.Rules {
				expr, err := parser.NewParser(parser.Options{}).ParseExpr(rule.Expr)
				if err != nil {
					t.Fatal(err)
				}
				parser.Inspect(expr, func(node parser.Node, parents []parser.Node) error {
					if selector, ok := node.(*parser.VectorSelector); ok {
						checkSelector(t, g.RuleName(i), selector, parents)
					}
					return nil
				})
			}
		}
	}
}

func checkSelector(t *testing.T, rule string, s *parser.VectorSelector, parents []parser.Node) {
	for _, m := range s.LabelMatchers {
		negative := m.Type == labels.MatchNotEqual || m.Type == labels.MatchNotRegexp
		if negative && !requiresLabel(s, m.Name) && !slices.Contains(mayBeMissing, m.String()) {
			t.Errorf(`%s: %s also matches series without that label: add %s!="", or list it in mayBeMissing`, rule, m, m.Name)
		}
	}
	for _, parent := range parents {
		a, ok := parent.(*parser.AggregateExpr)
		if !ok || !a.Without || len(a.Grouping) == 0 {
			continue
		}
		adds := a.Op == parser.SUM || a.Op == parser.AVG || a.Op == parser.COUNT
		anyLabelsSuit := strings.HasPrefix(rule, "builtin:collector_network_") // The alert divides one metric by another.
		if adds && !anyLabelsSuit && !slices.ContainsFunc(a.Grouping, func(name string) bool { return requiresLabel(s, name) }) {
			t.Errorf("%s: %s without %v reads %s, which requires none of these labels", rule, a.Op, a.Grouping, s)
		}
	}
}
