//go:build e2e && linux

package flood

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// neverBlame returns a flag that makes a node store a flood of any pace, also on a small disk.
func neverBlame(t *testing.T) string {
	return "--config.file=" + processtest.File(t, "limits: {default: {series-per-metric: 1000000000}}")
}

const (
	flushPath = "/api/v1/admin/tsdb/flush"
	sealPath  = "/api/v1/admin/tsdb/seal"
)

func long(t *testing.T) {
	if os.Getenv("VARVE_FLOOD") == "" {
		t.Skip("VARVE_FLOOD is not set")
	}
}

func floodSeries(t *testing.T, otherwise int) int {
	return processtest.Number(t, "VARVE_FLOOD_SERIES", otherwise)
}

// node is a server under a watchdog. Only the test's goroutine may use it.
type node struct {
	*processtest.Node
	t        *testing.T
	limitMiB int
	watchdog *bench.Watchdog // of the last process
	phase    string
	began    time.Time // the phase
}

func newNode(t *testing.T, flags ...string) *node {
	return watch(t, processtest.NewNode(t, flags...))
}

// watch prepares the watchdog. A failed test prints the phase and the peak, and processtest adds the log.
func watch(t *testing.T, server *processtest.Node) *node {
	n := &node{Node: server, t: t, limitMiB: processtest.Number(t, "VARVE_FLOOD_MIB", 512)}
	t.Cleanup(func() {
		if n.watchdog != nil && n.watchdog.Killed() {
			t.Errorf("%s passed its limit in the phase %q", n.Name, n.phase)
		}
		n.enter("")
	})
	return n
}

// enter logs the phase that ends, and begins the next.
func (n *node) enter(phase string) {
	n.t.Helper()
	if n.watchdog != nil {
		used := fmt.Sprintf("a peak of %d of %d MiB", n.watchdog.PeakBytes()>>20, n.limitMiB)
		if cpu, err := bench.CPUTime(n.Pid()); err == nil {
			used += fmt.Sprintf(" and %.0f CPU-s", cpu.Seconds())
		}
		n.t.Logf("%s, phase %q: %.0f s; process %d has had %s", n.Name, n.phase, time.Since(n.began).Seconds(), n.Pid(), used)
	}
	n.phase = phase
	n.began = time.Now()
}

// launch starts a process and its watchdog.
func (n *node) launch() {
	n.enter("start")
	setting := "--storage.memory-limit"
	if !n.Knows(setting) {
		setting = "--storage.memory"
	}
	n.Start(fmt.Sprintf("%s=%dMiB", setting, n.limitMiB), "--web.enable-admin-api", "--query.timeout=30m", "--storage.scrub-rate=0")
	n.watchdog = bench.Watch(n.Process.Process, int64(n.limitMiB)<<20, n.Exited)
}

func (n *node) start() {
	n.launch()
	n.await(n.ready)
}

func (n *node) ready() bool {
	status, _ := n.Do(http.MethodGet, "/-/ready", "")
	return status == http.StatusOK
}

// crash kills the node as kill -9 does.
func (n *node) crash() {
	n.enter("kill")
	n.mustLive()
	n.Kill()
}

func (n *node) mustLive() {
	n.t.Helper()
	if n.Ended() || n.watchdog.Killed() {
		n.t.Fatalf("%s has ended in the phase %q, at a peak of %d of %d MiB", n.Name, n.phase, n.watchdog.PeakBytes()>>20, n.limitMiB)
	}
}

// patience ends shortly before the test's timeout, whose panic would hide the node's log.
func (n *node) patience() (context.Context, context.CancelFunc) {
	if end, limited := n.t.Deadline(); limited {
		return context.WithDeadline(n.t.Context(), end.Add(-15*time.Second))
	}
	return context.WithCancel(n.t.Context())
}

// await polls until done reports true. The node must keep running.
func (n *node) await(done func() bool) {
	n.t.Helper()
	ctx, cancel := n.patience()
	defer cancel()
	for n.mustLive(); !done(); n.mustLive() {
		if ctx.Err() != nil {
			n.t.Fatalf("the time ran out in the phase %q", n.phase)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// post sends a request that may take long. Without a whole response it returns the status 0 and the error.
func (n *node) post(path string) (status int, reply string) {
	ctx, cancel := n.patience()
	defer cancel()
	return post(ctx, n.URL()+path)
}

func post(ctx context.Context, address string) (status int, reply string) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, nil)
	if err != nil {
		return 0, err.Error()
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// mustPost returns the reply to a request that has to succeed. It retries a 503 for a while.
func (n *node) mustPost(path string) (reply string) {
	n.t.Helper()
	var status int
	processtest.Eventually(func() bool {
		status, reply = n.post(path)
		return status != http.StatusServiceUnavailable
	})
	if status/100 != 2 {
		n.mustLive()
		n.t.Fatalf("phase %q: %s: got %d %.600s", n.phase, path, status, reply)
	}
	return reply
}

func (n *node) seal() {
	n.enter("seal")
	n.mustPost(sealPath)
}

// run runs a command as a phase. The command has to succeed.
func (n *node) run(input io.Reader, binary string, arguments ...string) {
	n.t.Helper()
	n.enter(arguments[0])
	ctx, cancel := n.patience()
	defer cancel()
	go func(watchdog *bench.Watchdog, exited <-chan struct{}) {
		<-exited
		if watchdog.Killed() { // The command would retry for long.
			cancel()
		}
	}(n.watchdog, n.Exited)
	cmd := processtest.Command(ctx, binary, arguments...)
	cmd.Stdin = input
	if output, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("%s: %v\n%.4000s", cmd, err, output)
	}
}

func queryPath(query string) string {
	return "/api/v1/query?nocache=1&max_source_resolution=raw&query=" + url.QueryEscape(query)
}

// result is a series in the reply to a query.
type result struct {
	Metric map[string]string
	Value  [2]any
	Values [][2]any
}

func decodeResults(t *testing.T, reply string) []result {
	t.Helper()
	var decoded struct{ Data struct{ Result []result } }
	if err := json.Unmarshal([]byte(reply), &decoded); err != nil {
		t.Fatalf("%v: %.600s", err, reply)
	}
	return decoded.Data.Result
}

// number returns the one result of a query, or 0 for none.
func (n *node) number(query string) int {
	n.t.Helper()
	results := decodeResults(n.t, n.mustPost(queryPath(query)))
	if len(results) == 0 {
		return 0
	}
	value, err := strconv.ParseFloat(fmt.Sprint(results[0].Value[1]), 64)
	if err != nil {
		n.t.Fatal(err)
	}
	return int(value)
}

// namesCulprit reports whether the node's health names the flood's metric, label and job.
func (n *node) namesCulprit() bool {
	_, health := n.Do(http.MethodGet, "/api/v1/status/health", "")
	return strings.Contains(health, bench.FloodMetric) && strings.Contains(health, bench.FloodLabel) && strings.Contains(health, bench.FloodJob)
}
