package rules

import (
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/rules/definition"
)

// hostShare has a result only in MetricsQL, where a series without labels matches all others.
const hostShare = `label_replace(vector(1), "host", "a", "", "") / sum(vector(4))`

func (n *node) restartIn(d definition.Dialects) {
	n.parser.Dialects = d
	n.restart(0)
}

func TestAlertsOutlastAChangeOfDialect(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.define("{alert: A, expr: 'rate(none[1m]) or vector(1)', for: 3m}")
		n.expect(2, "pending", "")
		n.restartIn(definition.Dialects{Rules: "metricsql"})
		fired := n.expect(3, "firing", "firing")[0]
		if !strings.HasSuffix(fired.GeneratorURL, "?g0.expr=rate%28none%5B1m%5D%29+or+vector%281%29&g0.tab=1&g0.dialect=metricsql") {
			t.Errorf("the link is %s", fired.GeneratorURL)
		}
		n.restartIn(definition.Dialects{})
		again := n.expect(2, "firing", "firing")[0]
		if !again.StartsAt.Equal(fired.StartsAt) || strings.Contains(again.GeneratorURL, "dialect") {
			t.Errorf("first %+v, then %+v", *fired.Alert, *again.Alert)
		}
	})
}

func TestRulesAndTemplatesInMetricsQL(t *testing.T) {
	simulate(t, func(t *testing.T, n *node) {
		n.restartIn(definition.Dialects{Queries: "metricsql"})
		n.define("{alert: A, expr: '" + hostShare + "', annotations: {v: '{{ query `" + hostShare + "` | first | value }}'}}," +
			"{record: idle, expr: vector(0) / 0}")
		warned := func(rule int) bool {
			return slices.Contains(n.groups()[0].Rules[rule].Warnings, definition.DiffersAsQuery)
		}
		n.expect(1, "", "")
		n.wantSeries("idle", 1)
		if !warned(0) || warned(1) {
			t.Errorf("with the dialect only for queries: %+v", n.groups())
		}
		n.restartIn(definition.Dialects{Rules: "metricsql", Queries: "metricsql"})
		if fired := n.expect(6, "firing", "firing")[0]; fired.Annotations.Get("v") != "0.25" || warned(0) {
			t.Errorf("with the dialect for rules: %+v, %+v", *fired.Alert, n.groups())
		}
		n.wantSeries("idle", 0)
	})
}
