//go:build e2e

package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestMemoryIsShared asks twenty of the heaviest queries at once, federates and writes
// beside them. The server stays near the memory that it is told, answers everybody,
// and is itself again afterwards.
func TestMemoryIsShared(t *testing.T) {
	n := newNode(t, "--query.queue-wait=60s")
	fill := func(series, samples int) {
		varve(t, "bench", "ingest", "--url="+n.url+"/api/v1/write", "--start=-30m", "--interval=60s", "--samples-per-request=10000",
			"--series="+strconv.Itoa(series), "--samples="+strconv.Itoa(samples)).want(t, "bench ingest", 0)
	}
	fill(60_000, 1_800_000)
	now := time.Now().Unix()
	heaviest := []string{
		`rate({__name__=~".+"}[5m]) + 0 * %d`, `{__name__=~".+"} * %d`, `sum by (instance) ({__name__=~".+"}) + %d`,
		`count(label_join({__name__=~".+"} + %d, "x", "", "__name__", "instance", "instance"))`,
	}
	var all sync.WaitGroup
	var mu sync.Mutex
	statuses := map[int]int{}
	ask := func(path string) {
		r, err := sendBy(&http.Client{Timeout: 3 * time.Minute}, http.MethodGet, n.url+path, "", nil)
		mu.Lock()
		defer mu.Unlock()
		statuses[r.status]++
		switch {
		case err != nil:
			t.Errorf("%s: %v", path, err)
		case r.status == http.StatusServiceUnavailable && r.header.Get("Retry-After") == "":
			t.Errorf("%s: 503 without Retry-After: %s", path, r.body)
		case r.status != http.StatusOK && r.status != http.StatusServiceUnavailable && r.status != http.StatusUnprocessableEntity:
			t.Errorf("%s: status %d: %s", path, r.status, r.body)
		}
	}
	for i := range 20 {
		query := fmt.Sprintf(heaviest[i%len(heaviest)], i)
		all.Go(func() {
			ask("/api/v1/query_range?step=30&start=" + strconv.FormatInt(now-1800, 10) + "&end=" + strconv.FormatInt(now, 10) + "&query=" + url.QueryEscape(query))
		})
	}
	for range 2 {
		all.Go(func() { ask("/federate?match[]=" + url.QueryEscape(`{__name__=~".+"}`)) })
	}
	all.Go(func() { fill(5_000, 500_000) })
	all.Wait()
	if statuses[http.StatusOK] == 0 {
		t.Errorf("nobody was answered: %v", statuses)
	}
	if metrics := string(n.get("/metrics").body); !strings.Contains(metrics, "\nvarve_memory_held_bytes{use=\"queries\"} 0\n") {
		t.Error("queries that have ended hold memory")
	}
	n.get("/api/v1/query?query=count(up)").want(t, "a query afterwards", 200)
	peak := peakMemory(t, n.Pid())
	if peak > memoryBudget/4*5 {
		t.Errorf("the server took %d MiB, it was told %d", peak>>20, memoryBudget>>20)
	}
	t.Logf("statuses %v, peak %d MiB of %d", statuses, peak>>20, memoryBudget>>20)
}
