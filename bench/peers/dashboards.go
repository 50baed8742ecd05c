package main

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"

	"github.com/varve-db/varve/bench"
)

func setOf(name string, members []bench.Member, interval, span time.Duration) bench.DataSet {
	member := func(i int) bench.Member { return members[i] }
	return bench.DataSet{Name: name, Series: len(members), Interval: interval, Span: span, Member: member}
}

// containerSet returns two hours of what cAdvisor and kube-state-metrics say of 600 pods.
func containerSet(name string, o queryOptions) bench.DataSet {
	all := bench.NewKubernetesSet(o.scaled(600), 2*hour)
	var members []bench.Member
	for i := range all.Series {
		m := all.Member(i)
		metric := m.Labels[len(m.Labels)-1].Value // the set has the name last
		if strings.HasPrefix(metric, "container_") || strings.HasPrefix(metric, "kube_") {
			members = append(members, m)
		}
	}
	return setOf(name, members, all.Interval, all.Span)
}

// measureExport exports all samples of containerSet, as text and with gzip.
func measureExport(ctx context.Context, o options, servers []*running) (setReport, error) {
	servers = slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return s.name == "prometheus" }) // it has no export
	plain := question{set: "export", title: "all samples", kind: export, query: `{__name__=~".+"}`, target: 0.4}
	zipped := plain
	zipped.title = "all samples with gzip"
	zipped.gzip = true
	zipped.target = 1
	r, err := measureSet(ctx, o, containerSet(plain.set, o.queries), o.queries.chosen([]question{plain, zipped}), servers)
	for _, one := range r.Outcomes {
		own, peer := float64(one.of("varve").Bytes), float64(one.of("victoria-metrics").Bytes)
		if peer > 0 {
			fmt.Printf("export, %s, %s: %.1f MB, %.2f of VictoriaMetrics's\n\n", one.Title, one.State, own/1e6, own/peer)
		}
	}
	return r, err
}

// mixinQueries have the forms of the rules and panels of the Kubernetes mixin.
func mixinQueries() []string {
	const (
		cpu    = `sum by (namespace, pod, container) (irate(container_cpu_usage_seconds_total{job="kubelet",image!=""}[5m]))`
		memory = `container_memory_working_set_bytes{job="kubelet",image!=""}`
		placed = ` * on (namespace, pod) group_left (node) ` +
			`topk by (namespace, pod) (1, max by (namespace, pod, node) (kube_pod_info{node!=""}))`
		active  = ` * on (namespace, pod) group_left () max by (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Running"} == 1)`
		owner   = `label_replace(kube_pod_owner{owner_kind="ReplicaSet"}, "replicaset", "$1", "owner_name", "(.*)")`
		traffic = `rate(container_network_receive_bytes_total{namespace=~".+"}[5m])`
	)
	return []string{
		cpu + placed,
		memory + placed,
		`sum by (namespace) (sum by (namespace, pod) (max by (namespace, pod, container) ` +
			`(kube_pod_container_resource_requests_cpu_cores)` + active + `))`,
		`max by (namespace, workload, pod) (label_replace(` + owner + ` * on (replicaset, namespace) group_left (owner_name) ` +
			`topk by (replicaset, namespace) (1, max by (replicaset, namespace, owner_name) (kube_replicaset_owner)), ` +
			`"workload", "$1", "owner_name", "(.*)"))`,
		`sum by (namespace) (` + cpu + `) / sum by (namespace) (kube_pod_container_resource_requests_cpu_cores)`,
		`sum by (namespace) (container_memory_rss{job="kubelet",container!=""})`,
		`sum by (pod) (container_memory_working_set_bytes{namespace="team-01",container!="",image!=""})`,
		`sort_desc(sum by (namespace) (` + traffic + `))`,
		`sum by (owner_name) (` + traffic + ` * on (namespace, pod) group_left (owner_name) kube_pod_owner)`,
		`sum by (namespace, pod, container) (increase(container_cpu_cfs_throttled_periods_total{container!=""}[5m])) / ` +
			`sum by (namespace, pod, container) (increase(container_cpu_cfs_periods_total[5m])) > 0.0004`,
		`ceil(sum by (namespace) (rate(container_fs_reads_total{device=~"(/dev/)?(nvme.+|sd.+|vd.+)"}[5m]) + ` +
			`rate(container_fs_writes_total{namespace!=""}[5m])))`,
		`max_over_time(kube_pod_container_status_waiting_reason{reason="CrashLoopBackOff"}[5m]) >= 1`,
		`sum by (namespace, pod) (max by (namespace, pod) (kube_pod_status_phase{phase=~"Pending|Unknown|Failed"}) * on (namespace, pod) ` +
			`group_left (owner_kind) topk by (namespace, pod) ` +
			`(1, max by (namespace, pod, owner_kind) (kube_pod_owner{owner_kind!="Job"}))) > 0`,
		`(kube_deployment_spec_replicas > kube_deployment_status_replicas_available) and ` +
			`(changes(kube_deployment_status_replicas_updated[10m]) == 0)`,
	}
}

