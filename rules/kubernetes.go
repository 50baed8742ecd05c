package rules

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/rules/definition"
)

// This file keeps one failure in Kubernetes from paging twice. Varve has built-in alerts for hosts and services, such
// as TargetDown, and others for Kubernetes (definition/kubernetes.yml). A failing pod or node also fails its scrapes,
// so both kinds would fire. The Kubernetes alert names the cause, so the other alert does not begin (ADR 0174). An
// alert that already fires goes on.
//
// alerting.go calls yieldToKubernetes with the result of an alerting rule. The filter is Go code and not a part of the
// rules' expressions, so that it also holds for a user's changed copy of such a rule. The metrics named builtin:... in
// the queries below are recording rules of definition/kubernetes.yml.

const (
	// stateAbsent selects the clusters whose kube-state-metrics does not report.
	stateAbsent = `ALERTS{alertname="KubeStateMetricsAbsent", builtin="kubernetes"}`
	// kubernetesInUse is empty unless rules.kubernetes-alerts is on and has a cluster.
	kubernetesInUse = `builtin:kubernetes_cluster or ` + stateAbsent

	// failingPods selects the pods that are unhealthy, not ready or being deleted. While kube-state-metrics is absent,
	// it selects those that were unhealthy in the last hour. A pod without kube_pod_created is left out, because the
	// alert WorkloadFails cannot judge it.
	failingPods = `group by (cluster, namespace, pod) (
  kube_pod_created and on (cluster, namespace, pod) (
    builtin:kubernetes_pod_unhealthy or kube_pod_status_ready{condition="true"} == 0 or kube_pod_deletion_timestamp)
  or last_over_time(builtin:kubernetes_pod_unhealthy[1h]) and on (cluster) ` + stateAbsent + `)`
	// pagedPods selects the pods that were unhealthy in the last 30 minutes, and whose workload had a firing alert.
	// Their targets still look as if they flapped for some time after they have recovered.
	pagedPods = `group by (cluster, namespace, pod) (last_over_time(builtin:kubernetes_pod_unhealthy[30m])
  and on (cluster, namespace, workload) last_over_time(ALERTS{alertstate="firing", builtin="kubernetes"}[30m]))`

	// allNodes gives each node's name and address. failingNodes keeps the nodes that are not ready.
	allNodes     = `group by (cluster, node, internal_ip) (last_over_time(kube_node_info[1h]))`
	failingNodes = allNodes + ` and on (cluster, node) (builtin:kubernetes_node_not_ready
  or ALERTS{alertname="NodeNotReady", builtin="kubernetes"})`
	// failingStateJobs names the scrape job of kube-state-metrics while KubeStateMetricsAbsent reports its failure.
	failingStateJobs = `label_replace(group by (cluster) (` + stateAbsent + `), "job", "kube-state-metrics", "", "")`

	// nodesWithKilledPods selects the nodes on which a container was OOM-killed. Its 16 minutes cover the 15 for which
	// HostOutOfMemoryKill sees a kill. A finished pod keeps its reason for ever, so it counts for only 20 minutes.
	nodesWithKilledPods = allNodes + ` and on (cluster, node) (last_over_time(kube_pod_info[16m])
  and on (cluster, namespace, pod) last_over_time(builtin:kubernetes_container_ended{reason="OOMKilled"}[16m])
  unless on (cluster, namespace, pod) kube_pod_completion_time < time() - 1200)`
	// hostsWithOlderKills selects the hosts with an OOM kill 3 to 15 minutes ago. If that kill had hit a container,
	// kube-state-metrics would have reported it by now.
	hostsWithOlderKills = `group by (cluster, instance) (increase(node_vmstat_oom_kill[12m] offset 3m) > 0)`
)

// yieldToKubernetes returns result without the new alerts whose cause a Kubernetes alert reports, and deletes their
// annotations. Each sample of result is one alert of the rule, with its final labels. h gives the rule's group and the
// time of the evaluation.
func (r *rule) yieldToKubernetes(ctx context.Context, h holding, result promql.Vector, annotations map[uint64]labels.Labels) promql.Vector {
	if !slices.Contains([]string{"HostDown", "TargetDown", "ServiceDown", "HostOutOfMemoryKill"}, r.name) {
		return result
	}
	firing := map[uint64]bool{}
	r.alerting.each(func(alert *promrules.Alert, _ sending) {
		firing[alert.Labels.Hash()] = alert.State == promrules.StateFiring
	})
	isNew := func(s promql.Sample) bool { return !firing[s.Metric.Hash()] }
	k := kubernetesReader{holding: h}
	if !slices.ContainsFunc(result, isNew) || len(k.read(ctx, kubernetesInUse)) == 0 && k.err == nil {
		return result
	}
	explained := k.failedChecks
	if r.name == "HostOutOfMemoryKill" {
		explained = k.killedContainers
	}
	hasCause := explained(ctx)
	if k.err != nil { // Paging twice is better than not paging.
		r.warn([]string{fmt.Sprintf("a failing workload or node may page twice, because reading its state failed: %v", k.err)})
		return result
	}
	return slices.DeleteFunc(result, func(s promql.Sample) bool {
		yields := isNew(s) && hasCause(s)
		if yields {
			delete(annotations, s.Metric.Hash())
		}
		return yields
	})
}

