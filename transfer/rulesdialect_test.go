package transfer

import (
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/server/local/backend"
)

func newNodeInDialects(t *testing.T, d definition.Dialects, text string) *ruledNode {
	n := newRuledNode(t, 1, "groups: []")
	n.files = rulesFile(t, text)
	n.settings.Parser.Dialects = d
	file := n.settings.Parser.File("rules", []byte(text))
	noError(t, definition.Errors([]definition.File{file}))
	for _, g := range file.Groups {
		n.groups = append(n.groups, rules.NewGroup(g, backend.NewRules(n.db, time.Minute), n.settings))
	}
	return n
}

func TestBackfillAndReplayUseTheDialectsOfTheServer(t *testing.T) {
	const recordings = `groups: [{name: g, interval: 2m, rules: [
  {record: short, expr: 'delta(load[15s])'}, {record: share, expr: 'load / sum(load)'}, {record: bare, expr: 'increase(load)'},
  {record: idle, expr: '(load % 2) / (load % 2)'}, {record: old, expr: 'round(delta_prometheus(load[1m]))'}]}]`
	const alerts = `groups: [{name: g, interval: 2m, rules: [{alert: A, expr: '(delta(load[15s]) % 2) / (load % 2)'}]}]`
	for _, d := range []definition.Dialects{{Rules: "metricsql"}, {Queries: "metricsql"}} {
		text := recordings
		if d.Rules == "" { // Both would store NaN, but with other bits.
			text = strings.Replace(text, "% 2) /", "% 2) *", 1)
		}
		live, filled := newNodeInDialects(t, d, text), newNodeInDialects(t, d, text)
		live.run(t, 0, 60, 0)
		filled.backfill(t, 0)
		filled.contents(t).want(t, "rules.dialect="+d.Rules, live.contents(t))

		n := newNodeInDialects(t, d, alerts)
		n.run(t, 0, 60, 0)
		replayed, err := ReplayRules(t.Context(), n.files, nil, n.reader(t, query.Options{}), ruledHour)
		noError(t, err)
		var report strings.Builder
		noError(t, replayed.WriteText(&report))
		if !strings.Contains(report.String(), "in all; ALERTS agrees") {
			t.Errorf("%+v: %s", d, &report)
		}
	}
}
