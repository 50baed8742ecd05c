//go:build e2e

package regions

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestStatusTellsOfACutAndAWrongSecret(t *testing.T) {
	w := startRegions(t, site{name: "eu", size: 1}, site{name: "us", size: 1})
	eu, us := w.nodes["eu"][0], w.nodes["us"][0]
	says := func(pattern string, code int) {
		t.Helper()
		var out string
		var got int
		if !processtest.Eventually(func() bool {
			out, got = eu.command("region", "status")
			return got == code && regexp.MustCompile(pattern).MatchString(out)
		}) {
			t.Fatalf("got the exit code %d and\n%s\nwant %d and %s", got, out, code, pattern)
		}
	}
	says(`\nus +up +\d\d+ ms `, 0)
	w.line("eu", "us").cut(true)
	says(`\nus +unreachable `, 3)
	us.Kill()
	w.line("eu", "us").cut(false)
	us.regionFlags = append(us.regionFlags, "--region.secret-file="+processtest.File(t, "another secret than that of eu"))
	us.start()
	says(`us: .*another secret`, 3)
}

// TestUpgradeThenRegions upgrades a cluster under writes, and then turns regions on in the same way.
func TestUpgradeThenRegions(t *testing.T) {
	older := os.Getenv("VARVE_OLDER")
	if older == "" {
		t.Skip("VARVE_OLDER names no older binary")
	}
	w := planRegions(t, site{name: "eu", size: 3}, site{name: "us", size: 1})
	eu, us := w.nodes["eu"], w.nodes["us"][0]
	later := map[*node][]string{}
	for _, n := range eu {
		later[n] = n.regionFlags
		n.regionFlags = nil
		n.Binary = older
		n.start()
	}
	us.start()
	eu[0].Insist(http.MethodPut, "/kv/v1/plain/ready", "yes", "")
	written := writeUntil(eu)
	restart := func(n *node, flags []string) {
		time.Sleep(2 * time.Second)
		n.stop()
		n.Binary = processtest.Binary(t)
		n.regionFlags = flags
		n.start()
		n.AwaitReady()
	}
	restart(eu[0], later[eu[0]])
	restart(eu[1], nil)
	restart(eu[2], nil)
	restart(eu[1], later[eu[1]])
	restart(eu[2], later[eu[2]])
	w.awaitLinks()
	numbers := written()
	t.Logf("%d keys and samples were acknowledged", len(numbers))
	for i, number := range numbers {
		n := eu[i%len(eu)]
		n.Insist(http.MethodGet, fmt.Sprint("/kv/v1/plain/", number), "", "kept")
		n.Insist(http.MethodGet, fmt.Sprintf("/api/v1/query?query=last_over_time(kept%d[1h])", number), "", `"1"]`)
	}
	eu[1].Insist(http.MethodPost, "/api/v1/import/prometheus", "after 1", "")
	us.Insist(http.MethodGet, "/api/v1/query?query=after", "", `"1"]`)
}

// writeUntil writes keys and samples to the nodes in turn. Its result ends that, and returns the numbers
// of those that were both acknowledged.
func writeUntil(nodes []*node) (end func() []int) {
	var numbers []int
	var writer sync.WaitGroup
	ended := make(chan struct{})
	writer.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-ended:
				return
			case <-nodes[0].t.Context().Done():
				return
			case <-time.After(20 * time.Millisecond):
			}
			n := nodes[i%len(nodes)]
			key, _ := n.Do(http.MethodPut, fmt.Sprint("/kv/v1/plain/", i), "kept")
			sample, _ := n.Do(http.MethodPost, "/api/v1/import/prometheus", fmt.Sprintf("kept%d 1", i))
			if key/100 == 2 && sample/100 == 2 {
				numbers = append(numbers, i)
			}
		}
	})
	return func() []int {
		close(ended)
		writer.Wait()
		return numbers
	}
}