// kubernetesReader runs the queries above for one evaluation, and keeps the first error.
type kubernetesReader struct {
	holding
	err error
}

// failedChecks returns a function that reports whether a Kubernetes alert explains a HostDown, TargetDown or
// ServiceDown.
func (k *kubernetesReader) failedChecks(ctx context.Context) func(promql.Sample) bool {
	pods, paged := k.readFor(ctx, "WorkloadFails", failingPods), k.readFor(ctx, "WorkloadFails", pagedPods)
	nodes, jobs := k.readFor(ctx, "NodeNotReady", failingNodes), k.read(ctx, failingStateJobs)
	clusters := k.read(ctx, kubernetesInUse)
	return func(s promql.Sample) bool {
		onlyFlaps := s.F != 0 // The value is that of the last check, such as up. So the target is up now.
		// Some charts give their pods a label cluster of their own, as Loki's does. It names no cluster of Kubernetes.
		asPod := s.Metric
		if !clusters[object{cluster: asPod.Get("cluster")}] {
			asPod = labels.NewBuilder(asPod).Del("cluster").Labels()
		}
		return pods.has(asPod) || nodes.has(s.Metric) || jobs.has(s.Metric) || onlyFlaps && paged.has(asPod)
	}
}

// killedContainers returns a function that reports whether to hold back a HostOutOfMemoryKill. The kernel also counts a
// container that exceeds its own limit as an OOM kill, and WorkloadFails reports that. So the alert is held back if the
// node has a killed container, or if the kill is too recent to tell.
func (k *kubernetesReader) killedContainers(ctx context.Context) func(promql.Sample) bool {
	nodes, killed := k.readFor(ctx, "WorkloadFails", allNodes), k.readFor(ctx, "WorkloadFails", nodesWithKilledPods)
	older := k.read(ctx, hostsWithOlderKills)
	return func(s promql.Sample) bool { return killed.has(s.Metric) || nodes.has(s.Metric) && !older.has(s.Metric) }
}

// readFor is like read, but returns nothing if the user has turned off the named Kubernetes alert. The other alert is
// then the only page, and must not be held back.
func (k *kubernetesReader) readFor(ctx context.Context, alert, query string) objects {
	knowsAllGroups := slices.Contains(k.group.settings.Files, definition.KubernetesAlerts) // varve rules test runs each group alone.
	if knowsAllGroups && len(k.group.chains().alerts[alert]) == 0 {
		return nil
	}
	return k.read(ctx, query)
}

// read runs an instant query at the time of the evaluation, and returns the pods, hosts and jobs that its result names.
func (k *kubernetesReader) read(ctx context.Context, query string) objects {
	if k.err != nil {
		return nil
	}
	var answer Answer
	answer, k.err = k.group.tenant.query(ctx, query, k.at.Add(-k.group.offset), 0)
	found := objects{}
	for _, s := range answer.Vector {
		found[object{cluster: s.Metric.Get("cluster")}] = true // So a result without names is not empty.
		for _, o := range objectsOf(s.Metric) {
			found[o] = true
		}
	}
	return found
}

// object is a pod, a host or a job in a cluster.
type object struct{ cluster, kind, name string }

type objects map[object]bool

// has reports whether some labels name one of the objects.
func (all objects) has(ls labels.Labels) bool {
	return slices.ContainsFunc(objectsOf(ls), func(o object) bool { return all[o] })
}

// objectsOf returns what some labels name. Scrape jobs name a node by the label node, or by its name or address as the instance.
func objectsOf(ls labels.Labels) (named []object) {
	add := func(kind, name string) {
		if name != "" {
			named = append(named, object{ls.Get("cluster"), kind, name})
		}
	}
	host, _, err := net.SplitHostPort(ls.Get("instance"))
	if err != nil {
		host = ls.Get("instance")
	}
	add("host", host)
	add("host", ls.Get("node"))
	add("host", ls.Get("internal_ip"))
	add("job", ls.Get("job"))
	add("pod in "+ls.Get("namespace"), ls.Get("pod"))
	return named
}
