//go:build e2e

package kubernetes

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// pageLimit is the promised ten minutes, and a minute in which a new pod starts and fails.
	pageLimit = 11 * time.Minute
	// resolveLimit also covers Alertmanager's default group_interval.
	resolveLimit = 12 * time.Minute
)

func guide(t *testing.T) (values, install, breakWorkload string) {
	found := blocks(t, "metrics/KUBERNETES-MONITORING.md", "Monitor a Kubernetes cluster")
	install, breakWorkload, _ = strings.Cut(found[2], "\n")
	return found[1], install, breakWorkload
}

// monitor installs the chart as the guide does, with a webhook in the namespace as its receiver.
func (n *namespace) monitor(flags string) {
	n.t.Helper()
	n.apply("webhook.yaml")
	values, install, _ := guide(n.t)
	values = regexp.MustCompile(`(?m)^image: .*$`).ReplaceAllString(values, "")
	values = regexp.MustCompile(`https://\w+\.example/\w+`).ReplaceAllString(values, "http://webhook:8080/cgi-bin/receive")
	n.write("values.yaml", values+smallPods)
	n.run("kubectl wait --for=condition=Ready pod/webhook --timeout=3m; " + install + " --timeout=8m " + flags)
}

// ownPages returns a line for each page with a status. Each Varve sees the whole cluster, so other namespaces are left out.
func (n *namespace) ownPages(status string) (lines []string) {
	for _, p := range n.pages() {
		isForeign := p.Labels["namespace"] != "" && p.Labels["namespace"] != n.name
		if p.Status == status && !isForeign && p.Labels["alertname"] != "Watchdog" {
			lines = append(lines, p.Labels["alertname"]+": "+strings.TrimPrefix(p.Annotations["summary"], n.name+"/"))
		}
	}
	slices.Sort(lines)
	return lines
}

// awaitPages waits until each pattern has its page. It fails for a second page, and for any other page.
func (n *namespace) awaitPages(status string, limit time.Duration, patterns ...string) {
	n.t.Helper()
	began := time.Now()
	var lines []string
	n.await(limit, func() error {
		lines = n.ownPages(status)
		for _, pattern := range patterns {
			if !slices.ContainsFunc(lines, regexp.MustCompile(pattern).MatchString) {
				return fmt.Errorf("no %s page matches %q: %q", status, pattern, lines)
			}
		}
		return nil
	})
	n.t.Logf("%s after %s: %q", status, time.Since(began).Round(time.Second), lines)
	if len(lines) != len(patterns) {
		n.t.Errorf("want %d %s pages", len(patterns), status)
	}
}

func TestPagesNameTheirCause(t *testing.T) {
	n := newNamespace(t, "pages", "baseline")
	n.monitor("")
	n.apply("healthy.yaml")
	_, _, breakWorkload := guide(t)
	n.run(breakWorkload)
	n.apply("failing.yaml")
	deadline := time.Now().Add(pageLimit)

	// One target for each pod, whatever its ports and sidecars. The finished pod has none.
	own := fmt.Sprintf(`{job="kubernetes-pods", namespace=%q}`, n.name)
	n.awaitSeries("answer"+own, 4)
	n.awaitSeries("up"+own, 4)
	n.awaitSeries(`group by (metrics_path) (up{job="kubelet", node!=""} == 1)`, 2)
	n.awaitSeries(`group by (job) (up{job=~"apiserver|kube-state-metrics"} == 1)`, 2)
	n.awaitSeries(fmt.Sprintf(`group(container_memory_working_set_bytes{job="kubelet", namespace=%q, pod="varve-0", container="varve"})`, n.name), 1)
	n.run(`kubectl rollout restart deployment/shop; kubectl rollout status deployment/shop
		kubectl scale deployment/shop --replicas=3; kubectl rollout status deployment/shop; kubectl scale deployment/shop --replicas=1`)

	want := []string{
		"^WorkloadFails: broken .*image", "^WorkloadFails: hungry is killed for memory, at a limit of 32 MiB",
		"^WorkloadFails: exits .*3", "^JobFailed: report ",
	}
	n.awaitPages("firing", time.Until(deadline), want...)
	heartbeats := 0
	for _, p := range n.pages() {
		if p.Labels["alertname"] == "Watchdog" {
			heartbeats++
		} else if link := p.Annotations["runbook_url"]; !strings.HasPrefix(link, "http://localhost:7480/") {
			t.Errorf("no browser opens %q", link)
		}
	}
	if heartbeats < 3 {
		t.Errorf("the Watchdog has come %d times", heartbeats)
	}

	n.run("kubectl delete deployment broken; kubectl delete -f failing.yaml")
	n.awaitPages("resolved", resolveLimit, "^WorkloadFails: broken ", "^WorkloadFails: hungry ", "^WorkloadFails: exits ", "^JobFailed: report ")
	n.awaitPages("firing", 0, want...)
}