// measureKubernetes asks containerSet for regressions and deviations, and what the Kubernetes mixin asks.
func measureKubernetes(ctx context.Context, o options, servers []*running) (setReport, error) {
	const set, mixinTarget = "kubernetes", 0.25
	var questions []question
	for _, call := range []string{"predict_linear(%s, 3600)", "deriv(%s)", "stddev_over_time(%s)"} {
		questions = append(questions, question{
			set: set, title: "long windows", kind: rangeQuery, query: fmt.Sprintf(call, "container_memory_working_set_bytes[30m]"),
			span: hour, step: 30 * time.Second, target: 0.35,
		})
	}
	for i, query := range mixinQueries() {
		title := fmt.Sprint("mixin ", i+1)
		questions = append(questions, question{set: set, title: title, kind: instantQuery, query: query, target: mixinTarget})
	}
	r, err := measureSet(ctx, o, containerSet(set, o.queries), o.queries.chosen(questions), servers)
	for _, state := range []string{asItLies, sealed} {
		var ratios []float64
		for _, one := range r.Outcomes {
			if one.State == state && one.Kind == instantQuery {
				ratios = append(ratios, one.CPURatio)
			}
		}
		n := len(ratios)
		if n > 0 {
			slices.Sort(ratios)
			median := (ratios[(n-1)/2] + ratios[n/2]) / 2
			fmt.Printf("kubernetes, %s: the mixin's median CPU ratio is %.2f, target %v\n\n", state, median, mixinTarget)
		}
	}
	return r, err
}

const (
	nodeExposition = "../../testdata/scrapes/node_exporter_exposition.txt.gz"
	// nodePanels is how many queries the dashboard Node Exporter Full has.
	nodePanels = 286
)

// readExposition returns the series of a real node exporter. Those that are 0 stay so, as on a real host.
func readExposition() (members []bench.Member, err error) {
	file, err := os.Open(nodeExposition)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	reader, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(reader)
	if err != nil {
		return nil, err
	}
	counts := false
	for parser := textparse.NewPromParser(text, labels.NewSymbolTable(), false); ; {
		switch entry, err := parser.Next(); {
		case errors.Is(err, io.EOF):
			return members, nil
		case err != nil:
			return nil, err
		case entry == textparse.EntryType:
			_, kind := parser.Type()
			counts = kind != "gauge"
		case entry == textparse.EntrySeries:
			var ls labels.Labels
			parser.Labels(&ls)
			_, _, value := parser.Series()
			m := bench.Member{Kind: nodeKind(counts, value), Start: value}
			ls.WithoutEmpty().Range(func(l labels.Label) { m.Labels = append(m.Labels, bench.Label{Name: l.Name, Value: l.Value}) })
			members = append(members, m)
		}
	}
}

func nodeKind(counts bool, value float64) bench.Kind {
	switch whole := value == float64(int64(value)); {
	case value == 0 || value == 1:
		return bench.Constant
	case counts && whole:
		return bench.Counter
	case counts:
		return bench.FloatCounter
	case !whole:
		return bench.HundredthGauge
	case value > 1<<20:
		return bench.ByteGauge
	}
	return bench.CountGauge
}

