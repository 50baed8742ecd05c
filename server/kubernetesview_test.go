package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/kubetest"
	"github.com/varve-db/varve/server/config"
)

// troubleBegins is the minute 0 of the recording kubetest.Scenarios.
var troubleBegins = time.Date(2027, 1, 4, 14, 20, 30, 0, time.UTC)

// kubernetesView sends the queries of the dashboard Kubernetes to a node with two copies of a recorded cluster.
// One has no label cluster. A Prometheus has sent the other: it has external labels, and cAdvisor's series lack the label node.
type kubernetesView struct {
	t       *testing.T
	node    *testNode
	queries map[string][]string // for the first and the second copy
	menus   map[string]string
}

// newKubernetesView starts a node without samples.
func newKubernetesView(t *testing.T) *kubernetesView {
	t.Helper()
	now := func(_ *config.Config, o *Options) {
		o.Now = func() time.Time { return troubleBegins.Add(time.Hour) }
		o.CacheCostMin = -1
	}
	return &kubernetesView{t: t, node: startFull(t, t.TempDir(), now), queries: readViewQueries(t, "kubernetes.json.gz")}
}

func startWithKubernetes(t *testing.T) *kubernetesView {
	t.Helper()
	v := newKubernetesView(t)
	recording, err := kubetest.Recording(kubetest.Scenarios)
	if err != nil {
		t.Fatal(err)
	}
	allQueries := fmt.Sprint(v.queries)
	var lines bytes.Buffer
	for _, s := range recording {
		metric := s.Labels.Map()
		if name := metric["__name__"]; !strings.Contains(allQueries, containerPrefix.ReplaceAllString(name, "container_")) {
			continue
		}
		writeRecorded(t, &lines, metric, s)
		if metric["job"] == "kubelet" {
			delete(metric, "node")
		}
		maps.Copy(metric, map[string]string{"cluster": "sent", "prometheus": "monitoring/k8s", "job": "other"})
		writeRecorded(t, &lines, metric, s)
	}
	v.node.do("POST", "/api/v1/import", lines.String()).want(t, "the recording", 204, "")
	return v
}

var containerPrefix = regexp.MustCompile(`^kube_pod_(init_)?container_`)

func writeRecorded(t *testing.T, to *bytes.Buffer, metric map[string]string, s kubetest.Series) {
	t.Helper()
	values := make([]*float64, len(s.Values)) // null is a stale marker
	for i, value := range s.Values {
		if !math.IsNaN(value) {
			values[i] = &value
		}
	}
	if err := json.NewEncoder(to).Encode(map[string]any{"metric": metric, "values": values, "timestamps": s.Times}); err != nil {
		t.Fatal(err)
	}
}

// filled returns a query with the values of its variables.
func (v *kubernetesView) filled(query, cluster string) string {
	return strings.NewReplacer(
		"$__range_s", "3600", "$__range", "1h", "$__window", "5m", "$__interval", "1m", "$__auto_30_600", "10m", "$cluster", cluster,
		"$namespace", "shop", "$workload", v.menus["workload"], "$pod", v.menus["pod"], "$node", "node",
		"${pods:pipe}", v.menus["pods"], "${current:pipe}", v.menus["current"],
	).Replace(query)
}

