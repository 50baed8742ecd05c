package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/internal/kubetest"
)

// This file makes the cluster of morning.go from the series of kubetest, whose pods never change. Here each Deployment
// rolls out once a day, and each CronJob runs for five minutes in fifteen.

const (
	podsPerDeployment = 5
	podsPerNode       = 50
	podsPerNamespace  = 100
	podsPerCronJob    = 250
	failingEvery      = 100 // Deployments
	// stateScraper is kube-state-metrics as a target's scraper. The kubelets follow it.
	stateScraper = 1
)

// Only the series that the dashboard reads are loaded. Those of its graphs get all days, and those of its tables two hours.
var (
	ofGraphs = regexp.MustCompile(`^(kube_pod_(owner|created|info|container_resource_.*|container_status_restarts_total)|` +
		`kube_pod_status_phase (Succeeded|Failed)|kube_replicaset_(created|spec_replicas)|kube_node_status_allocatable|` +
		`container_(cpu_usage_seconds_total|memory_working_set_bytes))$`)
	ofTables = regexp.MustCompile(`^(kube_pod_status_(phase (Running|Pending)|ready)|` +
		`kube_pod_container_status_(waiting_reason|last_terminated_.*)|kube_node_(status_condition|spec_unschedulable))$`)
)

// kubeSeries are the series of one object, by who scrapes them and for how long they are loaded.
type kubeSeries struct{ state, stateOfTables, cadvisor []bench.Member }

// seriesOfObject returns the series of a small cluster that have some labels, given as names and values.
func seriesOfObject(small []kubetest.Target, pairs ...string) (s kubeSeries) {
	wanted := labels.FromStrings(pairs...)
	for _, t := range small {
		for _, line := range t.Lines {
			ls, matches := t.Series(line), true
			wanted.Range(func(l labels.Label) { matches = matches && ls.Get(l.Name) == l.Value })
			if !matches {
				continue
			}
			name, m := ls.Get("__name__"), bench.Member{Kind: bench.Constant, Start: line.Value(time.Now())}
			ls.Range(func(l labels.Label) { m.Labels = append(m.Labels, bench.Label{Name: l.Name, Value: l.Value}) })
			switch withPhase := strings.TrimSpace(name + " " + ls.Get("phase")); {
			case ofTables.MatchString(withPhase):
				s.stateOfTables = append(s.stateOfTables, m)
			case !ofGraphs.MatchString(withPhase):
			case strings.HasPrefix(name, "kube_"):
				if strings.HasSuffix(name, "_restarts_total") && m.Start > 0 {
					m.Kind = bench.SlowCounter
				}
				s.state = append(s.state, m)
			case ls.Has("container"):
				if m.Kind = bench.ByteGauge; strings.HasSuffix(name, "_total") {
					m.Kind = bench.FloatCounter
				}
				s.cadvisor = append(s.cadvisor, m)
			}
		}
	}
	return s
}

// withValue returns a copy of a page in which a metric has another constant.
func withValue(page []bench.Member, metric string, value float64) []bench.Member {
	page = slices.Clone(page)
	for i, m := range page {
		if labelOf(m, "__name__") == metric {
			page[i].Start = value
		}
	}
	return page
}

// clusterMaker adds the objects of a cluster to a history.
type clusterMaker struct {
	history
	end                          time.Time
	nodes                        int
	healthy, failing, replicaSet kubeSeries
}

