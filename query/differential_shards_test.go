package query

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/varve-db/varve/query/exec"
)

// shardedRequest is a request of the differential test; every other one is of a form that shards aggregate.
func shardedRequest(w *world, n uint64) Request {
	a := newAsker(w, n)
	r := a.request()
	if n%2 == 0 {
		return r
	}
	op := pick(a.Rand, []string{"sum", "sum", "count", "group", "min", "max", "topk", "bottomk"})
	param := ""
	if op == "topk" || op == "bottomk" {
		param = strconv.Itoa(1+a.IntN(4)) + ", "
	}
	by := pick(a.Rand, []string{"", "", "by (job)", "by (code, zone)", "without (instance)", "by (__name__)"})
	r.Query = fmt.Sprintf("%s %s (%s%s)", op, by, param, a.vector(a.IntN(2)))
	return r
}

// TestDifferentialOverShards compares the answers of 1, 2 and 5 shards with those of one node.
// VARVE_SHARD_QUERIES says how many queries it asks.
func TestDifferentialOverShards(t *testing.T) {
	queries, err := strconv.Atoi(os.Getenv("VARVE_SHARD_QUERIES"))
	if err != nil {
		queries = 600
	}
	const perWorld = 100
	d := newDuel()
	evaluator := New(Options{})
	evaluator.slots = exec.NewSlots(2)
	for seed := uint64(1); int(seed)*perWorld <= queries && d.failed < d.failuresMax; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			w := newWorld(seed)
			whole := w.local(t)
			f := newFleet(t, w, whole, []int{1, 2, 5}[seed%3], evaluator)
			for n := range uint64(perWorld) {
				r, p := shardedRequest(w, n), d.pairs[n/2%4]
				if p.one.options.DelayedNameRemoval && strings.Contains(r.Query, "info(") {
					continue // Prometheus's engine evaluates all of it, in the order of a map
				}
				want, got := ask(t.Context(), p.one, whole, r), ask(t.Context(), p.one, f, r)
				d.asked++
				if how := difference(want, got); how != "" {
					d.failed++
					t.Errorf("query %d (%s): %s\nfrom %d to %d every %s\n%s", n, p.name, r.Query, r.Start.UnixMilli(), r.End.UnixMilli(), r.Step, how)
				}
			}
		})
	}
}
