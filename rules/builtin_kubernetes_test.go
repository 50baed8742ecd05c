package rules

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"

	"github.com/varve-db/varve/internal/kubetest"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/series"
)

var scenariosStart = time.Date(2027, 1, 4, 14, 20, 30, 0, time.UTC)

// The workloads fail at minute 0. Some are repaired at minute 12.
func TestRecordedWorkloadsPageOnceWithTheirReason(t *testing.T) {
	w := newKubeWatch(t, scenariosStart, definition.KubernetesAlerts)
	w.load(kubetest.Scenarios)
	w.evaluate(-6, 26)
	w.wantPages(
		"JobFailed batch/invoices 7-14: batch/invoices fails: its container app exits with an error",
		"JobFailed batch/reindex 6-: batch/reindex fails: its container app exits with an error",
		"PodsRefused team/wiki 5.5-25: team/wiki cannot create its pods: see its event FailedCreate",
		"WorkloadFails shop/cart 2.5-15.5: shop/cart is killed for memory, at a limit of 32 MiB",
		"WorkloadFails shop/catalog 7.5-: shop/catalog has a pod that is not ready",
		"WorkloadFails shop/checkout 7.5-: shop/checkout keeps restarting: its container app exits with code 1",
		"WorkloadFails shop/gateway 7.5-15.5: shop/gateway has a pod that is not ready",
		"WorkloadFails shop/ledger 7-: shop/ledger keeps restarting: its container app exits with code 3",
		"WorkloadFails shop/mailer 7.5-15.5: shop/mailer cannot start: its container app lacks a Secret or a ConfigMap, or has a wrong setting",
		"WorkloadFails shop/orders 7.5-15.5: shop/orders keeps restarting: its container migrate exits with code 2",
		"WorkloadFails shop/ranker 7.5-15.5: shop/ranker cannot be scheduled: no node fits its pod",
		"WorkloadFails shop/reviews 8-: shop/reviews keeps restarting: its container app exits with code 137, so something stops it, such as a failed probe or hook",
		"WorkloadFails shop/search 2.5-8.5: shop/search is killed for memory, at a limit of 32 MiB",
		"WorkloadFails shop/shipper 7-22.5: shop/shipper keeps restarting: its container app exits with code 1",
		"WorkloadFails shop/thumbs 7.5-: shop/thumbs cannot pull its image thumbs:9",
		"WorkloadFails shop/uploads 7.5-: shop/uploads cannot be scheduled, and its volume claim is not bound",
	)
}

// The innocent workloads are agent and moved on the lost node, evicted, parallel, pipeline, queue, store, and swap in rec-batch.
func TestRecordedOutagesPageOnce(t *testing.T) {
	w := newKubeWatch(t, time.Date(2027, 1, 4, 15, 20, 48, 0, time.UTC), definition.KubernetesAlerts, definition.ServiceAlerts)
	w.load(kubetest.Outages)
	w.evaluate(0, 21.5)
	for _, p := range w.pages {
		p.summaries = p.summaries[:1]
	}
	const long = "rec-shop/a-name-that-is-so-long-that-kubernetes-cuts-the-names-of-pods"
	w.wantPages(
		"JobFailed rec-batch/hungry 6-: rec-batch/hungry is killed for memory, at a limit of 32 MiB",
		"JobFailed rec-batch/indexed 6-: rec-batch/indexed fails: its container app exits with an error",
		"JobFailed rec-batch/late 6-: rec-batch/late has failed: it ran longer than its deadline",
		"KubeStateMetricsAbsent 16.5-20: kube-state-metrics does not respond, so no workload or node can page",
		"NodeNotReady rec-worker 6-11: The node rec-worker is not ready: its kubelet has stopped reporting",
		"PodsRefused rec-strict/exporter 5.5-: rec-strict/exporter cannot create its pods: see its event FailedCreate",
		"VolumeFillsUp rec-shop/files 6-13.5: The volume rec-shop/files has 2.344% of its space left",
		"WorkloadFails rec-batch/stuck 7.5-: rec-batch/stuck cannot pull its image missing:test",
		"WorkloadFails "+long+" 7.5-: "+long+" keeps restarting: its container app exits with code 1",
		"WorkloadFails rec-shop/debug-shell 7.5-: rec-shop/debug-shell keeps restarting: its container app exits with code 3",
		"WorkloadFails rec-shop/settings 7.5-: rec-shop/settings cannot start: a pod waits for a volume, its network or its image",
		"WorkloadFails rec-shop/swap 7.5-: rec-shop/swap cannot pull its image missing:test",
		"WorkloadFails rec-shop/typo 7.5-: rec-shop/typo cannot run its container app: StartError",
	)
}

