package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// weekViews are the ranges of a dashboard, with the steps of a panel. A window holds at
// least two samples of the range's oldest part.
var weekViews = []struct {
	name               string
	span, step, window time.Duration
}{{"1h", hour, tick, 2 * minute}, {"24h", day, 2 * minute, 10 * minute}, {"7d", week, 20 * minute, 20 * minute}}

// weekPanels has one query for each form in the dashboards of
// github.com/kubernetes-monitoring/kubernetes-mixin (Apache 2.0), written for the model's
// metrics. A title begins with the name of the dashboard in its folder dashboards/. In a
// selector, @ stands for the dashboard's variables.
func weekPanels() []question {
	const (
		cadvisor  = `job="kubelet",metrics_path="/metrics/cadvisor",@`
		unique    = `max by (cluster, namespace, pod, container) `
		cpu       = unique + `(` + recordedCPU + `{@})`
		memory    = `container_memory_working_set_bytes{` + cadvisor + `,container!="",image!=""}`
		requests  = `kube_pod_container_resource_requests_cpu_cores{job="kube-state-metrics",@}`
		received  = `rate(container_network_receive_bytes_total{` + cadvisor + `,namespace=~".+"}[1m])`
		disks     = `{` + cadvisor + `,container!="",device=~"(/dev/)?(nvme.+|sd.+|vd.+)"}[1m])`
		accesses  = `rate(container_fs_reads_total` + disks + ` + rate(container_fs_writes_total` + disks
		owned     = ` * on (namespace, pod) group_left (workload, workload_type) ` + recordedWorkload
		anyOwner  = owned + `{@,workload_type=~".+"}`
		oneOwner  = owned + `{@,workload="service-000",workload_type=~".+"}`
		scheduled = ` * on (cluster, namespace, pod) group_left () topk by (cluster, namespace, pod) (1, max by (cluster, namespace, pod) (kube_pod_info{@}))`
		namespace = `,namespace="team-00"`
		node      = `,node=~"node-0000"`
		pod       = namespace + `,pod="` + weekPod + `"`
	)
	var all []question
	panel := func(k kind, title, scope, query string) {
		all = append(all, question{title: title, kind: k, query: strings.ReplaceAll(query, "@", `cluster="main"`+scope)})
	}
	for _, level := range [][3]string{{"cluster", "", "namespace"}, {"namespace", namespace, "pod"}, {"node", node, "pod"}, {"pod", pod, "container"}} {
		name, scope, sum := level[0], level[1], "sum by ("+level[2]+") ("
		panel(rangeQuery, name+": CPU", scope, sum+cpu+`)`)
		panel(rangeQuery, name+": memory", scope, sum+unique+`(`+memory+`))`)
		panel(instantQuery, name+": CPU of requests", scope, sum+cpu+`) / `+sum+requests+`)`)
		if name != "node" {
			panel(rangeQuery, name+": bandwidth", scope, sum+`8 * `+received+`)`)
			panel(rangeQuery, name+": IOPS", scope, `ceil(`+sum+accesses+`))`)
			panel(instantQuery, name+": current IOPS", scope, sum+accesses+`)`)
		}
	}
	panel(rangeQuery, "cluster: mean bandwidth", "", `avg by (namespace) (8 * `+received+`)`)
	panel(instantQuery, "cluster: pods", "", `sum by (namespace) (kube_pod_owner{@})`)
	panel(instantQuery, "cluster: workloads", "", `count by (namespace) (avg by (namespace, workload) (`+recordedWorkload+`{@}))`)
	panel(rangeQuery, "cluster-total: bandwidth", "", `sum by (namespace) ((8 * `+received+`)`+scheduled+`)`)
	panel(rangeQuery, "workload-namespace: CPU", namespace, `sum by (workload, workload_type) (`+recordedCPU+`{@}`+anyOwner+`)`)
	panel(rangeQuery, "workload-namespace: memory", namespace, `sum by (workload, workload_type) (`+memory+anyOwner+`)`)
	panel(rangeQuery, "workload-namespace: bandwidth", namespace, `sum by (workload) (`+received+anyOwner+`)`)
	panel(rangeQuery, "workload: CPU", namespace, `sum by (pod) (`+recordedCPU+`{@}`+oneOwner+`)`)
	panel(rangeQuery, "workload: bandwidth", namespace, `sum by (pod) (`+received+oneOwner+`)`)
	panel(rangeQuery, "pod: throttling", pod, `sum by (container) (increase(container_cpu_cfs_throttled_periods_total{@}[1m])) / `+
		`sum by (container) (increase(container_cpu_cfs_periods_total{@}[1m]))`)
	panel(rangeQuery, "kubelet: pod workers", `,job="kubelet",instance=~".+"`,
		`histogram_quantile(0.99, sum by (instance, le) (rate(kubelet_pod_worker_duration_seconds_bucket{@}[1m])))`)
	for _, v := range [][3]string{{"namespace", "", "kube_pod_info"}, {"pod", namespace, "kube_pod_info"}, {"workload", namespace, recordedWorkload}} {
		panel(labelValues, "variables: "+v[0], v[1], v[2]+"{@}")
		all[len(all)-1].label = v[0]
	}
	return all
}

