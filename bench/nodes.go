package bench

import (
	"fmt"
	"strings"
)

// The fleet KubernetesNodes has labels of the size that kube-prometheus sends. A node has 40 pods,
// and a pod has 125 series. The bytes are those of names and values, on average.
//
//	exporter            series  labels    bytes
//	cAdvisor            50      16        680, with an id of 191
//	kube-state-metrics  25      15        420
//	the application     50      up to 20  470
const (
	nodePods    = 40
	servicePods = 20
)

// PodLifeMinutes is how long a pod of KubernetesNodes usually lives.
const PodLifeMinutes = 12 * 60

// nodeLines returns the series of one pod.
func nodeLines() []line {
	var lines []line
	add := func(kind Kind, start float64, prefix, metrics string, labels ...Label) {
		for metric := range strings.FieldsSeq(metrics) {
			lines = append(lines, line{prefix + metric, labels, kind, start})
		}
	}
	add(FloatCounter, 12, "container_cpu_", "usage_seconds_total user_seconds_total system_seconds_total", Label{"cpu", "total"})
	add(SlowCounter, 0, "container_cpu_cfs_", "periods_total throttled_periods_total throttled_seconds_total", Label{"cpu", "total"})
	scope := Label{"scope", "container"}
	add(ByteGauge, 1<<28, "container_memory_", "working_set_bytes usage_bytes rss cache mapped_file kernel_usage", scope)
	add(Constant, 0, "container_", "memory_swap memory_failcnt oom_events_total", scope)
	add(Constant, 1<<20, "container_spec_", "memory_limit_bytes memory_swap_limit_bytes cpu_quota cpu_period cpu_shares", scope)
	add(CountGauge, 20, "container_", "threads processes sockets file_descriptors", scope)
	for _, prefix := range []string{"container_network_receive_", "container_network_transmit_"} {
		add(Counter, 1e6, prefix, "bytes_total packets_total", Label{"interface", "eth0"})
		add(Constant, 0, prefix, "errors_total packets_dropped_total", Label{"interface", "eth0"})
	}
	for _, device := range []string{"/dev/nvme0n1", "/dev/nvme1n1", "/dev/dm-0"} {
		add(SlowCounter, 100, "container_fs_", "reads_total reads_bytes_total usage_bytes", Label{"device", device})
		add(Counter, 1000, "container_fs_", "writes_total writes_bytes_total sector_writes_total", Label{"device", device})
	}

	for _, phase := range strings.Fields("Pending Failed Succeeded Unknown") {
		add(Constant, 0, "kube_pod_", "status_phase", Label{"phase", phase})
	}
	add(Constant, 1, "kube_pod_", "status_phase", Label{"phase", "Running"})
	add(Constant, 1, "kube_pod_status_", "ready scheduled", Label{"condition", "true"})
	add(Constant, 0, "kube_pod_status_", "ready scheduled", Label{"condition", "false"})
	for _, reason := range strings.Fields("ContainerCreating CrashLoopBackOff ErrImagePull ImagePullBackOff") {
		add(Constant, 0, "kube_pod_", "container_status_waiting_reason", Label{"reason", reason})
	}
	for _, resource := range strings.Fields("cpu memory ephemeral_storage") {
		add(Constant, 2, "kube_pod_container_resource_", "requests limits", Label{"resource", resource})
	}
	owner := Label{"owner_kind", "ReplicaSet"}
	add(Constant, 1, "kube_pod_", "info owner container_info container_status_ready container_status_running", owner)
	add(SlowCounter, 0, "kube_pod_", "container_status_restarts_total", owner)

	add(Constant, 1, "", "up")
	lines = append(lines, runtimeLines()[:14]...)
	add(CountGauge, 4, "queue_", "depth workers retries", Label{"queue", "default"})
	lines = append(lines, requestLines("/api/v1/items/:id")...)
	return append(lines, requestLines("/api/v1/search")...)
}

// podLabels are the labels that the series of a pod share, by their exporter.
type podLabels struct{ cadvisor, state, application []Label }

// forMetric returns the labels of the exporter that has the metric.
func (p podLabels) forMetric(metric string) []Label {
	switch {
	case strings.HasPrefix(metric, "container_"):
		return p.cadvisor
	case strings.HasPrefix(metric, "kube_"):
		return p.state
	}
	return p.application
}

// nodePodLabels returns the labels of a pod of KubernetesNodes. Each generation has another name,
// uid, address and container on the same node.
func (f Fleet) nodePodLabels(pod, generation int) podLabels {
	node := pod / nodePods
	service := node/servicePods*nodePods + pod%nodePods // Its pods run on different nodes.
	mix := newRandom(scramble(f.Seed) ^ scramble(uint64(pod)<<24+uint64(generation)))
	app := fmt.Sprintf("checkout-api-%04d", service)
	revision := fmt.Sprintf("%010x", scramble(f.Seed<<32+uint64(service))>>24)
	uid := make([]byte, uuidBytes)
	putUUID(uid, mix.next(), mix.next())
	container := fmt.Sprintf("%016x%016x%016x%016x", mix.next(), mix.next(), mix.next(), mix.next())
	address := fmt.Sprintf("10.128.%d.%d", node>>8, node&255)

	with := func(own ...Label) []Label {
		ls := append([]Label{
			{"cluster", "production-eu-west-1"},
			{"container", "server"},
			{"namespace", fmt.Sprintf("team-%03d", service/10)},
			{"node", "ip-" + strings.ReplaceAll(address, ".", "-") + ".eu-west-1.compute.internal"},
			{"pod", fmt.Sprintf("%s-%s-%s", app, revision, container[59:])},
			{"prometheus", "monitoring/k8s"},
		}, own...)
		for _, l := range f.Labels {
			ls = setLabel(ls, l.Name, l.Value)
		}
		return ls
	}
	slice := "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod" + strings.ReplaceAll(string(uid), "-", "_")
	return podLabels{
		cadvisor: with(
			Label{"job", "kubelet"}, Label{"instance", address + ":10250"}, Label{"service", "kube-prometheus-stack-kubelet"},
			Label{"endpoint", "https-metrics"}, Label{"metrics_path", "/metrics/cadvisor"},
			Label{"id", slice + ".slice/cri-containerd-" + container + ".scope"}, Label{"name", container},
			Label{"image", "registry.eu-west.example.com/shop/backend/" + app + ":v1.42.7-" + revision}),
		state: with(
			Label{"job", "kube-state-metrics"}, Label{"instance", "10.201.14.27:8443"},
			Label{"service", "kube-prometheus-stack-kube-state-metrics"},
			Label{"endpoint", "https-main"}, Label{"uid", string(uid)}, Label{"owner_name", app + "-" + revision},
			Label{"region", "eu-west-1"}),
		application: with(
			Label{"job", app}, Label{"instance", podAddress(pod, generation)},
			Label{"service", app}, Label{"endpoint", "http-metrics"}, Label{"region", "eu-west-1"},
			Label{"app_kubernetes_io_name", app}, Label{"app_kubernetes_io_version", "v1.42.7"},
			Label{"app_kubernetes_io_component", "backend"}, Label{"pod_template_hash", revision},
			Label{"environment", "production"}),
	}
}
