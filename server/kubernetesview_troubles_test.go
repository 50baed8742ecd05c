package server

import (
	"bytes"
	"math"
	"testing"

	"github.com/varve-db/varve/internal/kubetest"
)

// madeUpPods collects 30 minutes of pods in the namespace shop, for both clusters of a kubernetesView.
type madeUpPods struct {
	t     *testing.T
	lines bytes.Buffer
}

func always(value float64) func(minute float64) float64 {
	return func(float64) float64 { return value }
}

// add writes a series of a pod, whose further labels are pairs. The series has no sample where value returns NaN.
func (p *madeUpPods) add(pod, name string, value func(minute float64) float64, pairs ...string) {
	var samples kubetest.Series
	for minute := 0.0; minute <= 30; minute += 0.5 {
		samples.Times = append(samples.Times, troubleBegins.UnixMilli()+int64(60_000*minute))
		samples.Values = append(samples.Values, value(minute))
	}
	metric := map[string]string{"__name__": name, "namespace": "shop", "pod": pod}
	for i := 0; i < len(pairs); i += 2 {
		metric[pairs[i]] = pairs[i+1]
	}
	writeRecorded(p.t, &p.lines, metric, samples)
	metric["cluster"] = "sent"
	writeRecorded(p.t, &p.lines, metric, samples)
}

// pod writes the only pod of a workload of its name.
func (p *madeUpPods) pod(name, kind string, ready func(minute float64) float64) {
	p.add(name, "kube_pod_owner", always(1), "owner_kind", kind, "owner_name", name, "owner_is_controller", "true")
	p.add(name, "kube_pod_status_ready", ready, "condition", "true")
}

// initializing writes a pod whose init container runs for the first time.
func (p *madeUpPods) initializing(name, kind, policy string) {
	p.pod(name, kind, always(0))
	p.add(name, "kube_pod_init_container_info", always(1), "container", "init", "restart_policy", policy)
	p.add(name, "kube_pod_init_container_status_running", always(1), "container", "init")
	p.add(name, "kube_pod_init_container_status_restarts_total", always(0), "container", "init")
}

// evicted writes a pod that has failed, and whose reason appears at a minute.
func (p *madeUpPods) evicted(name string, at float64) {
	p.pod(name, "ReplicaSet", always(0))
	p.add(name, "kube_pod_status_phase", always(1), "phase", "Failed")
	p.add(name, "kube_pod_status_reason", func(minute float64) float64 {
		if minute < at {
			return math.NaN()
		}
		return 1
	}, "reason", "Evicted")
}

// downFor is the readiness of a pod that is down for the first minutes of each cycle.
func downFor(first, cycle float64) func(minute float64) float64 {
	return func(minute float64) float64 {
		if math.Mod(minute, cycle) < first {
			return 0
		}
		return 1
	}
}

func TestTheDashboardKubernetesListsWhatTheAlertsKnow(t *testing.T) {
	pods := &madeUpPods{t: t}
	pods.pod("hangs", "ReplicaSet", downFor(2, 4))
	pods.pod("blinks", "ReplicaSet", downFor(1, 4))
	pods.pod("repaired", "ReplicaSet", downFor(25, 60))

	pods.pod("queued", "Job", always(0))
	pods.add("queued", "kube_pod_status_unschedulable", always(1))
	pods.add("queued", "kube_pod_status_reason", always(1), "reason", "SchedulingGated")
	pods.initializing("loads", "Job", "")
	pods.initializing("meshed", "Job", "Always")
	pods.initializing("waits", "ReplicaSet", "")

	pods.evicted("lately", 20)
	pods.evicted("earlier", 5)
	pods.evicted("unscraped", 20) // It was evicted before the scrapes began.
	pods.add("unscraped", "kube_pod_completion_time", always(float64(troubleBegins.Unix())))

	v := newKubernetesView(t)
	v.node.do("POST", "/api/v1/import", pods.lines.String()).want(t, "the pods", 204, "")
	v.want("cluster"+brokenNow, 27, "name reason", "hangs Often not ready 1, lately Evicted 1, meshed Not ready 1, waits Not ready 1")
	v.menus = map[string]string{"workload": "lately"}
	v.want("workload"+brokenNow, 27, "name reason", "lately Evicted 1")
}
