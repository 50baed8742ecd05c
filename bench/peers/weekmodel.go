package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varve-db/varve/bench"
)

const (
	week = 7 * day
	// weekServices make a million active series.
	weekServices = 1200
	// weekDensity says in words what readPaces and unreadPaces say.
	weekDensity = "Metrics that a query reads have a sample each 30 s for the last 70 minutes, each 5 minutes for the last day, " +
		"and each 10 minutes before. Other metrics have one each 5 minutes for the last 70 minutes, each hour for the last day, and none before."

	recordedCPU      = "node_namespace_pod_container:container_cpu_usage_seconds_total:sum_rate5m"
	recordedWorkload = "namespace_workload_pod:kube_pod_owner:relabel"
	// weekPod is the pod of service-000 that dashboards show. It lives all week.
	weekPod = "service-000-0"
)

// A week at the real interval would be 20 billion samples.
var (
	readPaces   = []pace{{-week, 10 * minute}, {-day, 5 * minute}, {-70 * minute, tick}}
	unreadPaces = []pace{{-day, hour}, {-70 * minute, 5 * minute}}
)

// weekPages returns the series of each kind of object. They are those of bench's Kubernetes
// set with one pod, and carry its names. Recorded series have the labels that their rules
// would give them, and made-up values.
func weekPages() map[string][]bench.Member {
	const (
		namespace = "cluster=main namespace=team-00 "
		state     = namespace + "job=kube-state-metrics instance=10.201.0.1:8443 "
	)
	pages := map[string][]bench.Member{
		"pod": slices.Concat(
			pageOf(bench.FloatGauge, 0, recordedCPU, namespace+"pod=POD container=app node=node-0000"),
			pageOf(bench.Constant, 1, recordedWorkload, namespace+"pod=POD workload=service-000 workload_type=deployment")),
		"job":     pageOf(bench.Constant, 1, "kube_job_spec_completions kube_job_status_succeeded", state+"job_name=service-000-7d9c6b"),
		"cronjob": pageOf(bench.Counter, 0, "kube_cronjob_next_schedule_time", state+"cronjob=service-000"),
		"autoscaler": pageOf(bench.CountGauge, 1,
			"kube_hpa_status_desired_replicas kube_hpa_status_current_replicas kube_hpa_spec_max_replicas", state+"hpa=service-000"),
		"namespace": pageOf(bench.CountGauge, 100, "namespace:kube_pod_container_resource_requests_cpu_cores:sum", namespace),
		"node":      pageOf(bench.Constant, 8, "instance:node_num_cpu:sum", "cluster=main job=node-exporter instance=node-0000:9100"),
	}
	set := bench.NewKubernetesSet(1, 0)
	for i := range set.Series {
		m := withLabels(set.Member(i), "cluster=main")
		if m.Kind == bench.FirstBucket || m.Kind == bench.Bucket || m.Kind == bench.BucketCount {
			m.Kind = bench.Bucket
			m.Start = 1
			if bound, err := strconv.ParseFloat(labelOf(m, "le"), 64); err == nil {
				m.Start -= 0.02 / (0.02 + bound)
			}
		}
		if at := slices.IndexFunc(m.Labels, func(l bench.Label) bool { return l.Name == "pod" }); at >= 0 {
			m.Labels[at].Value = "POD"
		}
		pages[objectOf(m)] = append(pages[objectOf(m)], m)
	}
	return pages
}

// objectOf returns the kind of object with which a series begins and ends.
func objectOf(m bench.Member) string {
	switch labelOf(m, "job") {
	case "service-000":
		return "application"
	case "apiserver":
		return "cluster"
	}
	for _, object := range []string{"pod", "replicaset", "deployment"} {
		if labelOf(m, object) != "" {
			return object
		}
	}
	return "node"
}

// weekModel makes the history of a cluster.
type weekModel struct {
	history           history
	random            *rand.Rand
	read, unread      map[string][]bench.Member // by kind of object
	nodes, namespaces int
	pods              int // so far
}

// weekHistory returns a week of a Kubernetes cluster, which ends at 19:00.
//
//   - A service has 2 to 9 pods. A tenth of the services are rolled out three times a day, and
//     the others every third day.
//   - A quarter of the services scale out to twice their pods each day, on nodes that exist
//     from 07:00 to 22:00.
//   - There is a cron job for every ten services. It runs each 15 minutes, hour or 6 hours.
func weekHistory(services int, read map[string]bool) history {
	m := weekModel{
		history: history{span: week, slice: 6 * hour, stale: true}, random: rand.New(rand.NewPCG(1, 2)),
		read: map[string][]bench.Member{}, unread: map[string][]bench.Member{}, nodes: 1 + services*2/11, namespaces: 1 + services/40,
	}
	for object, page := range weekPages() {
		for _, member := range page {
			pages := m.unread
			if read[labelOf(member, "__name__")] {
				pages = m.read
			}
			pages[object] = append(pages[object], member)
		}
	}
	m.addObjects("cluster", nil, -week, 0)
	for node := range m.nodes {
		m.addObjects("node", nodeNames(node), -week, 0)
	}
	for ago := range 7 {
		for node := range m.dayNodes() {
			m.addObjects("node", nodeNames(m.nodes+ago*m.dayNodes()+node), morning(ago), morning(ago)+15*hour)
		}
	}
	for i := range m.namespaces {
		m.addObjects("namespace", m.workloadNames("service", i, 0), -week, 0)
	}
	for i := range services {
		m.addService(i)
	}
	for i := range 1 + services/10 {
		m.addCronJob(i)
	}
	return m.history
}