func TestFailingKubeStateMetricsPages(t *testing.T) {
	n := newNamespace(t, "state", "restricted")
	n.monitor("")
	n.awaitSeries(`up{job="kube-state-metrics"} == 1`, 1)
	n.run("kubectl scale deployment/varve-kube-state-metrics --replicas=0")
	n.awaitPages("firing", pageLimit, "^KubeStateMetricsAbsent: ")
	n.run("kubectl wait --for=condition=Ready pod/varve-0 --timeout=0")

	// A second release in the namespace brings the kube-state-metrics that the first one then names.
	n.write("other.yaml", smallPods+"kubernetes: {enabled: true}\npersistence: {enabled: false}\n")
	n.run(`helm install other varve-VERSION.tgz -f other.yaml --wait
		helm upgrade varve varve-VERSION.tgz --reuse-values --set kubernetes.kubeStateMetrics.address=other-varve-kube-state-metrics:8080`)
	n.awaitPages("resolved", resolveLimit, "^KubeStateMetricsAbsent: ")
	if out := n.run("kubectl get deployments -o name"); strings.Count(out, "\n") != 1 {
		t.Errorf("want only the second release's kube-state-metrics, got %s", out)
	}
}

func TestThreeReplicasMonitorThroughADeletedLeader(t *testing.T) {
	n := newNamespace(t, "leader", "privileged")
	// Starved pods would hold elections of their own.
	n.monitor("--set replicas=3,resources.requests.cpu=200m,kubernetes.nodeExporter.enabled=true")
	const targets = `up{job=~"apiserver|kubelet|kube-state-metrics|node-exporter"}`
	n.awaitSeries(targets+" == 1", 5)
	began := time.Now()
	_, _, breakWorkload := guide(t)
	n.run(breakWorkload)

	// The first leader goes while the alert waits for its time, and the second after the page.
	time.Sleep(5*time.Minute + 30*time.Second)
	n.deleteLeader()
	n.awaitPages("firing", time.Until(began.Add(pageLimit)), "^WorkloadFails: broken .*image")
	n.deleteLeader()
	time.Sleep(time.Minute)
	n.awaitPages("firing", 0, "^WorkloadFails: broken ")
	n.awaitPages("resolved", 0)

	// Each target has been scraped every 30 s. A change of leader may shift a scrape, and must not skip it.
	seconds := int(time.Since(began).Seconds())
	t.Log(n.run(fmt.Sprintf("kubectl exec varve-0 -- /varve query 'sum_over_time(%s[%ds])'; echo in %[2]d s", targets, seconds)))
	for _, series := range []string{
		targets,
		fmt.Sprintf(`kube_pod_info{namespace=%q, pod="webhook"}`, n.name),
		fmt.Sprintf(`container_memory_working_set_bytes{namespace=%q, container="webhook"}`, n.name),
		`node_load1`,
	} {
		at := fmt.Sprintf("%s[%ds] @ %d", series, seconds, began.Unix()+int64(seconds))
		n.awaitSeries(fmt.Sprintf("absent_over_time(%s) or count_over_time(%[1]s) < %d", at, seconds/30), 0)
	}
	n.awaitOutput("kubectl exec varve-0 -- /varve gaps", "no gaps")
}

// deleteLeader deletes the pod that leads, and waits until it is back.
func (n *namespace) deleteLeader() {
	n.t.Helper()
	status := n.run("kubectl exec varve-0 -- /varve cluster status --json")
	leader := regexp.MustCompile(`"leader":\s*"(varve-\d)"`).FindStringSubmatch(status)
	if leader == nil {
		n.t.Fatalf("no pod leads: %s", status)
	}
	n.t.Logf("deleting %s", leader[1])
	n.run("kubectl delete pod " + leader[1])
	n.awaitVoters(3)
}