// Two Prometheus servers send each cluster. kube-prometheus-stack adds the labels of its target to kube-state-metrics.
func TestRecordedClustersStayApart(t *testing.T) {
	w := newKubeWatch(t, scenariosStart, definition.KubernetesAlerts)
	for _, sender := range [][2]string{{"eu", "0"}, {"eu", "1"}, {"us & co", "0"}} {
		w.load(kubetest.Scenarios, "cluster", sender[0], "prometheus_replica", sender[1],
			"namespace", "monitoring", "pod", "ksm", "container", "ksm", "service", "ksm", "endpoint", "http")
	}
	w.evaluate(-1, 9)
	pages := map[string]*kubePage{}
	for _, p := range w.pages {
		pages[p.name] = p
	}
	if len(pages) != 32 || len(w.pages) != 32 {
		t.Errorf("%d pages for %d workloads, want 16 in each cluster", len(w.pages), len(pages))
	}
	for name, want := range map[string]string{
		"summary":       "shop/cart is killed for memory, at a limit of 32 MiB (cluster us & co)",
		"reason":        "CrashLoopBackOff, OOMKilled",
		"dashboard_url": "http://varve/#/views?builtin=kubernetes-workload&var-cluster=us+%26+co&var-namespace=shop&var-workload=cart",
	} {
		if got := pages["WorkloadFails us & co/shop/cart"].annotations.Get(name); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func TestAUserChangesWorkloadFailsOrTurnsItOff(t *testing.T) {
	simulateFleet(t, func(f *fleet) {
		f.files = append(f.files, definition.KubernetesAlerts)
		f.reload()
		replace := func(rules ...rulefmt.Rule) {
			text, err := definition.Encode(definition.Written{RuleGroup: rulefmt.RuleGroup{Name: "builtin:WorkloadFails", Rules: rules}})
			must(t, err)
			draft, err := f.Parse("mine", text)
			must(t, err)
			_, err = f.Put(Edit{Namespace: "mine"}, draft)
			must(t, err)
		}
		rules := definition.Parser{}.Files([]string{definition.KubernetesAlerts})[0].Groups[0].Rules
		changed := rules[slices.IndexFunc(rules, func(r rulefmt.Rule) bool { return r.Alert == "WorkloadFails" })]
		changed.For, changed.KeepFiringFor = model.Duration(5*time.Minute), 0
		replace(changed)

		const pod = `namespace="shop", pod="db-0"`
		f.add("", "kube-state-metrics", "ksm", map[string]float64{
			`kube_pod_owner{` + pod + `, owner_kind="StatefulSet", owner_name="db", owner_is_controller="true"}`: 1,
			`kube_pod_created{` + pod + `}`: 1, `kube_pod_status_ready{` + pod + `, condition="true"}`: 0,
		})
		target := f.add("", "pods", "db", map[string]float64{})
		target.labels, target.failing = labels.FromStrings("job", "pods", "instance", "db", "namespace", "shop", "pod", "db-0"), true
		f.hear(8.5)
		f.hear(3, "firing WorkloadFails /")
		f.wantSummary("shop/db has a pod that is not ready")
		replace()
		f.hear(6, "resolved WorkloadFails /", "firing TargetDown /db")
	})
}

//test:unraced
func TestMadeUpClustersPageOnceOrNever(t *testing.T) {
	for _, c := range slices.Concat(kubeCases, mostlyDownCases, sidecarCases, waitingCases, drainCases, monitorCases) {
		t.Run(c.name, func(t *testing.T) { simulateKubernetes(t, c.minutes, c.report).wantPages(c.pages...) })
	}
}

// kubeCase is a made-up cluster, and all pages that it sends within some minutes.
type kubeCase struct {
	name    string
	minutes float64
	report  func(s kubeScrape)
	pages   []string
}

var kubeCases = []kubeCase{
	{"scrapes of a failing workload", 34, func(s kubeScrape) {
		s.node(true)
		for i := range 2 {
			works := !s.between(0, 12) || math.Mod(s.minute, 2) == 1.5
			pod := s.pod(fmt.Sprint("web-1-", i), "ReplicaSet/web-1", -60, works)
			s.target(pod, works)
			s.flag(works, `redis_up{job="redis", instance="%d", %s}`, i, pod)
			if s.minute >= 0 {
				s.restarted(pod, min(math.Floor(s.minute/2)*2, 10), "Error")
			}
		}
	}, []string{"WorkloadFails shop/web 6.5-16: shop/web keeps restarting: its container app exits with an error"}},
	{"a healthy pod with a wrong port", 5, func(s kubeScrape) {
		s.target(s.pod("web-1-a", "ReplicaSet/web-1", -60, s.minute < 3), false)
	}, []string{"TargetDown shop/web-1-a 2-: The job pods gets no metrics for the pod shop/web-1-a at 9742a871"}},
	{"a slow start and a slow end", 8, func(s kubeScrape) {
		s.target(s.pod("web-2-a", "ReplicaSet/web-2", -1, s.minute >= 5), s.minute >= 5)
		old := s.pod("web-1-a", "ReplicaSet/web-1", -60, true)
		s.set(s.date(-1), `kube_pod_deletion_timestamp{%s}`, old)
		s.target(old, false)
	}, nil},
	{"all pods restart after a power cut", 6, func(s kubeScrape) {
		pod := s.pod("web-1-a", "ReplicaSet/web-1", -600, s.minute >= 1)
		s.restarted(pod, min(s.minute, 1), "Unknown")
	}, nil},
	{"a lost node", 16, func(s kubeScrape) {
		s.node(!s.between(1, 12))
		up := !s.between(0, 12)
		s.target(s.pod("agent-a", "DaemonSet/agent", -60, !s.between(1, 13)), up)
		s.flag(up, `up{job="node-exporter", instance="10.0.0.1:9100"}`)
		s.flag(up, `up{job="kubelet", instance="10.0.0.1:10250", node="n", metrics_path="/metrics"}`)
		s.flag(s.minute < 5, `up{job="node", instance="10.0.0.2:9100"}`)
	}, []string{
		"HostDown 10.0.0.2:9100 7-: 10.0.0.2:9100 does not respond",
		"NodeNotReady n 6-15: The node n is not ready: its kubelet has stopped reporting",
	}},
	{"a drained node", 31, func(s kubeScrape) {
		s.node(s.minute < 0)
		s.set(1, `kube_node_spec_unschedulable{node="n"}`)
		s.pod("agent-a", "DaemonSet/agent", -60, s.minute < 0)
		s.flag(s.minute < 0, `up{job="node-exporter", instance="n"}`)
	}, []string{"NodeNotReady n 30-: The node n is not ready: its kubelet has stopped reporting"}},
	{"a cordoned node with a workload, which is then drained", 12, func(s kubeScrape) {
		s.node(s.minute < 0)
		s.set(1, `kube_node_spec_unschedulable{node="n"}`)
		if s.minute < 6 {
			s.pod("db-0", "StatefulSet/db", -60, s.minute < 0)
		}
	}, []string{"NodeNotReady n 5-: The node n is not ready: its kubelet has stopped reporting"}},
	{"a container is killed for memory", 22, func(s kubeScrape) {
		s.node(true)
		s.flag(s.minute >= 0, `node_vmstat_oom_kill{job="node-exporter", instance="10.0.0.1:9100"}`)
		if pod := s.pod("db-0", "StatefulSet/db", -60, true); s.minute >= 1 {
			s.restarted(pod, 0, "OOMKilled")
			s.set(1.5*(1<<30), `kube_pod_container_resource_limits{%s, container="app", resource="memory"}`, pod)
		}
	}, []string{"WorkloadFails shop/db 3-8: shop/db is killed for memory, at a limit of 1.5 GiB"}},
	{"another process is killed for memory", 4, func(s kubeScrape) {
		s.node(true)
		s.flag(s.minute >= 0, `node_vmstat_oom_kill{job="node-exporter", instance="n"}`)
		s.flag(s.minute >= 0, `node_vmstat_oom_kill{job="node", instance="outside"}`)
	}, []string{
		"HostOutOfMemoryKill n 3-: n has killed a process for lack of memory",
		"HostOutOfMemoryKill outside 0-: outside has killed a process for lack of memory",
	}},
	{"kube-state-metrics is away while a workload fails", 28, func(s kubeScrape) {
		s.flag(!s.between(9, 20), `up{job="kube-state-metrics", instance="ksm"}`)
		s.target(`namespace="shop", pod="web-1-a"`, s.minute >= 23)
		if !s.between(9, 20) {
			s.pod("web-1-a", "ReplicaSet/web-1", -1, s.minute >= 23)
		}
	}, []string{
		"KubeStateMetricsAbsent 13-22: kube-state-metrics does not respond, so no workload or node can page",
		"WorkloadFails shop/web 6.5-26: shop/web has a pod that is not ready | shop/web was failing when kube-state-metrics last reported | shop/web has a pod that is not ready",
	}},
	{"kube-state-metrics has never worked", 5, func(s kubeScrape) {
		s.set(0, `up{job="kube-state-metrics", instance="ksm", cluster="a"}`)
		s.set(0, `scrape_samples_scraped{job="kube-state-metrics", instance="ksm", cluster="b"}`)
		s.set(1, `up{job="kubelet", instance="n", cluster="c"}`)
	}, []string{
		"KubeStateMetricsAbsent a 3-: kube-state-metrics does not respond, so no workload or node of the cluster a can page",
		"KubeStateMetricsAbsent b 3-: kube-state-metrics reports nothing, so no workload or node of the cluster b can page",
	}},
	{"static and bare pods, and an operator's", 8, func(s kubeScrape) {
		s.pod("etcd-n", "Node/n", -1, false)
		s.pod("pg-main-1", "Cluster/pg-main", -1, false)
		s.pod("debug-a", "", -1, false)
		old := s.pod("debug-b", "", -1, false)
		delete(s.values, `kube_pod_owner{`+old+`, owner_kind="", owner_name="", owner_is_controller="false"}`)
		s.set(1, `kube_pod_owner{%s, owner_kind="<none>", owner_name="<none>", owner_is_controller="<none>"}`, old)
	}, []string{
		"WorkloadFails shop/debug-a 6.5-: shop/debug-a has a pod that is not ready",
		"WorkloadFails shop/debug-b 6.5-: shop/debug-b has a pod that is not ready",
		"WorkloadFails shop/etcd-n 6.5-: shop/etcd-n has a pod that is not ready",
		"WorkloadFails shop/pg-main 6.5-: shop/pg-main has a pod that is not ready",
	}},
	{"a quota gives way to pods that are not ready", 22, func(s kubeScrape) {
		s.node(true)
		s.set(1, `kube_replicaset_spec_replicas{namespace="shop", replicaset="web-1"}`)
		s.flag(s.minute >= 6, `kube_replicaset_status_replicas{namespace="shop", replicaset="web-1"}`)
		if s.minute >= 6 {
			s.pod("web-1-a", "ReplicaSet/web-1", 6, s.minute >= 17)
		}
	}, []string{
		"PodsRefused shop/web 4-20: shop/web cannot create its pods: see its event FailedCreate | shop/web has a pod that is not ready",
	}},
	{"an autoscaler keeps adding pods after a repair", 18, func(s kubeScrape) {
		s.pod("web-1-a", "ReplicaSet/web-1", -1, s.minute >= 8)
		for born := 0.0; born <= s.minute; born++ {
			s.pod(fmt.Sprint("web-1-", born), "ReplicaSet/web-1", born, s.minute >= born+1)
		}
	}, []string{"WorkloadFails shop/web 6.5-11: shop/web has a pod that is not ready"}},
	{"a Job and a Deployment share a name", 8, func(s kubeScrape) {
		s.set(s.date(-2), `kube_job_status_start_time{namespace="shop", job_name="web"}`)
		s.set(1, `kube_job_failed{namespace="shop", job_name="web", condition="true"}`)
		s.pod("web-1-a", "ReplicaSet/web-1", 0, false)
	}, []string{
		"JobFailed shop/web 4-: shop/web has failed",
		"WorkloadFails shop/web 7.5-: shop/web has a pod that is not ready",
	}},
	{"a second scrape without honor_labels", 8, func(s kubeScrape) {
		own := s.pod("ksm-1-a", "ReplicaSet/ksm-1", -60, true) + `, exported_namespace="other"`
		s.set(1, `kube_pod_owner{%s, exported_pod="web-1-a", owner_kind="ReplicaSet", owner_name="web-1"}`, own)
		s.restarted(own+`, exported_pod="web-1-a"`, s.minute, "OOMKilled")
		s.set(1, `kube_replicaset_spec_replicas{%s, replicaset="web-1"}`, own)
		s.set(0, `kube_replicaset_status_replicas{%s, replicaset="web-1"}`, own)
	}, nil},
	{"volumes", 16, func(s kubeScrape) {
		for claim, free := range map[string]float64{
			"steady": 8, "loaded": max(12, 90-80*max(s.minute, 0)), "fills": max(14-s.minute/4, 9), "inodes": 50, "shipped": 0,
		} {
			own := fmt.Sprintf(`{namespace="shop", persistentvolumeclaim=%q}`, claim)
			s.set(free, "kubelet_volume_stats_available_bytes%s", own)
			s.set(100-free, "kubelet_volume_stats_used_bytes%s", own)
			s.set(300, "kubelet_volume_stats_inodes%s", own)
			s.set(map[bool]float64{true: 1, false: 200}[claim == "inodes" && s.minute < 10], "kubelet_volume_stats_inodes_free%s", own)
		}
		s.set(1, `kube_persistentvolumeclaim_access_mode{namespace="shop", persistentvolumeclaim="shipped", access_mode="ReadOnlyMany"}`)
	}, []string{
		"VolumeFillsUp shop/fills 4.5-: The volume shop/fills has 12.88% of its space left",
		"VolumeFillsUp shop/inodes 4-15: The volume shop/inodes has 0.3333% of its inodes left",
	}},
}

// BenchmarkKubernetesAlerts evaluates all groups once for 5,000 pods, of which 50 are killed for memory.
// At one evaluation in 30 seconds, 1.5 seconds are 5 % of a core.
func BenchmarkKubernetesAlerts(b *testing.B) {
	w := newKubeWatch(b, time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC), definition.KubernetesAlerts)
	targets, err := kubetest.Cluster(5000)
	must(b, err)
	const minutes = 10
	for _, t := range targets {
		for _, l := range t.Lines {
			if !strings.HasPrefix(l.Labels.Get("__name__"), "kube_") {
				continue
			}
			var batch series.Batch
			batch.AddSeries(t.Series(l))
			for at := w.start; !at.After(w.time(minutes)); at = at.Add(kubeTick) {
				batch.AddSample(at.UnixMilli(), 0, l.Value(at))
			}
			w.append(&batch)
		}
	}
	w.evaluate(0, minutes)
	for b.Loop() {
		w.evaluate(minutes, minutes)
	}
	if len(w.pages) != 10 {
		b.Errorf("%d pages, want one for each of the 10 failing Deployments", len(w.pages))
	}
}
