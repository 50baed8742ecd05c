package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/internal/sleep"
)

// This file is the benchmark "The dashboard Kubernetes" of BENCHMARKS.md. It loads a week of a cluster (morningcluster.go),
// and measures single pages (morningpages.go). Then comes the morning: twenty people open the dashboard within ten seconds,
// beside three wide queries. VictoriaMetrics gets the last day, for the two rows that compare with it.

const (
	morningPods   = 5000
	morningPeople = 20
	// browserConnections is how many a browser opens to one host.
	browserConnections = 6
	// peerCacheReset is how long VictoriaMetrics may take to empty its cache after old samples have come.
	peerCacheReset = 10 * time.Second
	cpuRates       = `rate(container_cpu_usage_seconds_total[5m])`
)

// morningCosts are the results of one server, in CPU time unless a comment says otherwise.
type morningCosts struct {
	first, again, refresh, node, join, morning time.Duration
	small, opening                             time.Duration // wall times during the morning
	peakBytes                                  int64
}

// morningRun measures one server.
type morningRun struct {
	*running
	queries pageQueries
	end     time.Time
	morningCosts
}

// measureMorning measures one server after the other, and prints a table for each Varve.
func measureMorning(ctx context.Context, o options, servers []*running) (setReport, error) {
	queries, err := readPageQueries()
	if err != nil {
		return setReport{}, fmt.Errorf("read %s: %w", kubernetesQueries, err)
	}
	pods, end := o.queries.scaled(morningPods), time.Now().Truncate(minute)
	costs := map[string]morningCosts{}
	for _, s := range servers {
		if s.name == "prometheus" { // It has no cache of results.
			continue
		}
		m := morningRun{running: s, queries: queries, end: end}
		if err := m.measureAll(ctx, pods); err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
		costs[s.name] = m.morningCosts
		discard([]*running{s})
	}
	for _, s := range servers {
		if s.isVarve() {
			fmt.Printf("%s with %d pods. Times are CPU times, unless they say wall.\n\n", s.name, pods)
			fmt.Println(costs[s.name].table(costs["victoria-metrics"]))
		}
	}
	return setReport{}, nil
}

