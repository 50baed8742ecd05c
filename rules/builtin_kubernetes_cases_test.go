package rules

import (
	"fmt"
	"math"
)

// TestMadeUpClustersPageOnceOrNever runs the cases of this file.

const oftenNotReady = "shop/web has a pod that is not ready for half of the time or more"

// hangs is a pod that is not ready, and fails its scrapes, for the first minutes of each cycle. It is repaired at minute 30.
// A second pod of its Deployment always works.
func hangs(first, cycle float64) func(s kubeScrape) {
	return func(s kubeScrape) {
		works := !s.during(first, cycle) || s.minute >= 30
		s.target(s.pod("web-1-a", "ReplicaSet/web-1", -60, works), works)
		s.pod("web-1-b", "ReplicaSet/web-1", -60, true)
	}
}

var mostlyDownCases = []kubeCase{
	{"a pod hangs for four minutes of five", 38, hangs(4, 5), []string{"WorkloadFails shop/web 9.5-36.5: " + oftenNotReady}},
	{"a pod hangs for two minutes of four", 38, hangs(2, 4), []string{"WorkloadFails shop/web 14.5-37.5: " + oftenNotReady}},
	{"a pod hangs for six minutes of twelve", 38, hangs(6, 12), []string{
		"WorkloadFails shop/web 14.5-37.5: " + oftenNotReady + " | shop/web has a pod that is not ready | " + oftenNotReady,
	}},
	{"a pod hangs for a minute of three", 30, hangs(1, 3), nil},
	{"a pod crashes every six minutes", 30, func(s kubeScrape) {
		pod := s.pod("web-1-a", "ReplicaSet/web-1", -60, true)
		if s.minute >= 0 {
			s.restarted(pod, math.Floor(s.minute/6)*6, "Error")
		}
	}, []string{"WorkloadFails shop/web 14.5-: shop/web keeps restarting: its container app exits with an error"}},
	{"a start of seven minutes", 14, func(s kubeScrape) {
		s.pod("web-1-a", "ReplicaSet/web-1", -1, s.minute >= 6)
	}, nil},
	{"a StatefulSet is updated soon after its repair", 19, func(s kubeScrape) {
		if s.minute < 14 {
			s.pod("db-0", "StatefulSet/db", -60, !s.between(0, 10))
		} else {
			s.pod("db-0", "StatefulSet/db", 14, s.minute >= 15)
		}
	}, []string{"WorkloadFails shop/db 6.5-13: shop/db has a pod that is not ready"}},
	{"CronJobs replace their pods", 28, func(s kubeScrape) {
		s.node(true)
		if s.minute >= 21 {
			s.pod("other", "", -60, true)
			return
		}
		s.set(1, `kube_pod_container_status_waiting_reason{%s, container="app", reason="ImagePullBackOff"}`, s.cronJobPod("typo", 3))
		s.set(1, `kube_pod_status_unschedulable{%s}`, s.cronJobPod("large", 1))
		s.set(s.date(-1), `kube_cronjob_status_last_successful_time{namespace="shop", cronjob="large"}`)
	}, []string{
		"WorkloadFails shop/large 16-25.5: shop/large cannot be scheduled: no node fits its pod",
		"WorkloadFails shop/typo 7.5-25.5: shop/typo cannot pull its image",
	}},
	{"a Deployment's only pod is replaced before it is ready", 12, func(s kubeScrape) {
		born := math.Floor(s.minute/2) * 2
		s.pod(fmt.Sprint("web-1-", born), "ReplicaSet/web-1", born, false)
	}, []string{"WorkloadFails shop/web 7.5-: shop/web has a pod that is not ready"}},
	{"pods that start slowly and finish fast", 12, func(s kubeScrape) {
		s.cronJobPod("report", 1)
		s.set(s.date(math.Floor(s.minute)), `kube_cronjob_status_last_successful_time{namespace="shop", cronjob="report"}`)
		born := math.Floor(s.minute)
		s.pod(fmt.Sprint("steps-", born), "Workflow/steps", born, false)
		s.pod(fmt.Sprint("indexed-", born), "Job/indexed", born, false)
		done := s.pod(fmt.Sprint("indexed-", born-1), "Job/indexed", born-1, false)
		s.set(1, `kube_pod_status_phase{%s, phase="Succeeded"}`, done)
		s.set(s.date(born), `kube_pod_completion_time{%s}`, done)
	}, nil},
	{"a long rollout of pods that start slowly", 12, func(s kubeScrape) {
		born := math.Floor(s.minute/3) * 3
		s.pod(fmt.Sprint("web-2-", born), "ReplicaSet/web-2", born, false)
		s.pod("web-1-a", "ReplicaSet/web-1", -60, true)
	}, nil},
}

