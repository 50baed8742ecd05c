//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
)

const pairTargets, pairSeries = 20, 5

// pairPace is how fast a pair of senders runs and fails.
type pairPace struct {
	interval, deadline, failover time.Duration
	rounds                       int           // each kills the elected replica once, and cuts it off once
	every                        time.Duration // between two failures
}

// TestPairOfPrometheusServers fails the elected one of two real servers. The long form runs it with
// Prometheus's usual interval and the default failover, for 50 minutes.
func TestPairOfPrometheusServers(t *testing.T) {
	if os.Getenv("E2E_WITHOUT_SENDERS") != "" {
		t.Skip("E2E_WITHOUT_SENDERS is set")
	}
	t.Parallel()
	pace := pairPace{time.Second, 500 * time.Millisecond, 4 * time.Second, 1, 12 * time.Second}
	if rounds := seeds.Count(t, "VARVE_HA_ROUNDS", 0, 10); rounds > 0 {
		pace = pairPace{15 * time.Second, 5 * time.Second, 30 * time.Second, rounds, 150 * time.Second}
	}
	pair := []string{"--ha.replica-label=prometheus_replica", "--ha.failover=" + pace.failover.String()}
	t.Run("one node", func(t *testing.T) {
		t.Parallel()
		n := newNode(t, pair...)
		failPair(t, pace, n, n)
	})
	t.Run("two shards", func(t *testing.T) {
		t.Parallel()
		c := startCluster(t, pair...)
		spares := c.Add(3)
		c.Start(flags...)
		c.Grow()
		failPair(t, pace, c.nodes[1], nodeOf(t, spares[2]))
	})
}

// TestPairOfPrometheusServersFillsAShortStop restarts the elected server within the failover.
// VARVE_HA_STOP_SECONDS says for how long it is away.
func TestPairOfPrometheusServersFillsAShortStop(t *testing.T) {
	stop := time.Duration(seeds.Count(t, "VARVE_HA_STOP_SECONDS", 0, 8)) * time.Second
	if stop == 0 {
		t.Skip("set VARVE_LONG")
	}
	pace := pairPace{interval: 5 * time.Second, deadline: time.Second, failover: time.Minute}
	n := newNode(t, "--ha.replica-label=prometheus_replica", "--ha.failover="+pace.failover.String())
	replicas := startPair(t, pace, n, n)
	scrapeOn := func() (elected string) {
		since := time.Now()
		wait(t, "both replicas write", func() bool {
			_, written := n.pairStatus()
			return written["a"].After(since) && written["b"].After(since)
		})
		time.Sleep(6 * pace.interval)
		elected, _ = n.pairStatus()
		return elected
	}
	elected := scrapeOn()
	r := replicas[elected]
	r.Kill()
	time.Sleep(stop)
	r.Process = processtest.Start(t, mustFind(t, "prometheus"), r.arguments...)
	if now := scrapeOn(); now != elected {
		t.Fatalf("%s is elected in place of %s", now, elected)
	}
	checkPair(t, pace, n)
}

// replica is a Prometheus whose way to Varve can be cut.
type replica struct {
	*processtest.Process
	arguments []string
	cut       atomic.Bool
}

const replicaConfig = `global:
  scrape_interval: %[1]s
  scrape_timeout: %[1]s
  external_labels: {prometheus: pair, prometheus_replica: %[2]s}
remote_write:
- url: %[3]s/api/v1/write
  queue_config: {min_shards: 2, batch_send_deadline: %[4]s, max_backoff: %[4]s}
%[5]s
scrape_configs:
- job_name: counters
  static_configs:
`

func startReplica(t *testing.T, name string, pace pairPace, to *node, target string) *replica {
	r, folder := new(replica), t.TempDir()
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: to.HTTP})
	way := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if r.cut.Load() {
			panic(http.ErrAbortHandler)
		}
		proxy.ServeHTTP(w, request)
	}))
	t.Cleanup(way.Close)
	program, message := mustFind(t, "prometheus"), ""
	if version, _ := exec.Command(program, "--version").CombinedOutput(); name == "b" && !strings.Contains(string(version), "version 2.") {
		message = "  protobuf_message: io.prometheus.write.v2.Request"
	}
	text := fmt.Sprintf(replicaConfig, pace.interval, name, way.URL, pace.deadline, message)
	for i := range pairTargets {
		text += fmt.Sprintf("  - {targets: [%q], labels: {target: t%d}}\n", target, i)
	}
	mustWork(t, os.WriteFile(filepath.Join(folder, "prometheus.yml"), []byte(text), 0o644))
	r.arguments = []string{
		"--config.file=" + filepath.Join(folder, "prometheus.yml"), "--storage.tsdb.path=" + filepath.Join(folder, "data"),
		"--web.listen-address=" + processtest.FreeAddress(t),
	}
	r.Process = processtest.Start(t, program, r.arguments...)
	return r
}

