//go:build e2e && linux

package flood

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/processtest"
)

// A node stores a flood that is larger than its memory, through a kill, a seal and greedy queries.
func TestRestart(t *testing.T) {
	series := floodSeries(t, 1_000_000)
	n := newNode(t, neverBlame(t))
	n.start()
	steady := n.sendSteady()
	flood := n.sendFlood(bench.FloodOptions{Series: series})
	n.await(func() bool { return int(flood.taken.Load()) >= series*9/10 })
	n.crash()
	n.start()
	n.enter("rest of the flood")
	n.finish(flood)
	n.seal()
	n.askGreedily()
	n.checkFlood(series, series)
	n.checkSteady(steady)
}

// All jobs on a day of churn fit the limit.
func TestDay(t *testing.T) {
	long(t)
	const day = 24 * time.Hour
	pods := len(bench.FloodPods())
	ofPod := floodSeries(t, 20_000_000) / pods
	n := newNode(t, neverBlame(t), "--downsample.widths=1h")
	n.start()
	start := time.Now().Truncate(day).Add(time.Second - 2*day)
	n.finish(n.sendFlood(bench.FloodOptions{Series: pods * ofPod, Start: start, Span: day - time.Minute}))
	n.seal()
	n.enter("downsample")
	n.mustPost("/api/v1/admin/tsdb/downsample")
	n.Insist(http.MethodGet, "/api/v1/status/tsdb/blocks", "", `"resolution":"1h"`)
	n.run(nil, n.Binary, "scrub", "--wait", "--url="+n.URL())
	n.askGreedily()
	n.askUpToTheLimit()

	n.enter("delete")
	firstPod := fmt.Sprintf("%s{%s}", bench.FloodMetric, podTexts("%s=%q")[0])
	n.mustPost("/api/v1/admin/tsdb/delete_series?match[]=" + url.QueryEscape(firstPod))
	n.checkFlood((pods-1)*ofPod, (pods-1)*ofPod)
	n.enter("stop")
	if !n.Stop(syscall.SIGTERM, 10*time.Minute) || n.Err != nil {
		t.Fatal("the node has not stopped cleanly")
	}
}

func olderBinary(t *testing.T) string {
	older := os.Getenv("VARVE_OLDER")
	if older == "" {
		t.Skip("VARVE_OLDER names no older release")
	}
	return older
}

// A store in which the older release dies at each start opens under the same limit.
func TestCrashLoops(t *testing.T) {
	long(t)
	for _, job := range []string{flushPath, sealPath} {
		t.Run(job[strings.LastIndex(job, "/")+1:], func(t *testing.T) {
			n := newNode(t)
			n.Binary = olderBinary(t)
			acknowledged, sent := n.driveIntoCrashLoop(job)
			n.Binary = processtest.Binary(t)
			n.start()
			steady := n.sendSteady()
			n.seal()
			n.checkFlood(acknowledged, sent)
			n.checkSteady(steady)
		})
	}
}

// driveIntoCrashLoop floods the node until it dies in a job after a restart without traffic.
func (n *node) driveIntoCrashLoop(job string) (acknowledged, sent int) {
	bursts := 1
	if job == sealPath { // Each small burst is flushed before the next one.
		bursts = 10
	}
	n.start()
	for round := range 5 {
		for burst := 0; burst < bursts && !n.Ended(); burst++ {
			l := n.sendFlood(bench.FloodOptions{Series: 3000 * n.limitMiB / bursts, Seed: uint64(round*bursts + burst)})
			for ; !l.ended.Load(); time.Sleep(100 * time.Millisecond) {
				if n.Ended() {
					l.stop()
				}
			}
			acknowledged += l.report.Samples
			sent += l.report.Samples + l.report.Failed
			n.post(flushPath)
		}
		n.Kill()
		n.launch()
		processtest.Await(n.t, "the older release is ready or dead", func() bool { return n.Ended() || n.ready() })
		n.enter("crash loop")
		n.post(job)
		if n.watchdog.Killed() {
			<-n.Exited
			return acknowledged, sent
		}
	}
	n.t.Fatalf("the older release has survived %d series", acknowledged)
	return 0, 0
}

// The smallest member survives a flood under changing leaders, and the replicas stay equal.
func TestCluster(t *testing.T) {
	long(t)
	series := floodSeries(t, 4_000_000)
	c := processtest.NewCluster(t, 3)
	var members []*node
	for i, server := range c.Nodes {
		n := watch(t, server)
		if i < 2 {
			n.limitMiB *= 2
		}
		n.launch()
		members = append(members, n)
	}
	c.AwaitWrites()
	small := members[2]
	steady := small.sendSteady()
	flood := members[0].sendFlood(bench.FloodOptions{Series: series})
	for quarter := 1; quarter <= 4; quarter++ {
		for _, n := range members {
			n.enter(fmt.Sprint("quarter ", quarter, " of the flood"))
		}
		small.await(func() bool {
			members[0].mustLive()
			members[1].mustLive()
			return int(flood.taken.Load()) >= series*quarter/4
		})
		leader := c.Leader("samples")
		members[leader].crash()
		// This write needs a new leader.
		members[(leader+1)%3].Insist(http.MethodPost, "/api/v1/import/prometheus", "elections 1", "")
		members[leader].start()
	}
	acknowledged := members[0].finish(flood)
	for _, n := range members {
		n.seal()
		n.checkFlood(acknowledged, series)
		n.checkSteady(steady)
	}
	small.run(nil, small.Binary, "cluster", "compare", "--url="+small.URL())
}

// Two shards store a flood, and survive greedy queries across both.
func TestShards(t *testing.T) {
	long(t)
	series := floodSeries(t, 4_000_000)
	c := processtest.NewCluster(t, 1, neverBlame(t))
	first := watch(t, c.Nodes[0])
	first.Cluster = c
	first.start()
	second := watch(t, c.Add(1)[0])
	second.launch()
	first.Insist(http.MethodGet, "/api/v1/status/cluster", "", fmt.Sprintf(`"name":%q`, second.Name))
	first.run(nil, first.Binary, "cluster", "grow", "--replicas=1", "--history=all", "--yes", "--url="+first.URL())
	second.await(second.ready)
	steady := first.sendSteady()
	first.finish(first.sendFlood(bench.FloodOptions{Series: series}))
	first.seal()
	second.seal()
	second.askGreedily()
	second.askUpToTheLimit()
	first.checkFlood(series, series)
	first.checkSteady(steady)
}
