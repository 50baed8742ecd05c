//go:build e2e && linux

package cost

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/e2e/processtest"
)

const roundsMax = 9

// load is a row of the table.
type load struct {
	name     string
	log      string // Requests go to its leader, or to a follower.
	follower bool
	shards   bool // A cluster has a second shard, and the keys are split.
	units    int  // The processor time is divided by it.
	requests int  // The counts and the wall time are divided by it.
	// send does the given share of the work: a small one warms the nodes up.
	send func(b *testing.B, all nodes, to *node, share float64)
}

var loads = []load{
	idle(15), // Each node scrapes itself once in that time.
	recent("samples, 2,000 a request, at the leader", false),
	recent("samples, 2,000 a request, at a follower", true),
	sealed("samples, 10,000 a request, flushed and sealed"),
	redis("SET, 16 clients, at the leader", "set", 16, 16_000, false),
	redis("SET, 16 clients, at a follower", "set", 16, 16_000, true),
	put("PUT to /kv/v1, 16 clients, at the leader", 16, 6400, false),
	put("PUT to /kv/v1, 16 clients, at a follower", 16, 6400, true),
	overShards(recent("samples, 2,000 a request, over two shards", true)),
	overShards(put("PUT to /kv/v1, 16 clients, over two shards", 16, 6400, true)),
	redis("INCR, 1 client, at the leader", "incr", 1, 1500, false),
}

func overShards(l load) load {
	l.shards = true
	return l
}

func idle(seconds int) load {
	send := func(_ *testing.B, _ nodes, _ *node, share float64) {
		time.Sleep(time.Duration(share * float64(seconds) * float64(time.Second)))
	}
	return load{name: "idle, a second", log: "samples", units: seconds, requests: seconds, send: send}
}

// samples returns a load that sends count samples of 100,000 series, 15 s apart. Each run on the same
// nodes begins a step later in sample time than the one before.
func samples(each, count int, step time.Duration) load {
	next := map[*node]time.Time{}
	send := func(b *testing.B, all nodes, to *node, share float64) {
		from := cmp.Or(next[all[0]], time.Now().Add(-(roundsMax+1)*step))
		next[all[0]] = from.Add(step)
		run(b, processtest.Binary(b), "bench", "ingest", "--url="+to.URL()+"/api/v1/write", "--start="+from.Format(time.RFC3339),
			"--series=100000", fmt.Sprint("--samples-per-request=", each), fmt.Sprint("--samples=", int(share*float64(count))))
	}
	return load{log: "samples", units: count, requests: count / each, send: send}
}

// recent sends samples of the last hour, which stay in memory.
func recent(name string, follower bool) load {
	l := samples(2000, 2_000_000, 5*time.Minute)
	l.name = name
	l.follower = follower
	return l
}

// sealed sends the samples of each run to another partition, which every node flushes and seals.
func sealed(name string) load {
	l := samples(10_000, 6_000_000, 24*time.Hour)
	ingest := l.send
	l.name = name
	l.send = func(b *testing.B, all nodes, to *node, share float64) {
		ingest(b, all, to, share)
		for _, step := range []string{"flush", "seal"} {
			for _, n := range all {
				_, err := n.call(http.MethodPost, "/api/v1/admin/tsdb/"+step)
				check(b, err)
			}
		}
	}
	return l
}

func redis(name, test string, clients, count int, follower bool) load {
	send := func(b *testing.B, _ nodes, to *node, share float64) {
		run(b, "redis-benchmark", "-q", "-p", to.redisPort, "-t", test, "-d", "100", "-r", "200000",
			"-c", strconv.Itoa(clients), "-n", strconv.Itoa(int(share*float64(count))))
	}
	return load{name: name, log: "keyspaces", follower: follower, units: count, requests: count, send: send}
}

