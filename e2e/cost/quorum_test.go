//go:build e2e && linux

package cost

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/e2e/processtest"
)

// BenchmarkQuorumCost prints the processor time of a PUT with w=2 on three nodes, beside that of one through Raft.
// All go to the leader, which is Raft's best case. The time includes the pages that follow the writes.
// With w=1 a PUT stores the same three copies without any round trip, so that is the floor.
func BenchmarkQuorumCost(b *testing.B) {
	all := startWithQuorum(b)
	to := all.pick("keyspaces", true)
	value := strings.Repeat("v", 100)
	measure := func(space, query string, clients, count, round int) float64 {
		micros := all.processorMicros(b)
		var writers errgroup.Group
		for c := range clients {
			writers.Go(func() (err error) {
				for i := 0; i < count/clients && err == nil; i++ {
					_, err = to.send(http.MethodPut, fmt.Sprintf("/kv/v1/%s/%d-%d-%d-%d%s", space, clients, round, c, i, query), value)
				}
				return err
			})
		}
		check(b, writers.Wait())
		time.Sleep(2500 * time.Millisecond)
		return (all.processorMicros(b) - micros) / float64(count)
	}
	fmt.Println("| PUT of 100 bytes | Raft, µs | w=2, µs | Factor | w=1, µs |\n|---|--:|--:|--:|--:|")
	for _, l := range []struct{ clients, count int }{{16, 6400}, {1, 1000}} {
		var rounds [][4]float64
		for round := range 3 {
			raft, quorum := measure("cost", "", l.clients, l.count, round), measure("quorum", "", l.clients, l.count, round)
			rounds = append(rounds, [4]float64{quorum / raft, raft, quorum, measure("quorum", "?w=1", l.clients, l.count, 3+round)})
		}
		slices.SortFunc(rounds, func(x, y [4]float64) int { return slices.Compare(x[:], y[:]) })
		fmt.Printf("| %d at a time | %.0f | %.0f | %.2f | %.0f |\n", l.clients, rounds[1][1], rounds[1][2], rounds[1][0], rounds[1][3])
	}
}

// BenchmarkQuorumHints prints how long a node takes to catch up with 100,000 writes that it has missed.
func BenchmarkQuorumHints(b *testing.B) {
	all := startWithQuorum(b)
	all[2].Kill()
	for batch := range 100 {
		var operations []string
		for i := range 1000 {
			operations = append(operations, fmt.Sprintf(`{"op":"put","key":"%d-%d","value":"%0100d"}`, batch, i, i))
		}
		_, err := all[batch%2].send(http.MethodPost, "/kv/v1/quorum", `{"operations":[`+strings.Join(operations, ",")+`]}`)
		check(b, err)
	}
	began := time.Now()
	all[2].Start()
	processtest.Await(b, "all three have the keys", func() bool {
		status, _ := all[0].call(http.MethodGet, "/kv/repair/quorum") // An error shows no keys.
		return strings.Count(string(status), `"keys":100000`) == 3
	})
	fmt.Printf("caught up %.1f s after the start\n", time.Since(began).Seconds())
}

// startWithQuorum starts three nodes with the keyspace quorum.
func startWithQuorum(b *testing.B) nodes {
	if os.Getenv("VARVE_BINARY") == "" {
		b.Skip("VARVE_BINARY has to name the server")
	}
	all := start(b, processtest.Binary(b), 3, false)
	processtest.Await(b, "the keyspace has three copies", func() bool {
		_, err := all[0].send(http.MethodPut, "/kv/spaces/quorum", `{"copies":3}`)
		status, _ := all[0].call(http.MethodGet, "/kv/repair/quorum") // An error shows no copies.
		return err == nil && strings.Count(string(status), `"state":"ok"`) == 1+3+6
	})
	return all
}