// nodeDashboard returns queries of one host in the forms of Node Exporter Full: some combine
// metrics, and most show one metric or its rate.
func nodeDashboard(members []bench.Member) []string {
	const cores = `count(count(node_cpu_seconds_total{@}) by (cpu))`
	panels := []string{
		cores,
		`100 * (1 - avg(rate(node_cpu_seconds_total{mode="idle",@}[1m])))`,
		`scalar(node_load1{@}) * 100 / ` + cores,
		`clamp_min((1 - (node_memory_MemAvailable_bytes{@} / node_memory_MemTotal_bytes{@})) * 100, 0)`,
		`node_memory_MemTotal_bytes{@} - node_memory_MemFree_bytes{@} - ` +
			`(node_memory_Cached_bytes{@} + node_memory_Buffers_bytes{@} + node_memory_SReclaimable_bytes{@})`,
		`node_memory_SwapTotal_bytes{@} - node_memory_SwapFree_bytes{@}`,
		`node_time_seconds{@} - node_boot_time_seconds{@}`,
		`100 - ((node_filesystem_avail_bytes{@,device!~"rootfs"} * 100) / node_filesystem_size_bytes{@,device!~"rootfs"})`,
		`irate(node_disk_read_time_seconds_total{@}[1m]) / irate(node_disk_reads_completed_total{@}[1m])`,
		`irate(node_disk_io_time_seconds_total{@,device=~"[a-z]+|nvme[0-9]+n[0-9]+|mmcblk[0-9]+"}[1m])`,
		`rate(node_network_receive_bytes_total{@}[1m]) * 8`,
		`rate(node_network_transmit_bytes_total{@}[1m]) * 8`,
	}
	for _, mode := range strings.Fields("system user nice iowait irq softirq steal idle") {
		panels = append(panels, `sum(irate(node_cpu_seconds_total{@,mode="`+mode+`"}[1m])) / scalar(`+cores+`)`)
	}
	for _, m := range members {
		metric := m.Labels[slices.IndexFunc(m.Labels, func(l bench.Label) bool { return l.Name == "__name__" })].Value
		panel := metric + "{@}"
		if strings.HasSuffix(metric, "_total") || m.Kind == bench.Counter {
			panel = "irate(" + panel + "[1m])"
		}
		if strings.HasPrefix(metric, "node_") && metric != "node_cpu_seconds_total" && !slices.Contains(panels, panel) {
			panels = append(panels, panel)
		}
	}
	for i := 0; len(panels) < nodePanels; i++ { // the real one also asks for collectors that most hosts lack
		panels = append(panels, fmt.Sprintf("node_hwmon_sensor%d{@}", i))
	}
	for i, panel := range panels {
		panels[i] = strings.ReplaceAll(panel, "@", `instance="node-0:9100",job="node"`)
	}
	return panels[:nodePanels]
}

// measureNode loads six hours of ten hosts, and opens the dashboard of one of them, with gzip.
func measureNode(ctx context.Context, o options, servers []*running) (setReport, error) {
	exposed, err := readExposition()
	if err != nil {
		return setReport{}, fmt.Errorf("read %s: %w", nodeExposition, err)
	}
	var members []bench.Member
	for host := range o.queries.scaled(10) {
		target := []bench.Label{{Name: "instance", Value: fmt.Sprintf("node-%d:9100", host)}, {Name: "job", Value: "node"}}
		for _, m := range exposed {
			members = append(members, bench.Member{Labels: slices.Concat(m.Labels, target), Target: host, Kind: m.Kind, Start: m.Start})
		}
	}
	panels := nodeDashboard(exposed)
	var questions []question
	for _, q := range []question{{span: 15 * minute, step: 15 * time.Second, target: 0.4}, {span: 6 * hour, step: minute, target: 0.3}} {
		questions = append(questions, question{
			set: "node", title: "dashboard", kind: rangeQuery, query: fmt.Sprint(len(panels), " queries"), panels: panels, gzip: true,
			span: q.span, step: q.step, target: q.target,
		})
	}
	// These read nothing, so they cost what any request does: the floor of the dashboard.
	questions = append(questions, question{
		set: "node", title: "floor", kind: instantQuery, query: fmt.Sprint(len(panels), " times vector(1)"), gzip: true,
		panels: slices.Repeat([]string{"vector(1)"}, len(panels)), target: 1,
	})
	return measureSet(ctx, o, setOf("node", members, 15*time.Second, 6*hour), o.queries.chosen(questions), servers)
}
