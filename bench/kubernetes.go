package bench

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// podsPerNode is as in Fleet.
const podsPerNode = 30

// NewKubernetesSet returns a cluster as kube-prometheus scrapes it: the pods of a Fleet, their
// kubelets and node exporters, kube-state-metrics, and three API servers. Of the last four it has
// the metrics that the costly rules of kube-prometheus read.
func NewKubernetesSet(pods int, span time.Duration) DataSet {
	var k kubernetes
	for pod := range pods {
		k.addPod(pod)
	}
	for node := range (pods + podsPerNode - 1) / podsPerNode {
		k.addNode(fmt.Sprintf("node-%04d", node))
	}
	for server := range 3 {
		k.addAPIServer(fmt.Sprintf("10.200.0.%d:6443", server))
	}
	slices.SortStableFunc(k.members, func(a, b Member) int { return a.Target - b.Target })
	return DataSet{Name: "kubernetes", Series: len(k.members), Interval: 30 * time.Second, Span: span, Member: func(i int) Member { return k.members[i] }}
}

type kubernetes struct {
	members []Member
	targets map[string]int // by job and instance
}

// expose adds metrics, whose names are separated by blanks. Of the pairs name=value, job and
// instance come first. A pair name=a|b multiplies the series.
func (k *kubernetes) expose(kind Kind, start float64, metrics, pairs string) {
	fields := strings.Fields(pairs)
	if k.targets == nil {
		k.targets = map[string]int{}
	}
	target, known := k.targets[fields[0]+fields[1]]
	if !known {
		target = len(k.targets)
		k.targets[fields[0]+fields[1]] = target
	}
	sets := [][]Label{nil}
	for _, pair := range append(fields, "__name__="+strings.ReplaceAll(metrics, " ", "|")) {
		name, values, _ := strings.Cut(pair, "=")
		var longer [][]Label
		for _, set := range sets {
			for value := range strings.SplitSeq(values, "|") {
				longer = append(longer, append(slices.Clone(set), Label{name, value}))
			}
		}
		sets = longer
	}
	for _, set := range sets {
		k.members = append(k.members, Member{Labels: set, Target: target, Kind: kind, Start: start})
	}
}

func (k *kubernetes) histogram(metric, pairs string) {
	k.expose(FirstBucket, 0, metric+"_bucket", pairs+" le=0.05")
	k.expose(Bucket, 0, metric+"_bucket", pairs+" le=0.1|0.2|0.3|0.4|0.5|0.6|0.8|1|1.5|2|3|4|5|+Inf")
	k.expose(BucketSum, 0, metric+"_sum", pairs)
	k.expose(BucketCount, 0, metric+"_count", pairs)
}

const kubeState = "job=kube-state-metrics instance=10.201.0.1:8443"

func (k *kubernetes) addPod(i int) {
	const replicas = 4
	service, node := fmt.Sprintf("service-%03d", i/replicas), fmt.Sprintf("node-%04d", i/podsPerNode)
	namespace := fmt.Sprintf(" namespace=team-%02d", i/replicas%20)
	pod := fmt.Sprintf("%s pod=%s-7d9c6b-%05x container=app node=%s", namespace, service, startOf(i)%(1<<20), node)
	cadvisor := fmt.Sprintf("job=kubelet instance=%s:10250 metrics_path=/metrics/cadvisor image=%s:1.4", node, service) + pod
	for _, l := range podLines() {
		pairs := fmt.Sprintf("job=%s instance=10.0.%d.%d:8080", service, i>>8, i&255) + pod
		if strings.HasPrefix(l.metric, "container_") {
			pairs = cadvisor
		} else if strings.HasPrefix(l.metric, "kube_") {
			pairs = kubeState + pod
			if i%50 > 0 {
				l.kind = Constant // few pods restart
			}
		}
		for _, label := range l.labels {
			pairs += " " + label.Name + "=" + label.Value
		}
		k.expose(l.kind, l.start, l.metric, pairs)
	}
	k.expose(ByteGauge, 1<<28, "container_memory_usage_bytes container_memory_swap", cadvisor)
	k.expose(Counter, 0, "container_cpu_cfs_periods_total", cadvisor)
	k.expose(Constant, 1, "kube_pod_container_resource_requests_cpu_cores kube_pod_container_resource_requests_memory_bytes", kubeState+pod)
	k.expose(Constant, 1, "kube_pod_status_phase", kubeState+pod+" phase=Running")
	k.expose(Constant, 0, "kube_pod_status_phase", kubeState+pod+" phase=Pending|Failed|Succeeded|Unknown")
	k.expose(Constant, 0, "kube_pod_container_status_waiting_reason", kubeState+pod+" reason=ContainerCreating|CrashLoopBackOff|ErrImagePull")
	k.expose(Constant, 1, "kube_pod_owner", kubeState+pod+" owner_kind=ReplicaSet owner_name="+service+"-7d9c6b")
	if i%replicas == 0 {
		k.expose(Constant, 1, "kube_replicaset_owner", kubeState+namespace+" replicaset="+service+"-7d9c6b owner_name="+service)
		k.expose(Constant, replicas, "kube_deployment_spec_replicas kube_deployment_status_replicas_available kube_deployment_status_replicas_updated "+
			"kube_deployment_metadata_generation kube_deployment_status_observed_generation", kubeState+namespace+" deployment="+service)
	}
}