// sidecarDies is a pod whose sidecar ends at the start of each cycle, and is back at the next scrape.
func sidecarDies(cycle float64, reason string) func(s kubeScrape) {
	return func(s kubeScrape) {
		restarts := math.Floor(s.minute/cycle) + 1
		proxy := s.initContainer(s.pod("web-1-a", "ReplicaSet/web-1", -60, true), "proxy", "Always", true, restarts)
		s.set(64<<20, `kube_pod_init_container_resource_limits{%s, resource="memory"}`, proxy)
		s.node(true)
		s.flag(s.minute >= 0 && reason == "OOMKilled", `node_vmstat_oom_kill{job="node-exporter", instance="n"}`)
		if restarts > 0 {
			s.initRestarted(proxy, (restarts-1)*cycle, reason)
		}
	}
}

const killedForMemory = "shop/web is killed for memory, at a limit of 64 MiB"

var sidecarCases = []kubeCase{
	{"a sidecar keeps exiting", 9, sidecarDies(2, "Error"), []string{"WorkloadFails shop/web 6.5-: shop/web keeps restarting: its container proxy exits with an error"}},
	{"a sidecar is killed for memory again and again", 9, sidecarDies(3, "OOMKilled"), []string{"WorkloadFails shop/web 2-: " + killedForMemory}},
	{"a sidecar is killed for memory once", 10, sidecarDies(15, "OOMKilled"), []string{"WorkloadFails shop/web 2-8: " + killedForMemory}},
	{"an init container completes at its second try", 12, func(s kubeScrape) {
		// The pod web is then ready. The pod db is not, for another reason.
		for _, pod := range []string{s.pod("web-1-a", "ReplicaSet/web-1", -1, s.minute >= 5), s.pod("db-0", "StatefulSet/db", -1, false)} {
			if s.minute >= 5 {
				s.initRestarted(s.initContainer(pod, "migrate", "", false, 1), 5, "OOMKilled")
			}
		}
	}, []string{"WorkloadFails shop/db 6.5-: shop/db has a pod that is not ready"}},
}

var waitingCases = []kubeCase{
	{"a Job waits in a queue", 14, func(s kubeScrape) {
		pod := s.pod("train-a", "Job/train", -1, s.minute >= 12)
		if s.minute < 10 {
			s.set(1, `kube_pod_status_unschedulable{%s}`, pod)
			s.set(1, `kube_pod_status_reason{%s, reason="SchedulingGated"}`, pod)
		}
	}, nil},
	{"a Job's init container works for ten minutes", 14, func(s kubeScrape) {
		s.initContainer(s.pod("load-a", "Job/load", -1, s.minute >= 11), "fetch", "", s.minute < 10, 0)
	}, nil},
	{"init containers that excuse nothing", 8, func(s kubeScrape) {
		s.initContainer(s.pod("web-1-a", "ReplicaSet/web-1", -1, false), "fetch", "", true, 0)
		s.initContainer(s.pod("retries-a", "Job/retries", -1, false), "fetch", "", true, 1)
		meshed := s.pod("meshed-a", "Job/meshed", -1, false)
		s.initContainer(meshed, "proxy", "Always", true, 0)
		s.set(1, `kube_pod_container_status_waiting_reason{%s, container="app", reason="ImagePullBackOff"}`, meshed)
	}, []string{
		"WorkloadFails shop/meshed 6.5-: shop/meshed cannot pull its image",
		"WorkloadFails shop/retries 6.5-: shop/retries has a pod that is not ready",
		"WorkloadFails shop/web 6.5-: shop/web has a pod that is not ready",
	}},
}

