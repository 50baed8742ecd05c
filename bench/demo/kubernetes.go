package demo

import (
	"strings"
	"time"
)

// The demo fills Varve with made-up metrics of a web shop, and the type world simulates that shop one scrape at a time.
// This file adds a small Kubernetes cluster, so that the Kubernetes dashboard has something to show. One Deployment,
// media/thumbnails, gets a version that leaks memory and is OOM-killed again and again.
//
// w.start is when the demo starts, and w.at is the time of the simulated scrape. w.gauge records a value, and w.count
// adds to a counter. w.about adds relative noise to a value.

const (
	mib = 1 << 20
	// leakAge is how long before the demo's start the leaking version of thumbnails is rolled out.
	leakAge = 48 * time.Minute
	// The leaking container runs for leakLifetime, is killed for memory, and then waits for leakBackOff.
	leakLifetime = 3 * time.Minute
	leakBackOff  = 2 * time.Minute
)

// clusterPod is a pod of a Deployment, with one container. Its name is that of its ReplicaSet with a suffix.
type clusterPod struct {
	namespace, name, node string
	cores, bytes          float64 // its usual use; it requests a bit more, and its memory limit is twice as much
	created               time.Time
	leaks                 bool
}

// clusterPods returns the pods of the Kubernetes cluster, whose nodes are the web hosts.
func (w *world) clusterPods() []clusterPod {
	old := w.start.Add(-5 * day)
	thumbnails := clusterPod{namespace: "media", name: "thumbnails-6c4f8-q7dzl", node: "web-3", cores: 0.2, bytes: 128 * mib, created: old}
	if leakBegins := w.start.Add(-leakAge); !w.at.Before(leakBegins) {
		thumbnails.name = "thumbnails-79bd5-k2wfs"
		thumbnails.created = leakBegins
		thumbnails.leaks = true
	}
	all := []clusterPod{
		thumbnails,
		{namespace: "media", name: "uploads-84d6b-t5jxc", node: "web-1", cores: 0.1, bytes: 256 * mib, created: old},
		{namespace: "kube-system", name: "coredns-66bc5-b8nvp", node: "web-1", cores: 0.02, bytes: 32 * mib, created: old},
		{namespace: "kube-system", name: "coredns-66bc5-zr4gm", node: "web-2", cores: 0.02, bytes: 32 * mib, created: old},
	}
	for _, p := range w.shopPods() {
		shop := clusterPod{namespace: "shop", name: p.name, node: p.host, cores: 1, bytes: 512 * mib, created: old}
		// The canary is the pod that runs the shop's new version, so it is as old as that rollout.
		if p == canary {
			shop.created = w.rollout
		}
		all = append(all, shop)
	}
	return all
}

// scrapeKubernetes records what kube-state-metrics and the kubelets report.
func (w *world) scrapeKubernetes() {
	state := target("kube-state-metrics", "kube-state-metrics:8080")
	for _, h := range hosts {
		if !strings.HasPrefix(h.name, "web-") {
			continue
		}
		node := state.with("node", h.name)
		w.gauge("kube_node_status_condition", node.with("condition", "Ready").with("status", "true"), 1)
		w.gauge("kube_node_status_allocatable", node.with("resource", "cpu"), float64(h.cores))
		w.gauge("kube_node_status_allocatable", node.with("resource", "memory"), float64(h.cores)*3.5*gib)
	}
	replicas := map[labels]float64{}
	for _, p := range w.clusterPods() {
		replicaSet := p.name[:strings.LastIndexByte(p.name, '-')]
		owner := state.with("namespace", p.namespace).with("replicaset", replicaSet)
		if replicas[owner] == 0 {
			w.gauge("kube_replicaset_created", owner, float64(p.created.Unix()))
		}
		replicas[owner]++

		l := state.with("namespace", p.namespace).with("pod", p.name)
		w.gauge("kube_pod_owner", l.with("owner_kind", "ReplicaSet").with("owner_name", replicaSet).with("owner_is_controller", "true"), 1)
		w.gauge("kube_pod_info", l.with("node", p.node), 1)
		w.gauge("kube_pod_created", l, float64(p.created.Unix()))
		w.gauge("kube_pod_status_phase", l.with("phase", "Running"), 1)
		w.scrapeContainer(p, l)
	}
	for owner, count := range replicas {
		w.gauge("kube_replicaset_spec_replicas", owner, count)
	}
}

// scrapeContainer records the requests, limits, state and resource use of a pod's only container.
func (w *world) scrapeContainer(p clusterPod, pod labels) {
	container := pod.with("container", "app")
	placed := container.with("node", p.node)
	limit := 2 * p.bytes
	w.gauge("kube_pod_container_resource_requests", placed.with("resource", "cpu"), 1.25*p.cores)
	w.gauge("kube_pod_container_resource_requests", placed.with("resource", "memory"), 1.25*p.bytes)
	w.gauge("kube_pod_container_resource_limits", placed.with("resource", "cpu"), 2*p.cores)
	w.gauge("kube_pod_container_resource_limits", placed.with("resource", "memory"), limit)

	used := w.about(0.8*p.bytes, 0.01)
	var restarts float64
	ready := 1.0
	if p.leaks {
		// In each cycle the memory grows linearly up to the limit. Then the container is killed (exit code 137 is
		// SIGKILL), and waits in CrashLoopBackOff.
		const cycle = leakLifetime + leakBackOff
		age := w.at.Sub(p.created)
		restarts = float64(age / cycle)
		used += (limit - used) * (age % cycle).Seconds() / leakLifetime.Seconds()
		if age >= leakLifetime {
			w.gauge("kube_pod_container_status_last_terminated_reason", container.with("reason", "OOMKilled"), 1)
			w.gauge("kube_pod_container_status_last_terminated_exitcode", container, 137)
		}
		if age%cycle >= leakLifetime {
			ready = 0
			w.gauge("kube_pod_container_status_waiting_reason", container.with("reason", "CrashLoopBackOff"), 1)
		}
	}
	w.gauge("kube_pod_container_status_restarts_total", container, restarts)
	w.gauge("kube_pod_status_ready", pod.with("condition", "true"), ready)
	// cAdvisor reports nothing for a container that does not run.
	if ready == 0 {
		return
	}
	cadvisor := target("kubelet", p.node+":10250").with("node", p.node).with("namespace", p.namespace).with("pod", p.name)
	cadvisor = cadvisor.with("container", "app")
	w.gauge("container_memory_working_set_bytes", cadvisor, w.whole(used))
	w.count("container_cpu_usage_seconds_total", cadvisor, w.about(p.cores*w.traffic*interval.Seconds(), 0.06))
	// The kernel's CPU quota has ten periods a second.
	w.count("container_cpu_cfs_periods_total", cadvisor, 10*interval.Seconds())
	w.count("container_cpu_cfs_throttled_periods_total", cadvisor, w.events(0.1))
}
