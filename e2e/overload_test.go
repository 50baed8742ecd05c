//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	overloadAdmitted = 20_000 // samples a second that the flooding tenant may write
	overloadFactor   = 10     // how much more it sends
	overloadSeries   = 1_000  // samples of one of its requests
	// memoryBudget is what the servers are told that they may take.
	memoryBudget     = 512 << 20
	overloadRecovery = 10 * time.Second
	overloadPatience = 2 * time.Second // of a reader or writer among others
	overloadConfig   = "limits:\n  tenants:\n    flood: {samples-per-second: 20_000, samples-burst: 20_000}\n"
	overloadFlight   = "4MiB" // of memory for requests, of which those of the crowd take one or more each
)

// flood sends prebuilt requests when they are due, answered or not: a load that
// does not slow down with the server.
type flood struct {
	url    string
	tenant string
	every  time.Duration
	bodies [][]byte
	client *http.Client

	mu      sync.Mutex
	replies map[int]int // by status; 0: none
	acked   int
	wrong   string // a refusal without a reason, or without when to come again
	latency []time.Duration
}

// newFlood makes requests for so long. Each has a sample of all series, at a time
// of its own.
func newFlood(t testing.TB, url, tenant string, series int, every, d time.Duration) *flood {
	t.Helper()
	f := &flood{url: url, tenant: tenant, every: every, replies: map[int]int{}, client: &http.Client{Timeout: patience, Transport: &http.Transport{MaxIdleConnsPerHost: 256}}}
	first := time.Now().Add(-30 * time.Minute).UnixMilli()
	for i := range int(d / every) {
		all := make([]prompb.TimeSeries, series)
		for s := range all {
			all[s] = prompb.TimeSeries{
				Labels:  []prompb.Label{{Name: "__name__", Value: "flood"}, {Name: "series", Value: strconv.Itoa(s)}},
				Samples: []prompb.Sample{{Value: float64(i), Timestamp: first + int64(i)}},
			}
		}
		body, err := encodeWrite(all)
		if err != nil {
			t.Fatal(err)
		}
		f.bodies = append(f.bodies, body)
	}
	return f
}

// run sends everything and waits for the last answer.
func (f *flood) run() {
	var all sync.WaitGroup
	began := time.Now()
	for i, body := range f.bodies {
		time.Sleep(time.Until(began.Add(time.Duration(i) * f.every)))
		all.Go(func() { f.send(body) })
	}
	all.Wait()
	f.client.CloseIdleConnections()
}

func (f *flood) send(body []byte) {
	began := time.Now()
	r, err := sendBy(f.client, http.MethodPost, f.url+"/api/v1/write", writeV1Type, body, "Content-Encoding", "snappy", "X-Scope-OrgID", f.tenant)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replies[r.status]++
	switch {
	case err != nil:
		f.wrong = err.Error()
	case r.status/100 == 2:
		f.acked++
		f.latency = append(f.latency, time.Since(began))
	case r.status != http.StatusTooManyRequests && r.status != http.StatusServiceUnavailable || r.header.Get("Retry-After") == "" || len(r.body) < 20:
		f.wrong = fmt.Sprintf("status %d, Retry-After %q: %q", r.status, r.header.Get("Retry-After"), r.body)
	}
}

// bystander writes and reads a little of its own while others flood the server.
type bystander struct {
	endpoint
	tenant       string
	reads        []time.Duration
	writes       []time.Duration
	turnedAway   int
	first, count int64
}

// turn writes one sample, if it is admitted, and asks a question.
func (b *bystander) turn() {
	b.t.Helper()
	body, err := encodeWrite([]prompb.TimeSeries{{Labels: []prompb.Label{{Name: "__name__", Value: "quiet"}}, Samples: []prompb.Sample{{Value: 1, Timestamp: b.first + b.count}}}})
	if err != nil {
		b.t.Fatal(err)
	}
	began := time.Now()
	r := b.post("/api/v1/write", writeV1Type, body, "Content-Encoding", "snappy", "X-Scope-OrgID", b.tenant)
	if r.status/100 == 2 {
		b.count++
		b.writes = append(b.writes, time.Since(began))
	} else if r.status == http.StatusServiceUnavailable {
		b.turnedAway++
	} else {
		b.t.Fatalf("another tenant's write: status %d: %s", r.status, r.body)
	}
	began = time.Now()
	b.get("/api/v1/query?query=count_over_time(quiet[1h])", "X-Scope-OrgID", b.tenant).want(b.t, "another tenant's query", 200)
	b.reads = append(b.reads, time.Since(began))
}