// morning is 07:00 so many days before the last.
func morning(ago int) time.Duration { return -12*hour - time.Duration(ago)*day }

func (m *weekModel) dayNodes() int { return 1 + m.nodes/4 }

func (m *weekModel) upTo(limit time.Duration) time.Duration {
	return time.Duration(m.random.Int64N(int64(limit))).Truncate(tick)
}

func (m *weekModel) addService(i int) {
	replicas, between := 2+m.random.IntN(8), 3*day
	if m.random.IntN(10) == 0 {
		between = day / 3
	}
	type place struct { // for one pod after the other
		from, to         time.Duration
		firstNode, nodes int
	}
	places := slices.Repeat([]place{{-week, 0, 0, m.nodes}}, replicas)
	m.addObjects("deployment", m.workloadNames("service", i, 0), -week, 0)
	if i%4 == 0 {
		m.addObjects("autoscaler", m.workloadNames("service", i, 0), -week, 0)
		for k := range 7 * replicas {
			ago := k % 7
			places = append(places, place{morning(ago) + m.upTo(5*hour), morning(ago) + 15*hour - m.upTo(5*hour), m.nodes + ago*m.dayNodes(), m.dayNodes()})
		}
	}
	if i == 0 {
		m.addObjects("pod application", map[string]string{"POD": weekPod, "ReplicaSet": "StatefulSet"}, -week, 0)
	}
	const overlap = minute // of old and new pods
	for from := -week; from < 0; {
		to := from + 10*minute + time.Duration(m.random.ExpFloat64()*float64(between)).Truncate(tick)
		names := m.workloadNames("service", i, from)
		m.addObjects("replicaset", names, from, to+day)
		for _, p := range places {
			if p.from < to && from < p.to {
				m.addObjects("pod application", m.podNames(names, p.firstNode+m.random.IntN(p.nodes)), max(from, p.from), min(to+overlap, p.to))
			}
		}
		from = to
	}
}

func (m *weekModel) addCronJob(i int) {
	period := []time.Duration{15 * minute, hour, hour, 6 * hour}[i%4]
	m.addObjects("cronjob", m.workloadNames("cron", i, 0), -week, 0)
	for from := -week + m.upTo(period); from < 0; from += period {
		names := m.podNames(m.workloadNames("cron", i, from), m.random.IntN(m.nodes))
		names["ReplicaSet"] = "Job"
		names["deployment"] = "job"
		m.addObjects("pod job", names, from, from+5*minute+m.upTo(10*minute))
	}
}

func (m *weekModel) addObjects(objects string, names map[string]string, from, to time.Duration) {
	for object := range strings.FieldsSeq(objects) {
		m.history.targets = append(m.history.targets,
			target{page: m.read[object], names: names, from: from, to: to, paces: readPaces},
			target{page: m.unread[object], names: names, from: from, to: to, paces: unreadPaces})
	}
}

// workloadNames names the replica set or job that a workload makes at a time.
func (m *weekModel) workloadNames(prefix string, i int, at time.Duration) map[string]string {
	name, revision := fmt.Sprintf("%s-%03d", prefix, i), fmt.Sprintf("%010x", scramble(uint64(at)+uint64(i))>>24)
	return map[string]string{
		"team-00": fmt.Sprintf("team-%02d", i%m.namespaces), "service-000": name,
		"service-000-7d9c6b": name + "-" + revision, "service-000:1.4": name + ":" + revision,
	}
}

func (m *weekModel) podNames(workload map[string]string, node int) map[string]string {
	m.pods++
	names := nodeNames(node)
	maps.Copy(names, workload)
	names["POD"] = fmt.Sprintf("%s-%05x", workload["service-000-7d9c6b"], m.pods*0x9e377%(1<<20))
	names["10.0.0.0:8080"] = fmt.Sprintf("10.%d.%d.%d:8080", m.pods>>16, m.pods>>8&255, m.pods&255)
	return names
}

func nodeNames(i int) map[string]string {
	name := fmt.Sprintf("node-%04d", i)
	return map[string]string{"node-0000": name, "node-0000:9100": name + ":9100", "node-0000:10250": name + ":10250"}
}
