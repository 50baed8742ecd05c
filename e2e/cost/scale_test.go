//go:build e2e && linux

package cost

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// BenchmarkScale grows a cluster to 2, 10 and 33 shards of one node, and prints the processor time of requests at each
// size. It then drains, cancels and kills shards. After each step every tenant must have exactly its samples.
func BenchmarkScale(b *testing.B) {
	f := foundFleet(b)
	table := []string{"| Processor time of all nodes, ms |", "|---|"}
	for _, shards := range slices.Compact([]int{2, 10, processtest.Number(b, "VARVE_SHARDS", 33)}) {
		f.step(fmt.Sprint("grow to ", shards, " shards"), func() { f.growTo(shards) })
		table[0] += fmt.Sprintf(" %d shards |", shards)
		table[1] += "--:|"
		for i, r := range f.requests() {
			if len(table) == i+2 {
				table = append(table, "| "+r.name+" |")
			}
			table[i+2] += fmt.Sprintf(" %.2f |", f.millisOf(r))
		}
	}
	fmt.Println(strings.Join(table, "\n"))
	f.step("drain a shard", func() {
		f.command("drain", fmt.Sprint("--shard=", len(f.all)), "--yes", "--wait")
	})
	f.step("drain shard 1", func() { f.command("drain", "--shard=1", "--yes", "--wait") })
	f.step("lose shard 1", func() { f.lose(1) })
	f.step("lose shard 4", func() { f.lose(4) })
	// This step comes last, because it leaves some whole tenants with samples on two shards.
	f.step("cancel a drain", func() {
		f.command("pause")
		f.command("drain", "--shard=3", "--yes")
		f.writeAll()
		f.command("cancel", "--yes")
		f.command("resume")
	})
}

// fleet is a cluster with shards of one node.
type fleet struct {
	b       *testing.B
	cluster *processtest.Cluster
	all     nodes
	// whole has a source for each whole tenant, and targets has those of the split tenant.
	whole, targets []*source
	// notified has the bodies of the webhook's requests as its keys.
	notified sync.Map
}

func foundFleet(b *testing.B) *fleet {
	f := &fleet{b: b}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // A node that dies sends a part.
		f.notified.Store(string(body), true)
	}))
	b.Cleanup(hook.Close)
	routes := fmt.Sprintf("route: {receiver: hook, group_by: ['...'], group_wait: 0s}\nreceivers: [{name: hook, webhook_configs: [{url: %q}]}]", hook.URL)
	f.cluster = processtest.NewCluster(b, 1, "--web.enable-admin-api", "--alertmanager.config.file="+processtest.File(b, routes))
	f.cluster.Nodes[0].Cluster = f.cluster
	f.all = nodes{{Node: f.cluster.Nodes[0]}}
	f.cluster.Start()
	f.command("layout", "--new-tenants", "--whole", "--yes")
	f.command("layout", splitTenant, "--split", "--by=job,instance", "--yes")
	for i := range wholeTenants {
		f.whole = append(f.whole, &source{tenant: fmt.Sprint("team-", i), instance: "only"})
	}
	for i := range splitTargets {
		f.targets = append(f.targets, &source{tenant: splitTenant, instance: fmt.Sprint("host-", i)})
	}
	f.writeHistory()
	return f
}

// command repeats a command of varve cluster until it succeeds.
func (f *fleet) command(arguments ...string) {
	line := slices.Concat([]string{"cluster"}, arguments, []string{"--url=" + f.all[0].URL()})
	f.insist(func() error {
		if output, err := processtest.Command(f.b.Context(), processtest.Binary(f.b), line...).CombinedOutput(); err != nil {
			return fmt.Errorf("varve %s: %w\n%s", line, err, output)
		}
		return nil
	})
}

func (f *fleet) insist(try func() error) {
	f.b.Helper()
	for end := time.Now().Add(10 * time.Minute); ; time.Sleep(time.Second) {
		err := try()
		if err == nil || time.Now().After(end) {
			check(f.b, err)
			return
		}
		if time.Now().Second() == 0 {
			fmt.Printf("still waiting: %.300s\n", err)
		}
	}
}

var shardAtWork = regexp.MustCompile(
	`"state":"(forming|draining)"|"detour":\{|"erasing":[1-9]|"moves":\[\{|"majority":false,"full":false,"slots":[1-9]`)

