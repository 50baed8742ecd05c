package shardtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const totalGroup = `{name: g%d, catch_up: true, interval: 15s, query_offset: 30s, rules: [
  {record: step%[1]d, expr: 'sum without (pod) (increase(requests_total[15s] anchored))'},
  {record: total%[1]d, expr: 'step%[1]d + last_over_time(total%[1]d[1h] offset 1ms) or step%[1]d or last_over_time(total%[1]d[1h] offset 1ms)'}]}`

// scrapePods queues the samples of 200 pods that restart and are replaced, until ctx ends. It returns their requests.
func scrapePods(ctx context.Context, queue chan<- string) (total int) {
	defer close(queue)
	random := rand.New(rand.NewPCG(1, 1))
	var pods [200]struct{ generation, count int }
	for first := true; sleep.For(ctx, 10*time.Second); first = false {
		var lines strings.Builder
		for i := range pods {
			switch p, fate := &pods[i], random.IntN(50); {
			case first || fate == 0:
				p.generation++
				p.count = 0
			case fate == 1:
				p.count = 0
			default:
				p.count += fate
				total += fate
			}
			fmt.Fprintf(&lines, "requests_total{job=\"j%d\",pod=\"%d-%d\"} %d %d\n", i%8, i, pods[i].generation, pods[i].count, time.Now().UnixMilli())
		}
		queue <- lines.String()
	}
	return total
}

func TestCatchUpKeepsTotalsExact(t *testing.T) {
	kills := func(n int, outage time.Duration) func(*fleet, *atomic.Bool) {
		return func(f *fleet, _ *atomic.Bool) { f.troubleEvaluators(n, outage) }
	}
	const noDetour = "--cluster.detour-after=1h"
	for name, c := range map[string]struct {
		shards  []int
		flags   []string
		trouble func(f *fleet, stalled *atomic.Bool)
	}{
		"short":                {[]int{1, 1}, nil, kills(1, time.Minute)},
		"one shard":            {[]int{3}, nil, kills(20, 5*time.Minute)},
		"two shards":           {[]int{3, 3}, nil, kills(20, 5*time.Minute)},
		"a half-written round": {[]int{1, 1}, []string{noDetour}, (*fleet).killInHalfARound},
		"a deposed evaluator":  {[]int{3, 1, 1}, []string{noDetour, "--rules.alert.warm-up=70s"}, (*fleet).deposeEvaluator},
	} {
		t.Run(name, func(t *testing.T) {
			onlyLong(t, name != "short")
			withFleet(t, layout{shards: c.shards, flags: append([]string{"--rules.alert.warm-up=30s"}, c.flags...)}, func(f *fleet) {
				const groups = 4 // Each shard gets some.
				if len(c.shards) > 1 {
					f.share(false)
				}
				var as []string
				if len(c.shards) == 3 { // Shard 3 gets all input and results.
					as = asTenant(f.tenantOn(3))
					f.chooseLayout(1, "layout=whole&tenant="+f.tenantOn(3))
				}
				for g := range groups {
					f.await("the level of all nodes", func() bool {
						return f.ask(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(totalGroup, g), as...).code == http.StatusAccepted
					})
				}
				f.contains("the group", f.get(1, "/config/v1/rules/x/g0", as...), "catch_up: true")
				total := f.whilePodsRun(c.trouble, as...)
				ended := time.Now()
				for g := range groups {
					f.await("the last round", func() bool {
						time.Sleep(2 * time.Second)
						return strings.Contains(f.get(1, instant(fmt.Sprintf("total%d[15s]", g), ended.Add(15*time.Second)), as...).body, "values")
					})
					f.wantValue(1, fmt.Sprintf("sum(total%d)", g), total, as...)
					f.wantValue(1, fmt.Sprintf("sum(sum_over_time(step%d[1d]))", g), total, as...)
					f.wantValue(1, fmt.Sprintf("sum(resets(total%d[1d]))", g), 0, as...)
				}
				if r := f.get(1, gapsPath, as...); strings.Count(r.body, `"lost"`) > strings.Count(r.body, `"cause":"full"`) {
					f.t.Errorf("the gaps are %s", r)
				}
			})
		})
	}
}

func TestCatchUpLooksBackOverAnOutage(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, flags: []string{"--query.lookback-delta=20s"}}, func(f *fleet) {
		f.share(false)
		f.await("the level of all nodes", func() bool {
			return f.ask(1, http.MethodPost, "/config/v1/rules/x", fmt.Sprintf(totalGroup, 0)).code == http.StatusAccepted
		})
		scrape := func(count int, pause time.Duration) {
			time.Sleep(15 * time.Second)
			for pod := range 8 {
				f.write(1, fmt.Sprintf("requests_total{pod=\"%d\"} %d\n", pod, count))
			}
			time.Sleep(pause)
		}
		scrape(0, 15*time.Second)
		f.kill(1, 2)
		time.Sleep(10 * time.Minute)
		f.start(1, 2)
		f.awaitReady(1, 2)
		scrape(5, 50*time.Second)
		f.wantValue(1, "sum(last_over_time(total0[1m]))", 40)
	})
}

