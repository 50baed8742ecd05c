package kubetest

import (
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// This file makes up the metrics of a Kubernetes cluster of any size, for benchmarks and tests. It starts from three
// /metrics pages that were saved on a real node (testdata): those of kube-state-metrics, the kubelet and cAdvisor.
// Cluster copies the series of that node and of two of its pods many times, under new names.

// The shape of a large cluster.
const (
	podsPerDeployment = 5
	podsPerNode       = 50
	podsPerNamespace  = 100
	oldReplicaSets    = 3   // of each Deployment
	failingEvery      = 100 // Deployments
)

// pagesTime is when the real pages were saved, in seconds.
const pagesTime = 1799070135

// original names a Deployment in the saved pages that serves as a template, with its ReplicaSet and one pod. All are in
// the namespace shop.
type original struct{ deployment, replicaSet, pod string }

var (
	healthy   = original{"web", "web-d5c68964", "web-d5c68964-d9bf5"}
	oomKilled = original{"leak", "leak-75c8bd8c7b", "leak-75c8bd8c7b-dw6c8"}
)

// Target is a scrape target with the series of its /metrics page. Labels are the target labels that kube-prometheus
// would add.
type Target struct {
	Labels labels.Labels
	Lines  []Line
}

// Line is one series of a /metrics page. saved is its value in the saved page.
type Line struct {
	Labels labels.Labels
	saved  float64
}

// Value returns the value that a scrape at a given time sees. Timestamps move along with that time, cAdvisor's
// measurements vary, and all other values stay as they were saved.
func (l Line) Value(at time.Time) float64 {
	name, seconds := l.Labels.Get("__name__"), float64(at.Unix())
	// A value within a day of pagesTime is taken for a Unix timestamp.
	isDate := math.Abs(l.saved-pagesTime) < 86400
	switch {
	case isDate && strings.HasSuffix(name, "_last_terminated_timestamp"):
		// A crashing container has always ended within the last four minutes.
		return math.Floor(seconds/240) * 240
	case isDate:
		// Other timestamps are as long before the last midnight as they were before pagesTime.
		return math.Floor(seconds/86400)*86400 - pagesTime + l.saved
	case l.saved == 0 || !strings.HasPrefix(name, "container_") || strings.HasPrefix(name, "container_spec_"):
		return l.saved
	}
	// Each series follows a sine wave with a phase of its own. A counter starts at the Unix time 1.7e9, and grows on
	// average by 0.02 a second if it counts seconds, or else by 20. The wave is too weak to make it fall. A gauge
	// varies by 10 %.
	wave := math.Sin(seconds/100 + float64(l.Labels.Hash()%1000))
	if strings.HasSuffix(name, "_seconds_total") {
		return math.Round((seconds-1.7e9+50*wave)*2e4) / 1e6
	} else if strings.HasSuffix(name, "_total") {
		return math.Round((seconds - 1.7e9 + 50*wave) * 20)
	}
	return math.Round(l.saved * (1 + wave/10))
}

// Cluster returns kube-state-metrics, and the kubelet and cAdvisor of each node, for a number of pods.
// The Deployments app-0, app-1 and so on have five pods each, and fill the namespaces team-0, team-1 and so on.
// The pods of each hundredth Deployment, from app-0, are killed for memory. The nodes are node-0, node-1 and so on.
func Cluster(pods int) ([]Target, error) {
	pages := map[string][]Line{}
	for _, name := range []string{"kube-state-metrics", "kubelet", "cadvisor"} {
		lines, err := readPage(name)
		if err != nil {
			return nil, fmt.Errorf("read the page of %s: %w", name, err)
		}
		pages[name] = lines
	}
	state := Target{Labels: labels.FromStrings("job", "kube-state-metrics", "instance", "10.244.0.2:8080")}
	nodes := (pods + podsPerNode - 1) / podsPerNode
	kubelets, cadvisors := make([]Target, nodes), make([]Target, nodes)
	for i := range nodes {
		node := fmt.Sprint("node-", i)
		kubelets[i].Labels = labels.FromStrings("job", "kubelet", "instance", node, "node", node, "metrics_path", "/metrics")
		cadvisors[i].Labels = labels.NewBuilder(kubelets[i].Labels).Set("metrics_path", "/metrics/cadvisor").Labels()
		renamed := map[string]string{"node": node}
		// The real node had the name "node". Series without a namespace are about the node itself.
		state.copy(linesWith(linesWith(pages["kube-state-metrics"], "node", "node"), "namespace", ""), renamed)
		kubelets[i].copy(linesWith(pages["kubelet"], "namespace", ""), renamed)
		cadvisors[i].copy(linesWith(pages["cadvisor"], "namespace", ""), renamed)
	}
	for i := range pods {
		number, from := i/podsPerDeployment, healthy
		if number%failingEvery == 0 {
			from = oomKilled
		}
		deployment := fmt.Sprint("app-", number)
		replicaSet := deployment + "-d5c68964"
		renamed := map[string]string{
			"shop": fmt.Sprint("team-", i/podsPerNamespace), "node": fmt.Sprint("node-", i%nodes),
			from.deployment: deployment, from.replicaSet: replicaSet, from.pod: fmt.Sprintf("%s-%05d", replicaSet, i),
		}
		state.copy(linesWith(pages["kube-state-metrics"], "pod", from.pod), renamed)
		kubelets[i%nodes].copy(linesWith(pages["kubelet"], "pod", from.pod), renamed)
		cadvisors[i%nodes].copy(linesWith(pages["cadvisor"], "pod", from.pod), renamed)
		if i%podsPerDeployment == 0 {
			state.addDeployment(pages["kube-state-metrics"], from, renamed)
		}
	}
	return append(append(kubelets, cadvisors...), state), nil
}

// addDeployment copies a Deployment and its ReplicaSet, and adds the empty ReplicaSets of earlier rollouts.
func (t *Target) addDeployment(page []Line, from original, renamed map[string]string) {
	replicaSet := linesWith(page, "replicaset", from.replicaSet)
	t.copy(withReplicas(linesWith(page, "deployment", from.deployment), podsPerDeployment), renamed)
	t.copy(withReplicas(replicaSet, podsPerDeployment), renamed)
	for old := range oldReplicaSets {
		renamed[from.replicaSet] = fmt.Sprintf("%s-7cbc978c%d", renamed[from.deployment], old)
		t.copy(withReplicas(replicaSet, 0), renamed)
	}
}

// withReplicas returns the lines with each replica count that is not zero set to pods.
func withReplicas(lines []Line, pods float64) (changed []Line) {
	for _, l := range lines {
		if l.saved > 0 && strings.Contains(l.Labels.Get("__name__"), "_replicas") {
			l.saved = pods
		}
		changed = append(changed, l)
	}
	return changed
}

// identifier matches the UID of a pod, and the ID of a container.
var identifier = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{64}`)

// copy adds lines to the target, and replaces each label value that is a key of renamed. A renamed pod also gets a UID
// and container IDs of its own, which are derived from its new name.
func (t *Target) copy(lines []Line, renamed map[string]string) {
	made := map[string]string{}
	for _, l := range lines {
		builder, pod := labels.NewBuilder(l.Labels), renamed[l.Labels.Get("pod")]
		l.Labels.Range(func(label labels.Label) {
			if name, ok := renamed[label.Value]; ok {
				builder.Set(label.Name, name)
			} else if pod != "" && label.Name != "image_id" {
				if made[label.Value] == "" {
					made[label.Value] = identifier.ReplaceAllStringFunc(label.Value, func(old string) string {
						return fmt.Sprintf("%x", sha256.Sum256([]byte(pod+old)))[:len(old)]
					})
				}
				builder.Set(label.Name, made[label.Value])
			}
		})
		t.Lines = append(t.Lines, Line{builder.Labels(), l.saved})
	}
}

// linesWith returns the lines whose label name has this value. An empty value selects the lines without that label.
func linesWith(page []Line, name, value string) (found []Line) {
	for _, l := range page {
		if l.Labels.Get(name) == value {
			found = append(found, l)
		}
	}
	return found
}

// readPage parses a saved /metrics page from testdata.
func readPage(name string) (page []Line, err error) {
	file, err := files.Open("testdata/" + name + ".txt.gz")
	if err != nil {
		return nil, err
	}
	unpacked, err := gzip.NewReader(file)
	if err != nil {
		return nil, err
	}
	scanner, promQL := bufio.NewScanner(unpacked), parser.NewParser(parser.Options{})
	for scanner.Scan() {
		text := scanner.Text()
		if strings.HasPrefix(text, "#") {
			continue
		}
		// The series ends at its closing brace, or at the first space if it has no labels.
		end := max(strings.LastIndex(text, "}")+1, strings.Index(text, " "))
		ls, err := promQL.ParseMetric(text[:end])
		if err != nil {
			return nil, err
		}
		saved, err := strconv.ParseFloat(strings.Fields(text[end:])[0], 64)
		if err != nil {
			return nil, err
		}
		if !math.IsInf(saved, 0) && !math.IsNaN(saved) { // JSON has no such numbers.
			page = append(page, Line{ls.WithoutEmpty(), saved})
		}
	}
	return page, scanner.Err()
}

// Series returns the labels with which a line of the target is stored.
func (t Target) Series(l Line) labels.Labels {
	builder := labels.NewBuilder(t.Labels)
	l.Labels.Range(func(label labels.Label) { builder.Set(label.Name, label.Value) })
	return builder.Labels()
}