// rollingCluster returns the history of a cluster with so many pods, of which a node has 50 and a namespace 100.
func rollingCluster(pods int, span time.Duration, end time.Time) (history, error) {
	small, err := kubetest.Cluster(2 * podsPerDeployment)
	if err != nil {
		return history{}, err
	}
	c := clusterMaker{
		history: history{span: span + hour, slice: 4 * hour, stale: true}, end: end, nodes: max(pods/podsPerNode, 1),
		failing:    seriesOfObject(small, "pod", "app-0-d5c68964-00000"),
		healthy:    seriesOfObject(small, "pod", "app-1-d5c68964-00005"),
		replicaSet: seriesOfObject(small, "replicaset", "app-1-d5c68964"),
	}
	node := seriesOfObject(small, "node", "node-0", "namespace", "")
	for i := range c.nodes {
		c.addObject(node, target{names: map[string]string{"node-0": fmt.Sprint("node-", i)}, from: -c.span}, i)
	}
	for number := range max(pods/podsPerDeployment, 1) {
		c.addDeployment(number)
	}
	for number := range pods / podsPerCronJob {
		for born := -c.span; born < 0; born += 15 * minute {
			job := fmt.Sprintf("cron-%d-%08d", number, end.Add(born).Unix()/60)
			names := map[string]string{"team-0": fmt.Sprint("team-", number), "ReplicaSet": "Job"}
			c.addPod(c.healthy, target{names: names, from: born, to: born + 5*minute}, job)
		}
	}
	return c.history, nil
}

// addDeployment adds a ReplicaSet and its pods for each day. A ReplicaSet stays for three more days, without pods.
func (c *clusterMaker) addDeployment(number int) {
	pod := c.healthy
	if number%failingEvery == 0 {
		pod = c.failing
	}
	namespace := fmt.Sprint("team-", number*podsPerDeployment/podsPerNamespace)
	lastRollout := -time.Duration(1+scramble(uint64(number))%uint64(day/tick)) * tick
	for born := lastRollout; born > -c.span-4*day; born -= day {
		name := fmt.Sprintf("app-%d-%08x", number, uint32(scramble(uint64(number)+uint64(born))))
		names := map[string]string{"team-0": namespace, "app-1-d5c68964": name}
		page := withValue(c.replicaSet.state, "kube_replicaset_created", float64(c.end.Add(born).Unix()))
		c.addObject(kubeSeries{state: page}, target{names: names, from: born, to: born + day, goesOn: true}, 0)
		idle := withValue(page, "kube_replicaset_spec_replicas", 0)
		c.addObject(kubeSeries{state: idle}, target{names: names, from: born + day, to: born + 4*day}, 0)
		for range podsPerDeployment {
			c.addPod(pod, target{names: names, from: born, to: born + day}, name)
		}
	}
}

// addPod gives a pod of an owner its name, its ids and its node.
func (c *clusterMaker) addPod(s kubeSeries, t target, owner string) {
	id := scramble(uint64(len(c.targets)))
	node := int(id >> 32 % uint64(c.nodes))
	t.names = maps.Clone(t.names)
	t.names["node-0"] = fmt.Sprint("node-", node)
	for _, m := range slices.Concat(s.state, s.cadvisor) {
		for _, l := range m.Labels {
			switch l.Name {
			case "pod":
				t.names[l.Value] = fmt.Sprintf("%s-%05x", owner, id&0xfffff)
			case "owner_name", "created_by_name":
				t.names[l.Value] = owner
			case "uid", "id", "name":
				t.names[l.Value] = fmt.Sprintf("%s%016x", l.Value[:max(len(l.Value)-16, 0)], id)
			}
		}
	}
	s.state = withValue(s.state, "kube_pod_created", float64(c.end.Add(t.from).Unix()))
	c.addObject(s, t, node)
}

// addObject adds the series of an object on a node, as far as it lives within the history.
func (c *clusterMaker) addObject(s kubeSeries, t target, node int) {
	t.to = min(t.to, 0)
	add := func(page []bench.Member, scraper int, since time.Duration) {
		if len(page) > 0 && t.to > max(t.from, since) {
			t.page, t.scraper, t.paces = page, scraper, []pace{{since, tick}}
			c.targets = append(c.targets, t)
		}
	}
	add(s.state, stateScraper, -c.span)
	add(s.stateOfTables, stateScraper, -2*hour)
	add(s.cadvisor, stateScraper+1+node, -c.span)
}