func (m *morningRun) measureAll(ctx context.Context, pods int) error {
	if !m.isVarve() {
		if err := m.loadCluster(ctx, pods, day); err != nil {
			return err
		}
		sleep.For(ctx, peerCacheReset)
		return m.measureRatios(ctx)
	}
	if err := m.loadCluster(ctx, pods, week); err != nil {
		return err
	}
	for _, part := range []func(context.Context) error{m.measureCluster, m.measureNode, m.measurePeople} {
		m.process.kill() // Each part begins with empty caches.
		if err := m.begin(ctx); err != nil {
			return err
		}
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// begin starts the server with 3 GiB and its caches, and waits until it is idle.
func (m *morningRun) begin(ctx context.Context) error {
	flags := []string{"--storage.memory-limit=3GiB"}
	if !m.isVarve() { // It takes 60 % of a machine by default.
		flags = []string{"-memory.allowedBytes=1843MiB", "-search.disableCache=false", "-search.maxQueryLen=1MB"}
	}
	if err := m.open(ctx, flags...); err != nil {
		return err
	}
	return settle(ctx, []*running{m.running}, 2)
}

func (m *morningRun) loadCluster(ctx context.Context, pods int, span time.Duration) error {
	h, err := rollingCluster(pods, span, m.end)
	if err != nil {
		return err
	}
	if err := m.begin(ctx); err != nil {
		return err
	}
	if err := m.sendHistory(ctx, h, m.end); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "morning: %s is loaded\n", m.name)
	return settle(ctx, []*running{m.running}, sealNotice)
}

// pageCosts opens a page at some times, one request after the other, and returns the CPU time of each opening.
func (m *morningRun) pageCosts(ctx context.Context, p kubernetesPage, times ...time.Time) (costs []time.Duration, err error) {
	v := m.newVisitor(m.queries, 1)
	costs = make([]time.Duration, len(times))
	for i := 0; i < len(times) && err == nil; i++ {
		costs[i], err = m.cpuDuring(func() error { return v.open(ctx, p, times[i]) })
	}
	return costs, err
}

// measureCluster opens the cluster's level of a week, refreshes it one step later, and has a second visitor open it.
func (m *morningRun) measureCluster(ctx context.Context) error {
	p := kubernetesPage{"cluster", week}
	costs, err := m.pageCosts(ctx, p, m.end.Add(-p.step()), m.end, m.end.Add(time.Second))
	if err != nil {
		return err
	}
	m.first, m.again = costs[0], max(costs[1], costs[2])
	return m.measureRatios(ctx)
}

// measureRatios takes the median of three refreshes of a day, and the mean of a sum over a join without the cache.
func (m *morningRun) measureRatios(ctx context.Context) error {
	p := kubernetesPage{"cluster", day}
	costs, err := m.pageCosts(ctx, p, m.end.Add(-3*p.step()), m.end.Add(-2*p.step()), m.end.Add(-p.step()), m.end)
	if err != nil {
		return err
	}
	m.refresh = quantileOf(costs[1:], 0.5)
	const repeats = 7
	r, err := m.askRepeatedly(ctx, question{
		kind: rangeQuery, span: 6 * hour, step: minute,
		query: `sum by (namespace) (` + cpuRates + ` * on (namespace, pod) group_left (owner_name) kube_pod_owner)`,
	}, m.end, repeats)
	m.join = time.Duration(r.CPU * float64(time.Millisecond))
	return err
}

func (m *morningRun) measureNode(ctx context.Context) error {
	costs, err := m.pageCosts(ctx, kubernetesPage{"node", week}, m.end)
	m.node = costs[0]
	return err
}

// wideQueries run beside the people.
func wideQueries() []question {
	const memory = "container_memory_working_set_bytes"
	return []question{
		{title: "top pods", kind: rangeQuery, span: day, step: 2 * minute, query: `topk(10, sum by (namespace, pod) (` + cpuRates + `))`},
		{title: "quantiles", kind: instantQuery, query: `quantile_over_time(0.95, ` + memory + `[7d])`},
		{
			title: "join", kind: rangeQuery, span: week, step: 14 * minute,
			query: `sum by (namespace) (` + memory + ` * on (namespace, pod) group_left (node) kube_pod_info)`,
		},
	}
}

// measurePeople is the morning. Half of the people look at an hour, a quarter at a day, and a quarter at a week.
func (m *morningRun) measurePeople(ctx context.Context) error {
	var mu sync.Mutex
	var small, openings []time.Duration
	var failed error
	// timed does some work. It adds its wall time to a list, unless that is nil.
	timed := func(list *[]time.Duration, work func() error) {
		began := time.Now()
		err := work()
		mu.Lock()
		defer mu.Unlock()
		if failed = errors.Join(failed, err); list != nil {
			*list = append(*list, time.Since(began))
		}
	}
	used, err := m.cpuDuring(func() error {
		var people, probes sync.WaitGroup
		for i := range morningPeople {
			people.Go(func() {
				arrival, span := time.Duration(i)*10*time.Second/morningPeople, []time.Duration{hour, hour, day, week}[i%4]
				sleep.For(ctx, arrival)
				v := m.newVisitor(m.queries, browserConnections)
				for _, level := range []string{"cluster", "namespace", "workload"} {
					p, list := kubernetesPage{level, span}, &openings
					if p != (kubernetesPage{"cluster", hour}) {
						list = nil
					}
					timed(list, func() error { return v.open(ctx, p, m.end.Add(arrival-tick)) })
				}
			})
		}
		people.Go(func() {
			timed(nil, func() error { return m.newVisitor(nil, len(wideQueries())).send(ctx, wideQueries(), m.end) })
		})
		probing, stop := context.WithCancel(ctx)
		probes.Go(func() {
			for sleep.For(probing, time.Second/4) {
				probes.Go(func() {
					timed(nil, func() error { return m.postAsOther(ctx, "/api/v1/import/prometheus", "logins 1") })
				})
				probes.Go(func() { timed(&small, func() error { return m.postAsOther(ctx, "/api/v1/query?query=logins", "") }) })
			}
		})
		people.Wait()
		stop()
		probes.Wait()
		return cmp.Or(ctx.Err(), failed)
	})
	if err != nil {
		return err
	}
	m.morning, m.small, m.opening = used, quantileOf(small, 0.99), quantileOf(openings, 0.5)
	m.peakBytes, err = bench.PeakMemory(m.process.pid())
	return err
}

// postAsOther sends a request of a second tenant.
func (m *morningRun) postAsOther(ctx context.Context, path, body string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, m.process.base+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("X-Scope-OrgID", "other")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s: %s", path, response.Status, tail(text))
	}
	return err
}

// quantileOf returns the time that a share of some times does not exceed.
func quantileOf(times []time.Duration, share float64) time.Duration {
	return slices.Sorted(slices.Values(times))[int(share*float64(len(times)))]
}

// table writes the rows with their goals, which hold for the full size. Without a peer it has no ratios.
func (c morningCosts) table(peer morningCosts) string {
	var b strings.Builder
	b.WriteString("| Work | Result | Goal |\n|---|--:|--:|\n")
	row := func(work string, result, goal float64, unit string) {
		verdict := ""
		if result > goal {
			verdict = ", missed"
		}
		fmt.Fprintf(&b, "| %s | %.3g%s | %g%s%s |\n", work, result, unit, goal, unit, verdict)
	}
	ratio := func(work string, own, other time.Duration, goal float64) {
		if other > 0 {
			row(fmt.Sprintf("%s (%.3g s to %.3g s)", work, own.Seconds(), other.Seconds()), own.Seconds()/other.Seconds(), goal, "")
		}
	}
	row("the cluster's level at 7 d, first", c.first.Seconds(), 7, " s")
	row("its refresh, or a second visitor", c.again.Seconds(), 1, " s")
	ratio("a refresh at 24 h, to VictoriaMetrics with its cache", c.refresh, peer.refresh, 0.15)
	row("a node's level at 7 d, first", c.node.Seconds(), 1, " s")
	ratio("a sum over a join, 6 h, uncached, to VictoriaMetrics", c.join, peer.join, 0.3)
	row("the whole morning", c.morning.Seconds(), 35, " s")
	row("during it, a small query, 99th percentile", c.small.Seconds(), 0.2, " s wall")
	row("during it, the cluster's level at 1 h, median", c.opening.Seconds(), 5, " s wall")
	row("during it, the peak of resident memory", float64(c.peakBytes)/(1<<30), 3, " GiB")
	return b.String()
}