func (k *kubernetes) addNode(node string) {
	exporter := "job=node-exporter instance=" + node + ":9100"
	k.expose(FloatCounter, 0, "node_cpu_seconds_total", exporter+" cpu=0|1|2|3|4|5|6|7 mode=idle|iowait|irq|nice|softirq|steal|system|user")
	k.expose(ByteGauge, 1<<32, "node_memory_MemAvailable_bytes node_memory_MemFree_bytes node_memory_Cached_bytes node_memory_Buffers_bytes node_memory_Slab_bytes", exporter)
	k.expose(Constant, 1<<35, "node_memory_MemTotal_bytes node_nf_conntrack_entries_limit", exporter)
	k.expose(HundredthGauge, 4, "node_load1 node_nf_conntrack_entries", exporter)
	k.expose(Constant, 1, "up node_timex_sync_status", exporter)
	k.expose(FloatCounter, 0, "node_disk_io_time_seconds_total node_disk_io_time_weighted_seconds_total", exporter+" device=sda|sdb")
	network, mounts := exporter+" device=eth0|eth1|cni0|lo", exporter+" fstype=ext4 mountpoint=/|/boot|/var/lib|/data"
	k.expose(Counter, 0, "node_network_receive_bytes_total node_network_transmit_bytes_total", network)
	k.expose(Constant, 1, "node_network_up node_network_receive_errs_total node_network_transmit_errs_total node_network_receive_drop_total node_network_transmit_drop_total", network)
	k.expose(ByteGauge, 1<<36, "node_filesystem_avail_bytes node_filesystem_free_bytes node_filesystem_files_free", mounts)
	k.expose(Constant, 1<<37, "node_filesystem_size_bytes node_filesystem_files", mounts)
	k.expose(Constant, 0, "node_filesystem_readonly", mounts)
	kubelet := "job=kubelet instance=" + node + ":10250 metrics_path=/metrics node=" + node
	k.expose(Constant, 1, "up kubelet_node_name kubelet_running_pod_count", kubelet)
	k.histogram("kubelet_pleg_relist_duration_seconds", kubelet)
	k.histogram("kubelet_pod_worker_duration_seconds", kubelet)
	k.expose(Constant, 110, "kube_node_status_capacity_pods kube_node_status_allocatable_cpu_cores kube_node_status_allocatable_memory_bytes", kubeState+" node="+node)
	k.expose(Constant, 1, "kube_node_status_condition", kubeState+" condition=Ready status=true node="+node)
}

func (k *kubernetes) addAPIServer(instance string) {
	server := "job=apiserver instance=" + instance
	k.expose(Constant, 1, "up", server)
	for resource := range 20 {
		for _, request := range []string{"GET scope=resource", "LIST scope=namespace", "LIST scope=cluster", "POST scope=resource", "PUT scope=resource"} {
			pairs := fmt.Sprintf("%s component=apiserver version=v1 resource=resource-%02d verb=%s", server, resource, request)
			k.histogram("apiserver_request_duration_seconds", pairs)
			k.expose(Counter, 0, "apiserver_request_total", pairs+" code=200")
			k.expose(SlowCounter, 0, "apiserver_request_total", pairs+" code=500")
		}
	}
}
