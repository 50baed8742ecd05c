package rules

import (
	"os"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/rules/definition"
)

// The filter for the old samples of a member matches on all labels but those that it ignores. So it has to
// ignore each label of its metric. It must also keep the form for which no gap delays an alert.
func TestOwnAlertsDropTheOldSamplesOfMembers(t *testing.T) {
	own, err := os.ReadFile("../docs/alerts.yml")
	must(t, err)
	reference, err := os.ReadFile("../docs/reference/METRICS.md")
	must(t, err)
	filters := 0
	for _, group := range (definition.Parser{}).File("alerts.yml", own).Groups {
		for _, rule := range group.Rules {
			expr, err := parser.NewParser(parser.Options{}).ParseExpr(rule.Expr)
			must(t, err)
			parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
				unless, ok := node.(*parser.BinaryExpr)
				if !ok || unless.Op != parser.LUNLESS || !strings.Contains(unless.RHS.String(), "varve_cluster_ready") {
					return nil
				}
				filters++
				_, row, _ := strings.Cut(string(reference), "| `"+unless.LHS.(*parser.VectorSelector).Name+"` |")
				cell, _, _ := strings.Cut(row, "|")
				ignored := strings.TrimSuffix("instance, "+strings.Trim(strings.ReplaceAll(cell, "`", ""), " "), ", ")
				if !strings.Contains(unless.RHS.String(), "ignoring ("+ignored+")") {
					t.Errorf("%s has to ignore %s", rule.Alert, ignored)
				}
				if effectOn(expr, func([]*labels.Matcher) effect { return 0 })&appears != 0 {
					t.Errorf("a gap would delay %s", rule.Alert)
				}
				return nil
			})
		}
	}
	if filters == 0 {
		t.Error("no rule has the filter")
	}
}