// nodeStops is a node that stops at minute 0. It has a mark, such as a cordon, and what a drain leaves behind.
// Unless owner is empty, it also has a running pod of that owner.
func nodeStops(mark, owner string) func(s kubeScrape) {
	return func(s kubeScrape) {
		s.node(s.minute < 0)
		s.set(1, "%s", mark)
		s.pod("agent-a", "DaemonSet/agent", -60, s.minute < 0)
		s.pod("proxy-n", "Node/n", -60, s.minute < 0)
		s.set(1, `kube_pod_status_phase{%s, phase="Succeeded"}`, s.pod("done-a", "Job/done", -60, false))
		if owner != "" {
			s.pod("db-1", owner, -60, s.minute < 0)
		}
	}
}

const (
	cordon          = `kube_node_spec_unschedulable{node="n"}`
	karpenterTaint  = `kube_node_spec_taint{node="n", key="karpenter.sh/disrupted", effect="NoSchedule"}`
	autoscalerTaint = `kube_node_spec_taint{node="n", key="ToBeDeletedByClusterAutoscaler", value="1800000000", effect="NoSchedule"}`
	nodeIsSilent    = "The node n is not ready: its kubelet has stopped reporting"
)

var drainCases = []kubeCase{
	{"a cordoned node dies with an operator's pod", 6, nodeStops(cordon, "Cluster/db"), []string{"NodeNotReady n 5-: " + nodeIsSilent}},
	{"a tainted node dies with its pod", 6, nodeStops(karpenterTaint, "ReplicaSet/db-1"), []string{"NodeNotReady n 5-: " + nodeIsSilent}},
	{"Karpenter never ends a node", 31, nodeStops(karpenterTaint, ""), []string{"NodeNotReady n 30-: " + nodeIsSilent}},
	{"the Cluster Autoscaler removes a node", 7, nodeStops(autoscalerTaint, ""), nil},
}

// monitored returns the labels that a ServiceMonitor gives to the target in a pod.
func monitored(pod string) string {
	return pod + `, job="web", instance="10.1.0.7:9121", service="web", endpoint="metrics", container="exporter"`
}

var monitorCases = []kubeCase{
	{"a chart sets the label cluster", 9, func(s kubeScrape) {
		s.target(s.pod("web-1-a", "ReplicaSet/web-1", -60, s.minute < 0)+`, cluster="loki"`, s.minute < 0)
	}, []string{"WorkloadFails shop/web 6.5-: shop/web has a pod that is not ready"}},
	{"a monitor's target in a failing pod", 8, func(s kubeScrape) {
		s.set(0, `up{%s}`, monitored(s.pod("web-1-a", "ReplicaSet/web-1", -1, false)))
	}, []string{"WorkloadFails shop/web 6.5-: shop/web has a pod that is not ready"}},
	{"a monitor's exporter in a healthy pod", 3, func(s kubeScrape) {
		s.set(0, `redis_up{%s}`, monitored(s.pod("web-1-a", "ReplicaSet/web-1", -60, true)))
	}, []string{
		"ServiceDown shop/web-1-a 1-: redis does not respond to its exporter in the pod shop/web-1-a at 10.1.0.7:9121",
	}},
	{"a monitor's target without a pod", 3, func(s kubeScrape) {
		s.set(0, `up{job="db", instance="10.2.0.1:9187", namespace="shop", service="db", endpoint="metrics"}`)
	}, []string{"TargetDown shop/10.2.0.1:9187 2-: The job db gets no metrics for 10.2.0.1:9187"}},
	{"monitors are deleted, one of them while its target is down", 16, func(s kubeScrape) {
		pod := s.pod("web-1-a", "ReplicaSet/web-1", -60, true)
		if s.minute < 5 {
			s.set(0, `up{%s}`, monitored(pod))
			s.set(1, `up{%s, job="node-exporter", instance="10.0.0.1:9100", service="node-exporter", endpoint="metrics"}`, pod)
		}
	}, []string{
		"TargetDown shop/web-1-a 2-5: The job web gets no metrics for the pod shop/web-1-a at 10.1.0.7:9121",
	}},
}