// formDetail is what rules of one form differ in: strings, numbers, and the ends of names.
var formDetail = regexp.MustCompile(`"[^"]*"|[0-9.]+|(\b[a-z]+_[a-z]+)_\w+`)

// weekRules returns the rules of a file whose metrics the model has. Each is an instant query,
// and the first of each form is also a range query.
func weekRules(text []byte) (all []question, err error) {
	var file struct {
		Groups []struct {
			Rules []struct{ Record, Alert, Expr string }
		}
	}
	if err := yaml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	modelled, forms := map[string]bool{}, map[string]bool{}
	for _, page := range weekPages() {
		for _, m := range page {
			modelled[labelOf(m, "__name__")] = true
		}
	}
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			query, metrics, err := widen(rule.Expr, 0)
			if err != nil {
				return nil, err
			}
			if slices.ContainsFunc(metrics, func(metric string) bool { return !modelled[metric] }) {
				continue
			}
			title := rulePrefix + cmp.Or(rule.Record, rule.Alert)
			all = append(all, question{title: title, kind: instantQuery, query: query})
			if form := formDetail.ReplaceAllString(query, "$1"); !forms[form] {
				forms[form] = true
				all = append(all, question{title: title, kind: rangeQuery, query: query})
			}
		}
	}
	return all, nil
}

const rulePrefix = "rule "

// inViews returns the questions over each of weekViews, and the metrics that they read. Over
// a day or more, a rule is summed by namespace: some have a series for every pod.
func inViews(questions []question) (all []question, read map[string]bool, err error) {
	read = map[string]bool{}
	for _, view := range weekViews {
		for _, q := range questions {
			query, metrics, err := widen(q.query, view.window)
			if err != nil {
				return nil, nil, err
			}
			for _, metric := range metrics {
				read[metric] = true
			}
			if view.span >= day && strings.HasPrefix(q.title, rulePrefix) {
				query = "sum by (namespace) (" + query + ")"
			}
			if q.kind != instantQuery {
				all = append(all, question{title: q.title + ", " + view.name, kind: q.kind, query: query, label: q.label, span: view.span, step: view.step})
			} else if view == weekViews[0] {
				all = append(all, question{title: q.title + ", instant", kind: q.kind, query: q.query})
			}
		}
	}
	return all, read, nil
}

// widen returns the query with windows of at least the given length, and the metrics that it reads.
func widen(query string, window time.Duration) (widened string, metrics []string, err error) {
	expr, err := parser.NewParser(parser.Options{}).ParseExpr(query)
	if err != nil {
		return "", nil, fmt.Errorf("parse %q: %w", query, err)
	}
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch node := node.(type) {
		case *parser.MatrixSelector:
			node.Range = max(node.Range, window)
		case *parser.VectorSelector:
			metrics = append(metrics, node.Name)
		}
		return nil
	})
	return expr.String(), metrics, nil
}