// step changes the cluster, and checks all tenants at once and after the moves.
func (f *fleet) step(name string, change func()) {
	began := time.Now()
	change()
	f.writeAll()
	f.audit()
	f.insist(func() error {
		status, err := f.all[0].call(http.MethodGet, "/api/v1/status/cluster")
		if shardAtWork.Match(status) {
			return fmt.Errorf("%s does not end: %s", name, status)
		}
		return err
	})
	f.audit()
	fmt.Printf("%s: all samples are there, and the moves have ended after %.0f s\n", name, time.Since(began).Seconds())
}

func (f *fleet) growTo(shards int) {
	var names []string
	for _, n := range f.cluster.Add(shards - len(f.all)) {
		f.all = append(f.all, &node{Node: n})
		names = append(names, n.Name)
	}
	f.cluster.Start()
	for _, name := range names {
		processtest.Await(f.b, name+" is a spare", func() bool {
			_, status := f.all[0].Do(http.MethodGet, "/api/v1/status/cluster", "")
			return strings.Contains(status, fmt.Sprintf(`"name":%q`, name))
		})
	}
	f.command("grow", "--replicas=1", "--history=all", "--yes")
	for _, n := range f.all {
		n.AwaitReady()
	}
}

// lose kills a shard until its alert has come. Only the tenants that have samples there may fail meanwhile.
func (f *fleet) lose(shard int) {
	victim := f.all[slices.IndexFunc(f.all, func(n *node) bool {
		_, status := n.Do(http.MethodGet, "/api/v1/status/cluster", "")
		return strings.Contains(status, fmt.Sprintf(`"sharding":{"shard":%d,`, shard))
	})]
	spared := f.notAt(victim, f.whole)
	victim.Kill()
	began := time.Now()
	processtest.Await(f.b, "the alert comes", func() (found bool) {
		for body := range f.notified.Range {
			text := fmt.Sprint(body)
			found = found || strings.Contains(text, "VarveShardWithoutMajority") && strings.Contains(text, fmt.Sprintf(`"shard":"%d"`, shard))
		}
		return found
	})
	fmt.Printf("the alert on shard %d has come after %.0f s\n", shard, time.Since(began).Seconds())
	for _, s := range spared {
		check(f.b, write(f.all[1], time.Now(), s))
		check(f.b, f.count(f.all[1], s))
	}
	fmt.Printf("the %d whole tenants of the other shards write and read without it\n", len(spared))
	victim.Start()
	victim.AwaitReady()
}

// request is a row of the table. Without send it is an idle second.
type request struct {
	name  string
	count int
	send  func(i int) error
}

// requests go to shard 1. The small ones are for series of other shards, so they take the same way at each size.
func (f *fleet) requests() []request {
	to := f.all[0]
	whole, targets := f.notAt(to, f.whole)[:50], f.notAt(to, f.targets[:200])[:50]
	rates := func(tenant, selector string) error {
		_, err := query(to, tenant, "sum(rate(old{"+selector+"}[3d]))")
		return err
	}
	return []request{
		{name: "an idle second"},
		{"write of 20 samples, whole tenant", 300, func(i int) error { return write(to, time.Now(), whole[i%len(whole)]) }},
		{"write of 2,000 samples, split tenant", 30, func(i int) error { return write(to, time.Now(), f.targets[i%5*100:][:100]...) }},
		{"query of 20 series, whole tenant", 300, func(i int) error { return rates(whole[i%len(whole)].tenant, "") }},
		{"query of one target's 20 series, split tenant", 300, func(i int) error {
			return rates(splitTenant, fmt.Sprintf(`job="app",instance=%q`, targets[i%len(targets)].instance))
		}},
		{"query of 10,000 series, split tenant", 20, func(int) error { return rates(splitTenant, "") }},
	}
}

func (f *fleet) idleMillisPerSecond(over time.Duration) float64 {
	micros := f.all.processorMicros(f.b)
	time.Sleep(over)
	return (f.all.processorMicros(f.b) - micros) / 1000 / over.Seconds()
}

// millisOf returns the median of some rounds, less what the nodes use idly in that time.
func (f *fleet) millisOf(r request) float64 {
	if r.send == nil {
		return f.idleMillisPerSecond(15 * time.Second) // Each node scrapes itself once in that time.
	}
	idle := f.idleMillisPerSecond(3 * time.Second)
	var rounds []float64
	for range processtest.Number(f.b, "VARVE_ROUNDS", 3) {
		began, micros := time.Now(), f.all.processorMicros(f.b)
		for i := range r.count {
			check(f.b, r.send(i))
		}
		millis := (f.all.processorMicros(f.b) - micros) / 1000
		rounds = append(rounds, (millis-idle*time.Since(began).Seconds())/float64(r.count))
	}
	slices.Sort(rounds)
	return rounds[len(rounds)/2]
}