// TestOverload sends ten times what a tenant may write, then a crowd of large
// requests of which few fit into the memory for them, and looks that the server
// stays within its memory, says no in a way that senders understand, keeps what it
// acknowledged, serves others meanwhile, and is itself again afterwards.
func TestOverload(t *testing.T) {
	config := filepath.Join(t.TempDir(), "varve.yml")
	if err := os.WriteFile(config, []byte(overloadConfig), 0o600); err != nil {
		t.Fatal(err)
	}
	n := newNode(t, "--config.file="+config,
		"--ingest.max-body-bytes=1MiB", "--ingest.max-decoded-bytes=1MiB", "--ingest.max-in-flight-bytes="+overloadFlight, "--ingest.max-waiting=16", "--ingest.max-wait=200ms")
	d := time.Duration(processtest.Number(t, "VARVE_OVERLOAD_SECONDS", 4)) * time.Second
	// Only make overload, which sets the length, judges speed. CI runs on any machine.
	timed := os.Getenv("VARVE_OVERLOAD_SECONDS") != ""
	rate := overloadAdmitted * overloadFactor / overloadSeries
	paced := newFlood(t, n.url, "flood", overloadSeries, time.Second/time.Duration(rate), d)
	// Twenty million samples a second: more than any machine stores.
	crowd := newFlood(t, n.url, "crowd", 10*overloadSeries, time.Second/2000, max(d/60, time.Second/10))
	b := &bystander{endpoint: n.endpoint, tenant: "quiet", first: time.Now().Add(-time.Hour).UnixMilli()}
	for range 20 {
		b.turn()
	}
	usual := median(b.writes)

	before := ownProcessorTime(t)
	began := time.Now()
	b.while(paced.run)
	took := time.Since(began)
	generator := ownProcessorTime(t) - before
	if timed && b.turnedAway > len(b.writes)/10 {
		t.Errorf("%d writes of another tenant were turned away, %d were not", b.turnedAway, len(b.writes))
	}
	paced.check(t, n, overloadSeries)
	admitted := float64(paced.acked*overloadSeries) / d.Seconds()
	beyondLimit := float64(paced.acked*overloadSeries) > overloadAdmitted*(took.Seconds()+1.5) // with the burst
	slow := admitted < overloadAdmitted/2 || paced.replies[http.StatusTooManyRequests] == 0
	if beyondLimit || timed && slow {
		t.Errorf("%.0f samples/s were admitted, the limit is %d; replies %v", admitted, overloadAdmitted, paced.replies)
	}
	b.while(crowd.run)
	recovery := b.recover(usual, timed)
	crowd.check(t, n, 10*overloadSeries)
	b.check(timed)
	peak := peakMemory(t, n.Pid())
	if peak > memoryBudget {
		t.Errorf("the server took %d MiB, its budget is %d", peak>>20, memoryBudget>>20)
	}
	t.Logf("%v at %d times the rate: replies %v, p50 %v, generator and bystander %v of processor time; crowd: replies %v; others: p99 of writes %v, of queries %v, %d turned away by the crowd; recovery %v; peak %d MiB of %d",
		d, overloadFactor, paced.replies, median(paced.latency), generator, crowd.replies, quantile(b.writes, 0.99), quantile(b.reads, 0.99), b.turnedAway, recovery, peak>>20, memoryBudget>>20)
}

// while takes turns until what is run has ended.
func (b *bystander) while(run func()) {
	b.t.Helper()
	ended, cancel := context.WithCancel(context.Background())
	go func() { defer cancel(); run() }()
	for ended.Err() == nil {
		b.turn()
		sleep.For(ended, 50*time.Millisecond)
	}
}

// recover takes turns until nothing waits, and if timed until a turn is as quick as before.
func (b *bystander) recover(usual time.Duration, timed bool) time.Duration {
	b.t.Helper()
	limit, quick := patience, patience
	if timed {
		limit, quick = overloadRecovery, max(3*usual, 100*time.Millisecond)
	}
	began := time.Now()
	for {
		before := len(b.writes)
		b.turn()
		metrics := string(b.get("/metrics").body)
		idle := strings.Contains(metrics, "\nvarve_ingest_waiting_requests 0\n") && strings.Contains(metrics, "\nvarve_ingest_in_flight_bytes 0\n")
		if len(b.writes) > before && b.writes[before] < quick && idle {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			b.t.Fatalf("%v after the load a write takes %v, before %v; nothing waits: %v", limit, b.writes[len(b.writes)-1], usual, idle)
		}
	}
}

// check looks whether the bystander's samples are there, and if timed whether it was served in time.
func (b *bystander) check(timed bool) {
	b.t.Helper()
	if r, w := quantile(b.reads, 0.99), quantile(b.writes, 0.99); timed && max(r, w) > overloadPatience {
		b.t.Errorf("p99 of another tenant: writes %v, queries %v", w, r)
	}
	wantCount(b.t, b.endpoint, b.tenant, "quiet", int(b.count))
}

// check looks that exactly what was acknowledged is there.
func (f *flood) check(t testing.TB, n *node, samples int) {
	t.Helper()
	if f.wrong != "" {
		t.Errorf("tenant %s: %s", f.tenant, f.wrong)
	}
	if f.acked == 0 || f.acked == len(f.bodies) {
		t.Errorf("tenant %s: %d of %d requests were acknowledged: no overload", f.tenant, f.acked, len(f.bodies))
	}
	wantCount(t, n.endpoint, f.tenant, "flood", f.acked*samples)
}

func wantCount(t testing.TB, e endpoint, tenant, metric string, want int) {
	t.Helper()
	r := e.get("/api/v1/query?query=sum(count_over_time("+metric+"[2h]))", "X-Scope-OrgID", tenant).want(t, "count", 200)
	if text := fmt.Sprintf(`,"%d"]`, want); !strings.Contains(string(r.body), text) {
		t.Errorf("tenant %s: want %d samples, got %s", tenant, want, r.body)
	}
}

func median(all []time.Duration) time.Duration { return quantile(all, 0.5) }

func quantile(all []time.Duration, q float64) time.Duration {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	return sorted[int(q*float64(len(sorted)-1))]
}

// ownProcessorTime is that of the tests' process.
func ownProcessorTime(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// peakMemory is the most that a process had resident.
func peakMemory(t testing.TB, pid int) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	fields := strings.Fields(rest)
	if len(fields) == 0 {
		t.Fatal("the system does not tell peak memory")
	}
	kib, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return kib << 10
}