func TestCatchUpNoticesOldInputInAnyShard(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, flags: []string{"--query.lookback-delta=20s", "--rules.alert.warm-up=0"}}, func(f *fleet) {
		const groups = 4 // Each shard gets some.
		f.share(false)
		for g := range groups {
			f.await("the level of all nodes", func() bool {
				rules := strings.Replace(fmt.Sprintf(totalGroup, g), "requests_total", fmt.Sprintf(`requests_total{pod=~"all|%d"}`, g%2), 1)
				return f.ask(1, http.MethodPost, "/config/v1/rules/x", rules).code == http.StatusAccepted
			})
		}
		old := time.Now().UnixMilli()
		write := func(series string) { f.write(1, fmt.Sprintf("%s 1 %d\n", series, old)) }
		wantGaps := func(want int) {
			f.t.Helper()
			time.Sleep(30 * time.Second)
			if r := f.get(1, gapsPath); strings.Count(r.body, "input has arrived after its rounds") != want {
				f.t.Fatalf("want %d gaps: %s", want, r)
			}
		}
		write(`requests_total{pod="all"}`)
		time.Sleep(90 * time.Second)
		write(`requests_total{pod="all"}`)
		write(`unrelated`)
		wantGaps(0)
		write(`requests_total{pod="0"}`)
		wantGaps(groups / 2)
		write(`requests_total{pod="1"}`)
		f.kill(1, 2)
		f.start(1, 2)
		f.awaitReady(1, 2)
		wantGaps(groups)
	})
}

// whilePodsRun sends the samples of scrapePods in order, to any node that takes them. They queue up while stalled is set.
func (f *fleet) whilePodsRun(do func(f *fleet, stalled *atomic.Bool), headers ...string) (total int) {
	var stalled atomic.Bool
	ctx, cancel := context.WithCancel(f.t.Context())
	defer cancel()
	queue := make(chan string, 1000)
	var running sync.WaitGroup
	running.Go(func() { total = scrapePods(ctx, queue) })
	running.Go(func() {
		i := 1
		for lines := range queue {
			for !f.t.Failed() && (stalled.Load() || f.ask(i, http.MethodPost, "/api/v1/import/prometheus", lines, headers...).code/100 != 2) {
				i = 1 + i%(len(f.nodes)-1)
				time.Sleep(time.Second)
			}
		}
	})
	do(f, &stalled)
	cancel()
	running.Wait()
	return total
}

// killInHalfARound fills the disk of shard 2, which still answers reads. So only shard 1 stores its part of a round.
func (f *fleet) killInHalfARound(*atomic.Bool) {
	time.Sleep(time.Minute)
	flags := f.nodes[2].flags
	f.fill(2, true)
	f.await("a half-written round", func() bool {
		time.Sleep(5 * time.Second)
		return strings.Contains(f.get(1, instant("min(timestamp(step0)) < max(timestamp(step0))", time.Now())).body, `"value"`)
	})
	f.kill(1, 2)
	f.nodes[2].flags = flags
	f.start(1, 2)
	f.awaitReady(1, 2)
}

// deposeEvaluator cuts shard 2 off from shard 1's leader, which moves its groups after 30 s. The successors wait for a
// stalled sender. Shard 2 still reaches the samples, and would write rounds that lack the sender's backlog.
// It must reach a follower of shard 1, since each read needs that shard.
func (f *fleet) deposeEvaluator(stalled *atomic.Bool) {
	time.Sleep(time.Minute)
	first, evaluator := f.leader(placement.First), f.leader(2)
	f.cut(first, evaluator, true)
	time.Sleep(15 * time.Second)
	stalled.Store(true)
	time.Sleep(time.Minute)
	f.contains("the groups of shard 2", f.get(evaluator, "/metrics"), "varve_rules_group_rules{")
	stalled.Store(false)
	f.cut(first, evaluator, false)
}

// troubleEvaluators kills leaders, cuts one off for so long that its groups move, and then kills all nodes.
func (f *fleet) troubleEvaluators(kills int, outage time.Duration) {
	random := rand.New(rand.NewPCG(2, 2))
	shards := len(f.layout.shards)
	down := func(d time.Duration, nodes ...int) {
		f.kill(nodes...)
		time.Sleep(d)
		f.start(nodes...)
		f.awaitReady(nodes...)
	}
	for n := range kills {
		// The kill meets a round.
		time.Sleep(time.Until(time.Now().Add(45*time.Second).Truncate(15*time.Second)) + time.Duration(random.IntN(3000))*time.Microsecond)
		down(8*time.Second, f.leader(placement.Number(1+n%shards)))
	}
	paused := f.leader(placement.Number(shards))
	f.isolate(true, paused)
	time.Sleep(45 * time.Second)
	f.isolate(false, paused)
	time.Sleep(45 * time.Second)
	var all []int
	for i := 1; i < len(f.nodes); i++ {
		all = append(all, i)
	}
	down(outage, all...)
}
