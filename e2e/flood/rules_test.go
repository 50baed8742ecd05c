//go:build e2e && linux

package flood

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/rules/status"
)

// largeRules returns 28 recordings of 2,000 results, and alerting rules of 10,000 results. They wait for the metric begin.
func largeRules(alerting int) string {
	var text strings.Builder
	text.WriteString("groups:\n- name: recordings\n  interval: 20s\n  rules:\n")
	for i := range 28 {
		fmt.Fprintf(&text, "  - {record: 'copy:%d', expr: container_memory_rss * 2 and on () begin}\n", i)
	}
	text.WriteString("- name: alerts\n  interval: 20s\n  rules:\n")
	const expr = `(container_fs_writes_bytes_total or label_replace(container_memory_rss, "device", "a", "", "") or ` +
		`label_replace(container_memory_rss, "device", "b", "", "")) and on () begin`
	for i := range alerting {
		fmt.Fprintf(&text, "  - {alert: Storm%d, expr: '%s', annotations: {description: '{{ $labels.pod }} %s'}}\n", i, expr, strings.Repeat("x", 270))
	}
	return text.String() + "  - {alert: Small, expr: begin}\n"
}

// awaitRound returns the rules once each group has run a whole round from now on.
func (n *node) awaitRound() (rules []status.Rule) {
	began := time.Now()
	n.await(func() bool {
		time.Sleep(time.Second)
		var reply struct{ Data status.Report }
		_, text := n.Do(http.MethodGet, "/api/v1/rules?exclude_alerts=true", "")
		done := json.Unmarshal([]byte(text), &reply) == nil && len(reply.Data.Groups) > 0
		rules = nil
		for _, g := range reply.Data.Groups {
			done = done && g.LastEvaluation.After(began)
			rules = append(rules, g.Rules...)
		}
		return done
	})
	return rules
}

// Large rules run or fail by name, and the node lives. A small alert beside them pages.
func TestLargeRules(t *testing.T) {
	long(t)
	for name, alerting := range map[string]int{"fitting": 5, "excessive": 10} {
		t.Run(name, func(t *testing.T) {
			var paged atomic.Bool
			pager := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { paged.Store(true) }))
			defer pager.Close()
			routing := fmt.Sprintf(`{route: {receiver: none, routes: [{matchers: [alertname=Small], receiver: pager, group_wait: 1s}]},
 receivers: [{name: none}, {name: pager, webhook_configs: [{url: %q}]}]}`, pager.URL)
			config := fmt.Sprintf("rule_files: [%q]", processtest.File(t, largeRules(alerting)))
			n := newNode(t, "--config.file="+processtest.File(t, config), "--alertmanager.config.file="+processtest.File(t, routing),
				"--query.lookback-delta=1h", "--rules.own-alerts=false")
			n.start()
			n.sendKubernetes(250_000, "-1m")
			n.enter("rules")
			n.Insist(http.MethodPost, "/api/v1/import/prometheus", "begin 1", "")
			n.checkRules(name == "fitting")
			n.await(paged.Load)
			n.download("/api/v1/alerts", 45<<20)
			n.download("/api/v1/rules", 45<<20)
			n.crash()
			n.start()
			n.checkRules(name == "fitting")
		})
	}
}

func (n *node) checkRules(allFit bool) {
	n.enter("round")
	failed, results := 0, 0
	for _, r := range n.awaitRound() {
		if r.LastError == "" {
			results += r.Series
			continue
		}
		failed++
		if allFit || r.Name == "Small" || !strings.Contains(r.LastError, "storage.memory-limit") {
			n.t.Errorf("%s: %s", r.Name, r.LastError)
		}
	}
	_, memory := n.Do(http.MethodGet, "/api/v1/status/memory", "")
	n.t.Logf("%d rules fail, and the others have %d results; %s", failed, results, memory)
	if results < 100_000 || !allFit && failed == 0 {
		n.t.Error("too few rules work, or none fails")
	}
}