// pairStatus returns the elected replica, and when each has written.
func (e endpoint) pairStatus() (elected string, written map[string]time.Time) {
	var status struct {
		Pairs []struct {
			Elected  string
			Replicas []struct {
				Name      string
				LastWrite time.Time
			}
		}
	}
	time.Sleep(200 * time.Millisecond)
	unmarshal(e.t, e.get("/api/v1/status/ha").want(e.t, "status", 200).envelope(e.t).Data, &status)
	written = map[string]time.Time{}
	for _, p := range status.Pairs {
		elected = p.Elected
		for _, r := range p.Replicas {
			written[r.Name] = r.LastWrite
		}
	}
	return elected, written
}

// startPair starts two replicas that write to a node each.
func startPair(t *testing.T, pace pairPace, first, second *node) map[string]*replica {
	// The counters are a day old, and a scrape reads them 5 to 200 ms after it has begun.
	born := time.Now().Add(-24 * time.Hour)
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(time.Duration(5+rand.IntN(195)) * time.Millisecond)
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		for i := range pairSeries {
			fmt.Fprintf(w, "elapsed_total{i=\"%d\"} %d\n", i, time.Since(born).Milliseconds())
		}
	}))
	t.Cleanup(target.Close)
	address := target.Listener.Addr().String()
	return map[string]*replica{"a": startReplica(t, "a", pace, first, address), "b": startReplica(t, "b", pace, second, address)}
}

func failPair(t *testing.T, pace pairPace, first, second *node) {
	replicas := startPair(t, pace, first, second)
	settle := func(until time.Time) (elected string) {
		since := time.Now()
		wait(t, "both replicas write", func() bool {
			_, written := first.pairStatus()
			return written["a"].After(since) && written["b"].After(since)
		})
		time.Sleep(max(time.Until(until), pace.interval+pace.deadline))
		elected, _ = first.pairStatus()
		return elected
	}
	elected := settle(time.Now().Add(pace.every / 2))
	for i := range 2 * pace.rounds {
		r, next := replicas[elected], time.Now().Add(pace.every)
		if r.cut.Store(i%2 == 1); i%2 == 0 {
			r.Kill()
		}
		wait(t, "the other replica is elected", func() bool {
			now, _ := second.pairStatus()
			return now != elected
		})
		if r.cut.Store(false); i%2 == 0 {
			r.Process = processtest.Start(t, mustFind(t, "prometheus"), r.arguments...)
		}
		elected = settle(next)
	}
	checkPair(t, pace, second)
}

func checkPair(t *testing.T, pace pairPace, n *node) {
	var data struct {
		Result []struct {
			Metric map[string]string
			Values [][2]json.Number
		}
	}
	n.data(&data, "/api/v1/query", "query", "elapsed_total[1d]")
	if len(data.Result) != pairTargets*pairSeries {
		t.Fatalf("%d series are stored, want %d", len(data.Result), pairTargets*pairSeries)
	}
	var longest, gaps, seconds float64
	for _, s := range data.Result {
		for i := 1; i < len(s.Values); i++ {
			var change [2]float64
			for k := range change {
				now, _ := s.Values[i][k].Float64()
				before, _ := s.Values[i-1][k].Float64()
				change[k] = now - before
			}
			if change[1] < 0 {
				t.Errorf("%v has a false reset: %v", s.Metric, s.Values[i-1:i+1])
			}
			longest = max(longest, change[0])
			seconds += change[0]
			gaps++
		}
	}
	share := gaps * pace.interval.Seconds() / seconds
	t.Logf("%d switches: the longest gap is %.1f s, and %.3f of one server's samples are stored", 2*pace.rounds, longest, share)
	if share > 1.02 {
		t.Error("samples of both servers are stored")
	}
	if pace.interval < 5*time.Second {
		return // At a short interval the gaps depend on the machine's speed.
	}
	allowed, least := pace.interval+6*time.Second, 0.98
	if longest > allowed.Seconds() || share < least {
		t.Errorf("want a gap of at most %v, and at least %v of the samples", allowed, least)
	}
}
