package operator

import (
	"slices"
	"testing"
)

// The cluster is that of e2e/operator/cluster.go.
func TestExplainNamesTheFirstStepThatFindsNothing(t *testing.T) {
	const web = "matchLabels: {app: web}"
	o := loadOracle(t)
	for _, c := range []struct {
		kind                   Kind
		selector, fields, want string
	}{
		{ServiceMonitor, web, "port: metrics", ""},
		{ServiceMonitor, "matchLabels: {app: wbe}", "port: wrong", "no Service in `shop` has the label `app=wbe`"},
		{ServiceMonitor, "matchLabels: {app: web, tier: back}", "", "no Service in `shop` matches `app=web,tier=back`"},
		{ServiceMonitor, "matchLabels: {app: idle, tier: back}", "", "no Service in `shop` matches `app=idle,tier=back`"},
		{ServiceMonitor, "matchLabels: {app: w.b}", "", "no Service in `shop` has the label `app=w.b`"},
		{ServiceMonitor, "matchLabels: {app: idle}", "port: metrics", "the Service `idle` has no pods"},
		{ServiceMonitor, web, "port: prom", "the Service `web` has no port `prom`; it has `http`, `metrics`"},
		{ServiceMonitor, "", "port: prom", "the Service `batch` has no port `prom`; it has no port with a name"},
		{ServiceMonitor, "matchLabels: {app: db}", "targetPort: 9187", "the pods of the Service `db` declare no port `9187`; they have `5432`"},
		{ServiceMonitor, web, "relabelings: [{action: keep}, {action: drop}]", "`relabelings` rule 2 drops all 6 targets"},
		{ServiceMonitor, "matchLabels: {app: db}", "port: sql, relabelings: [{action: drop}]", "`relabelings` rule 1 drops the only target"},
		{ServiceMonitor, web, "relabelings: [{targetLabel: __address__, replacement: ''}]", "no address"},
		{ServiceMonitor, web, "relabelings: [{targetLabel: __unix_socket__, replacement: /a}]",
			"`relabelings` name a Unix socket, which a monitor may not scrape"},
		{ServiceMonitor, web, "relabelings: [{targetLabel: __address__, replacement: 'web:80'}]",
			"`web:80` is not the IP address of a pod in `shop`: only a monitor in a trusted namespace may scrape it"},
		{PodMonitor, "matchLabels: {app: wbe}", "", "no running pod in `shop` has the label `app=wbe`"},
		{PodMonitor, "matchExpressions: [{key: tier, operator: Exists}, {key: tier, operator: NotIn, values: [front, back]}]", "",
			"no running pod in `shop` matches `tier,tier notin (front,back)`"},
		{PodMonitor, "matchExpressions: [{key: app, operator: DoesNotExist}]", "", "no running pod in `shop` matches `!app`"},
		{PodMonitor, "matchLabels: {app: db}", "port: metrics", "the pod `db-0` has no port `metrics`; it has `sql`"},
		{PodMonitor, "matchLabels: {app: db}", "portNumber: 9187", "the pod `db-0` has no port `9187`; it has `5432`"},
	} {
		list := "endpoints"
		if c.kind == PodMonitor {
			list = "podMetricsEndpoints"
		}
		job := accept(t, c.kind, "{selector: {"+c.selector+"}, "+list+": [{"+c.fields+"}]}", confined).Jobs[0]
		groups := o.groupsOf(job)
		forwards := job.Explain(groups)
		slices.Reverse(groups)
		if backwards := job.Explain(groups); forwards != c.want || backwards != c.want {
			t.Errorf("got %q and %q, want %q", forwards, backwards, c.want)
		}
	}
}

func TestExplainFinishedPods(t *testing.T) {
	groups := podGroups("198.51.100.1")
	groups[1].Labels[meta+"pod_phase"] = "Succeeded"
	if got := accept(t, PodMonitor, "podMetricsEndpoints: [{}]", confined).Jobs[0].Explain(groups); got != "all selected pods have finished" {
		t.Errorf("got %q", got)
	}
}

func TestExplainWithNothingDiscovered(t *testing.T) {
	for fields, want := range map[string]string{
		"":                               "there is no Service in `shop`",
		"namespaceSelector: {any: true}": "there is no Service in any namespace",
		"namespaceSelector: {matchNames: [a, b]}, selector: {matchLabels: {app: web}}": "no Service in `a`, `b` has the label `app=web`",
	} {
		if got := accept(t, ServiceMonitor, "{endpoints: [{port: a}], "+fields+"}", trusted).Jobs[0].Explain(nil); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