func put(name string, clients, count int, follower bool) load {
	send := func(b *testing.B, _ nodes, to *node, share float64) {
		var writers errgroup.Group
		for client := range clients {
			writers.Go(func() error {
				for i := range int(share * float64(count/clients)) {
					if _, err := to.send(http.MethodPut, fmt.Sprintf("/kv/v1/cost/%d-%d", client, i), "value"); err != nil {
						return err
					}
				}
				return nil
			})
		}
		check(b, writers.Wait())
	}
	return load{name: name, log: "keyspaces", follower: follower, units: count, requests: count, send: send}
}

// cost is what one run of a load took on all nodes together.
type cost struct{ micros, fsyncs, wakeups, wallMillis float64 }

func (l load) measure(b *testing.B, all nodes) cost {
	to := all.pick(l.log, !l.follower)
	fsyncs := all.fsyncs(b)
	wakeups := all.wakeups(b)
	micros := all.processorMicros(b)
	began := time.Now()
	l.send(b, all, to, 1)
	wall := time.Since(began)
	time.Sleep(100 * time.Millisecond) // The followers finish their part.
	micros = all.processorMicros(b) - micros
	wakeups = all.wakeups(b) - wakeups
	fsyncs = all.fsyncs(b) - fsyncs
	requests := float64(l.requests)
	return cost{micros / float64(l.units), fsyncs / requests, wakeups / requests, wall.Seconds() * 1000 / requests}
}

// compare runs a load on one node and on three in turns, and returns the round with the median factor.
// With a baseline, both sides have VARVE_NODES nodes.
func (l load) compare(b *testing.B, rounds int) (one, three cost) {
	var results [][2]cost
	first, count, size := processtest.Binary(b), 1, 3
	if baseline := os.Getenv("VARVE_BASELINE"); baseline != "" {
		first = baseline
		size = processtest.Number(b, "VARVE_NODES", size)
		count = size
	}
	sides := []nodes{start(b, first, count, l.shards && count > 1), start(b, processtest.Binary(b), size, l.shards && size > 1)}
	for _, all := range sides {
		l.send(b, all, all.pick(l.log, !l.follower), 0.1)
	}
	for range rounds {
		results = append(results, [2]cost{l.measure(b, sides[0]), l.measure(b, sides[1])})
	}
	for _, n := range slices.Concat(sides...) {
		n.Kill()
	}
	slices.SortFunc(results, func(x, y [2]cost) int { return cmp.Compare(x[1].micros/x[0].micros, y[1].micros/y[0].micros) })
	return results[rounds/2][0], results[rounds/2][1]
}

// BenchmarkCost prints a table. The processor time is that of a sample, a command or an idle
// second. Fsyncs, wakeups of threads and wall time are those of a request or an idle second.
func BenchmarkCost(b *testing.B) {
	if os.Getenv("VARVE_BINARY") == "" {
		b.Skip("VARVE_BINARY has to name the server")
	}
	picked, err := regexp.Compile(os.Getenv("VARVE_LOAD"))
	check(b, err)
	rounds, err := strconv.Atoi(cmp.Or(os.Getenv("VARVE_ROUNDS"), "3"))
	if err != nil || rounds < 1 || rounds > roundsMax {
		b.Fatalf("VARVE_ROUNDS must be a whole number from 1 to %d", roundsMax)
	}
	title := "One node / three"
	if os.Getenv("VARVE_BASELINE") != "" {
		title = "Baseline / binary"
	}
	fmt.Println("|", title, "| Processor time, µs | Factor | Fsyncs | Wakeups | Wall time, ms |\n|---|--:|--:|--:|--:|--:|")
	for _, l := range loads {
		if !picked.MatchString(l.name) {
			continue
		}
		one, three := l.compare(b, rounds)
		fmt.Printf("| %s | %.2f / %.2f | %.2f | %.2f / %.2f | %.1f / %.1f | %.2f / %.2f |\n", l.name,
			one.micros, three.micros, three.micros/one.micros, one.fsyncs, three.fsyncs,
			one.wakeups, three.wakeups, one.wallMillis, three.wallMillis)
	}
}
