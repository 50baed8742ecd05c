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

// A failing workload or node also fails its scrapes. Its alert in definition/kubernetes.yml names the cause, so the
// built-in alerts for hosts and services do not begin for it (ADR 0174). Those that already fire go on.
// This is no part of their expressions, so that it also holds for a user's changed copies.

const (
	stateAbsent = `ALERTS{alertname="KubeStateMetricsAbsent", builtin="kubernetes"}`
	// kubernetesInUse is empty unless rules.kubernetes-alerts is on and has a cluster.
	kubernetesInUse = `builtin:kubernetes_cluster or ` + stateAbsent

	// failingPods also has the pods that start or stop, and those that were unhealthy when kube-state-metrics last reported.
	// Without kube_pod_created, WorkloadFails cannot judge a pod.
	failingPods = `group by (cluster, namespace, pod) (
  kube_pod_created and on (cluster, namespace, pod) (
    builtin:kubernetes_pod_unhealthy or kube_pod_status_ready{condition="true"} == 0 or kube_pod_deletion_timestamp)
  or last_over_time(builtin:kubernetes_pod_unhealthy[1h]) and on (cluster) ` + stateAbsent + `)`
	// pagedPods still look as if they flapped, for some time after their workload has recovered.
	pagedPods = `group by (cluster, namespace, pod) (last_over_time(builtin:kubernetes_pod_unhealthy[30m])
  and on (cluster, namespace, workload) last_over_time(ALERTS{alertstate="firing", builtin="kubernetes"}[30m]))`

	allNodes     = `group by (cluster, node, internal_ip) (last_over_time(kube_node_info[1h]))`
	failingNodes = allNodes + ` and on (cluster, node) (builtin:kubernetes_node_not_ready
  or ALERTS{alertname="NodeNotReady", builtin="kubernetes"})`
	failingStateJobs = `label_replace(group by (cluster) (` + stateAbsent + `), "job", "kube-state-metrics", "", "")`

	// nodesWithKilledPods covers the 15 minutes for which HostOutOfMemoryKill sees a kill. A finished pod keeps its reason for ever.
	nodesWithKilledPods = allNodes + ` and on (cluster, node) (last_over_time(kube_pod_info[16m])
  and on (cluster, namespace, pod) last_over_time(builtin:kubernetes_container_ended{reason="OOMKilled"}[16m])
  unless on (cluster, namespace, pod) kube_pod_completion_time < time() - 1200)`
	// hostsWithOlderKills have given kube-state-metrics three minutes to report a killed container.
	hostsWithOlderKills = `group by (cluster, instance) (increase(node_vmstat_oom_kill[12m] offset 3m) > 0)`
)

// yieldToKubernetes leaves out the new alerts whose cause a Kubernetes alert reports. The result has the labels of its alerts.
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
	if k.err != nil { // A page too many is better than none.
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

// failedChecks returns a test for the alerts about scrapes and services.
func (k *kubernetesReader) failedChecks(ctx context.Context) func(promql.Sample) bool {
	pods, paged := k.readFor(ctx, "WorkloadFails", failingPods), k.readFor(ctx, "WorkloadFails", pagedPods)
	nodes, jobs := k.readFor(ctx, "NodeNotReady", failingNodes), k.read(ctx, failingStateJobs)
	return func(s promql.Sample) bool {
		onlyFlaps := s.F != 0 // The value is that of the last check.
		return pods.has(s.Metric) || nodes.has(s.Metric) || jobs.has(s.Metric) || onlyFlaps && paged.has(s.Metric)
	}
}

// killedContainers returns a test for HostOutOfMemoryKill. The kernel also counts each container that exceeds its limit.
func (k *kubernetesReader) killedContainers(ctx context.Context) func(promql.Sample) bool {
	nodes, killed := k.readFor(ctx, "WorkloadFails", allNodes), k.readFor(ctx, "WorkloadFails", nodesWithKilledPods)
	older := k.read(ctx, hostsWithOlderKills)
	return func(s promql.Sample) bool { return killed.has(s.Metric) || nodes.has(s.Metric) && !older.has(s.Metric) }
}

// readFor returns nothing if the user has turned the alert off that would report the result.
func (k *kubernetesReader) readFor(ctx context.Context, alert, query string) objects {
	knowsAllGroups := slices.Contains(k.group.settings.Files, definition.KubernetesAlerts) // varve rules test runs each group alone.
	if knowsAllGroups && len(k.group.chains().alerts[alert]) == 0 {
		return nil
	}
	return k.read(ctx, query)
}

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