// rows returns the sorted series of a query at a minute, each as some of its labels and its value. Both clusters have to agree.
func (v *kubernetesView) rows(name string, minute float64, labels ...string) []string {
	v.t.Helper()
	var both [2][]string
	for i, cluster := range []string{"", "sent"} {
		query := v.filled(v.queries[name][i], cluster)
		form := url.Values{"query": {query}, "time": {strconv.FormatInt(troubleBegins.Unix()+int64(60*minute), 10)}}
		a := v.node.do("POST", "/api/v1/query", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
		if a.code != 200 || strings.Contains(a.body, `"warnings"`) {
			v.t.Fatalf("%s at minute %v: %d %.2000s", name, minute, a.code, a.body)
		}
		var data struct {
			Result []struct {
				Metric map[string]string
				Value  []any
			}
		}
		a.data(v.t, &data)
		for _, s := range data.Result {
			var row []string
			for _, label := range labels {
				row = append(row, s.Metric[label])
			}
			value, _ := strconv.ParseFloat(fmt.Sprint(s.Value[1]), 64)
			both[i] = append(both[i], strings.Join(append(row, strconv.FormatFloat(value, 'g', 9, 64)), " "))
		}
		slices.Sort(both[i])
	}
	if !slices.Equal(both[0], both[1]) {
		v.t.Errorf("%s at minute %v: the clusters have %q and %q", name, minute, both[0], both[1])
	}
	return both[0]
}

func (v *kubernetesView) want(name string, minute float64, labels, want string) {
	v.t.Helper()
	if got := strings.Join(v.rows(name, minute, strings.Fields(labels)...), ", "); got != want {
		v.t.Errorf("%s at minute %v:\ngot  %s\nwant %s", name, minute, got, want)
	}
}

const brokenNow = ": Broken at the end of the range: Pods"

func TestTheDashboardKubernetesOnARecordedCluster(t *testing.T) {
	v := startWithKubernetes(t)
	v.menus = map[string]string{"workload": "cart", "pod": "cart-696998c6bb-cb556"}
	v.wantNamedPods(9.5)
	v.wantNamedPods(16)
	v.wantTroubles()
	v.wantResources()
	v.wantRollouts()
	v.wantCachedGraphs()

	// Two replicas of kube-state-metrics run at minute 16, and the pod is gone.
	for name := range v.queries {
		v.rows(name, 16, "namespace", "workload", "pod", "node", "container")
	}
	v.want("pod: Pod: State", 16, "pod", "cart-696998c6bb-cb556 0")
	v.want("pod: Pod: Node", 16, "node", "node 1")
	v.want("pod: Containers: Last termination", 16, "container reason", "app OOMKilled 1")
	v.want("pod: Containers: Memory limit", 16, "container", "app 33554432")
	v.want("workload: Pods: Restarts", 16, "pod",
		"cart-58d6bb9f4c-gqtb4 0, cart-58d6bb9f4c-m2rg5 0, cart-696998c6bb-cb556 7, cart-696998c6bb-hgvkp 6")
}

// TestRestartsInTheRange has a pod for each value from which the column counts. The range is the hour before minute 30.
func TestRestartsInTheRange(t *testing.T) {
	v := newKubernetesView(t)
	at := func(minute int) time.Time { return troubleBegins.Add(time.Duration(minute) * time.Minute) }
	var lines strings.Builder
	for namespace, pod := range map[string]struct{ created, scraped, first, last int }{
		"old":     {created: -90, scraped: -32, first: 4, last: 6},
		"gap":     {created: -90, scraped: 10, first: 4, last: 7},
		"young":   {created: 5, scraped: 10, first: 4, last: 5},
		"healthy": {created: 5, scraped: 10},
	} {
		for _, cluster := range []string{"", "sent"} {
			ls := fmt.Sprintf(`cluster=%q,namespace=%q,pod="p",uid="u"`, cluster, namespace)
			const counter = "kube_pod_container_status_restarts_total{%s,container=\"app\"} %d %d\n"
			fmt.Fprintf(&lines, counter, ls, pod.first, at(pod.scraped).UnixMilli())
			fmt.Fprintf(&lines, counter, ls, pod.last, at(20).UnixMilli())
			fmt.Fprintf(&lines, "kube_pod_created{%s} %d %d\n", ls, at(pod.created).Unix(), at(20).UnixMilli())
		}
	}
	v.node.do("POST", "/api/v1/import/prometheus", lines.String()).want(t, "the pods", 204, "")
	v.want("cluster: Namespaces: Restarts", 30, "namespace", "gap 3, healthy 0, old 2, young 5")
}

// wantNamedPods checks that the lists of a node's pods change no result of its page, and keeps them for the other checks.
func (v *kubernetesView) wantNamedPods(minute float64) {
	list := func(menu string) string {
		return strings.ReplaceAll(strings.Join(v.rows("node: menu "+menu, minute, "pod"), "|"), " 1", "")
	}
	lists := map[string]string{"pods": list("pods"), "current": list("current")}
	if !strings.Contains(lists["pods"], "|cart-696998c6bb-cb556|") || !strings.Contains(lists["current"], "|ledger-0|") {
		v.t.Errorf("the node has the pods %q", lists)
	}
	for name, queries := range v.queries {
		if !strings.Contains(queries[0], ":pipe}") {
			continue
		}
		maps.Copy(v.menus, map[string]string{"pods": ".*", "current": ".*"})
		all := v.rows(name, minute, "namespace", "pod", "name", "reason")
		maps.Copy(v.menus, lists)
		v.want(name, minute, "namespace pod name reason", strings.Join(all, ", "))
	}
}

func TestANodeWithManyPodsNamesNone(t *testing.T) {
	v := newKubernetesView(t)
	var lines strings.Builder
	for pod := range 751 {
		for _, cluster := range []string{"", "sent"} {
			fmt.Fprintf(&lines, "kube_pod_info{cluster=%q,node=\"node\",pod=\"job-%d\"} 1 %d\n", cluster, pod, troubleBegins.UnixMilli())
		}
	}
	v.node.do("POST", "/api/v1/import/prometheus", lines.String()).want(t, "the pods", 204, "")
	v.want("node: menu pods", 1, "pod", ".* 751")
	v.want("node: menu current", 1, "pod", ".* 751")
}

func (v *kubernetesView) wantTroubles() {
	v.want("cluster"+brokenNow, -1, "name reason", "")
	v.want("cluster"+brokenNow, 9.5, "name reason", "cart OOMKilled 2, catalog Not ready 1, checkout Exit code 1 3, gateway Not ready 1, "+
		"invoices Job failed 0, ledger Exit code 3 2, mailer CreateContainerConfigError 1, orders Exit code 2 1, ranker Unschedulable 1, "+
		"reindex Job failed 0, reviews Exit code 137 1, shipper Exit code 1 1, thumbs ImagePullBackOff 1, uploads Unbound claim 1, "+
		"wiki Pods refused 0")
	v.want("cluster"+brokenNow, 11, "name reason", "kube-state-metrics No samples 0")
	v.want("workload"+brokenNow, 9.5, "name reason", "cart-696998c6bb-cb556 OOMKilled 1, cart-696998c6bb-hgvkp OOMKilled 1")

	// The workload prices has a bad rollout for a minute, and a run of cleanup fails.
	lasting := []string{"catalog", "checkout", "ledger", "reindex", "reviews", "thumbs", "uploads"}
	repaired := []string{"cart", "search", "shipper", "orders", "gateway", "mailer", "ranker", "wiki", "invoices", "prices", "cleanup"}
	for minute := 0.0; minute <= 28; minute++ {
		var listed []string
		for _, row := range v.rows("cluster"+brokenNow, minute, "name") {
			listed = append(listed, strings.Fields(row)[0])
		}
		if minute == 11 {
			continue
		}
		isExpected := func(name string) bool {
			return slices.Contains(lasting, name) || minute < 24 && slices.Contains(repaired, name)
		}
		missing := slices.DeleteFunc(slices.Clone(lasting), func(name string) bool { return minute < 7 || slices.Contains(listed, name) })
		if innocent := slices.DeleteFunc(listed, isExpected); len(innocent)+len(missing) > 0 {
			v.t.Errorf("minute %v lists %v, and lacks %v", minute, innocent, missing)
		}
	}
}

func (v *kubernetesView) wantResources() {
	// The pods of batch have finished. Two pods of shop have no node.
	v.want("cluster: Namespaces: Pods", 9.5, "namespace", "batch 0, kube-system 2, monitoring 1, preview 0, shop 26, team 1")
	v.want("cluster: Namespaces: CPU requests", 9.5, "namespace", "kube-system 0.1, monitoring 0.25, shop 0.12, team 0.005")
	v.want("cluster: Nodes: CPU requested", 9.5, "node", "node 0.2375")
	v.want("node: CPU, in cores graph: requests", 9.5, "", "0.475")
	for _, minute := range []float64{9.5, 16} {
		v.want("workload: Memory graph: limits", minute, "", "67108864")
		v.want("cluster: CPU, in cores graph: allocatable", minute, "", "2")
	}
	// These are the sums of the containers in the recording, without sandboxes and the totals of pods.
	v.want("cluster: Namespaces: Memory", 9.5, "namespace", "kube-system 24752128, monitoring 82198528, shop 5324800, team 372736")
	v.want("pod: Containers: Restarts", 9.5, "container", "app 6")
}

// wantCachedGraphs refreshes each graph of each level, which has to find a cached result.
func (v *kubernetesView) wantCachedGraphs() {
	hits := 0
	for name, queries := range v.queries {
		if !strings.Contains(name, " graph: ") && !strings.HasSuffix(name, ": rollouts") {
			continue
		}
		// Two names may have the same query. Each gets its own steps, so that only the refresh finds a result.
		start := troubleBegins.UnixMilli() + int64(hits)
		for _, from := range []int64{start, start + 60_000} {
			form := url.Values{"query": {v.filled(queries[0], "")}, "step": {"60"}}
			form.Set("start", time.UnixMilli(from).Format(time.RFC3339Nano))
			form.Set("end", time.UnixMilli(from).Add(20*time.Minute).Format(time.RFC3339Nano))
			v.node.do("POST", "/api/v1/query_range", form.Encode(), "Content-Type", "application/x-www-form-urlencoded").want(v.t, name, 200, "success")
		}
		hits++
		if !strings.Contains(v.node.get("/metrics").body, fmt.Sprintf("\nvarve_query_cache_hits_total %d\n", hits)) {
			v.t.Fatalf("%s is not cached", name)
		}
	}
	if hits < 50 {
		v.t.Errorf("the five levels have only %d queries for graphs", hits)
	}
}

func (v *kubernetesView) wantRollouts() {
	var marked []string
	for minute := 0.0; minute <= 28; minute++ {
		for _, row := range v.rows("cluster: rollouts", minute, "job")[1:] {
			marked = append(marked, fmt.Sprint(minute, " ", strings.Fields(row)[0]))
		}
	}
	// The rollout of prices is undone. Scaling, a paused Deployment and a new pod of kube-state-metrics get no mark.
	const want = "1 shop/catalog, 2 shop/frontend, 2 shop/prices, 3 shop/prices, 13 shop/cart, 13 shop/gateway, 13 shop/orders"
	if got := strings.Join(marked, ", "); got != want {
		v.t.Errorf("the rollouts are %s, want %s", got, want)
	}
}
