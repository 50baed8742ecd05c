//go:build e2e && linux

package flood

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/bench"
)

const steadySeries = 20_000

var steadyExport = "/api/v1/export?match[]=" + url.QueryEscape(`{load="steady"}`)

// load is remote write in the background. Like a real sender, it retries until the node answers.
type load struct {
	stop   context.CancelFunc
	taken  atomic.Int64 // samples that were sent or are next
	ended  atomic.Bool
	report bench.IngestReport // once it has ended
}

type countedSource struct {
	bench.Source
	taken *atomic.Int64
}

func (s countedSource) Next(ctx context.Context) (bench.Body, bool) {
	body, ok := s.Source.Next(ctx)
	s.taken.Add(int64(body.Samples))
	return body, ok
}

func (n *node) send(sources []bench.Source, speed float64) *load {
	ctx, stop := context.WithCancel(n.t.Context())
	l := &load{stop: stop}
	for i, s := range sources {
		sources[i] = countedSource{s, &l.taken}
	}
	to := bench.IngestOptions{
		URL: n.URL() + "/api/v1/write", Protocol: bench.RemoteWrite1, Speed: speed,
		Overload: true, Retries: math.MaxInt, Timeout: 2 * time.Minute,
	}
	go func() {
		l.report, _ = bench.Ingest(ctx, sources, to) // The report counts what has failed.
		l.ended.Store(true)
	}()
	return l
}

// sendSteady starts a fleet that replaces a pod at each scrape, and waits for the first scrape.
func (n *node) sendSteady() *load {
	n.enter("steady series")
	sources, err := bench.NewFleet(bench.FleetOptions{
		Fleet:    bench.Fleet{Hosts: bench.KubernetesNodes, Series: steadySeries, Labels: []bench.Label{{Name: "load", Value: "steady"}}},
		Protocol: bench.RemoteWrite1, SamplesPerRequest: 2000, Connections: 1,
		Start: time.Now().UnixMilli() - 10_000, Interval: 10_000, ChurnPerMinute: 6 * 125,
	})
	if err != nil {
		n.t.Fatal(err)
	}
	l := n.send(sources, 1)
	n.await(func() bool { return l.taken.Load() > steadySeries })
	return l
}

// sendFlood starts a flood that is as fast as the node allows.
func (n *node) sendFlood(o bench.FloodOptions) *load {
	n.enter("flood")
	o.Protocol = bench.RemoteWrite1
	o.SamplesPerRequest = 2000
	o.Connections = 2
	sources, err := bench.NewFlood(o)
	if err != nil {
		n.t.Fatal(err)
	}
	return n.send(sources, 0)
}

// finish waits for the end of a load, and returns how many samples were acknowledged.
func (n *node) finish(l *load) int {
	n.t.Helper()
	n.await(l.ended.Load)
	r := l.report
	n.t.Logf("%d samples acknowledged, %d refused; slowest write %.1f s; replies %v %s", r.Samples, r.Refused, r.Steady.Latency.Max, r.Statuses, r.FirstError)
	return r.Samples
}

// checkSteady stops the fleet. The node must have refused nothing, and have each acknowledged sample.
func (n *node) checkSteady(l *load) {
	n.enter("export of the steady series")
	l.stop()
	acknowledged := n.finish(l)
	stored := 0
	for line := range strings.Lines(n.mustPost(steadyExport)) {
		var series struct{ Timestamps []int64 }
		if err := json.Unmarshal([]byte(line), &series); err != nil {
			n.t.Fatalf("%v: %.600s", err, line)
		}
		stored += len(series.Timestamps)
	}
	// The stop can leave one request without an answer.
	if l.report.Refused > 0 || stored < acknowledged || stored > acknowledged+l.report.Failed {
		n.t.Errorf("steady samples: %d stored, %d acknowledged, %d refused", stored, acknowledged, l.report.Refused)
	}
}

// checkFlood counts the flood's samples. It divides them by the first digits of the path, so that each query is small.
func (n *node) checkFlood(least, most int) {
	n.t.Helper()
	n.enter("count of the flood")
	digits := 1
	for most>>(4*digits) > 200_000 {
		digits++
	}
	stored := 0
	for part := range 1 << (4 * digits) {
		stored += n.number(fmt.Sprintf(`sum(count_over_time(%s{path=~"/api/v2/customers/%0*x.*"}[4d]))`, bench.FloodMetric, digits, part))
	}
	n.t.Logf("%s has %d samples of the flood", n.Name, stored)
	if stored < least || stored > most {
		n.t.Errorf("want %d to %d samples of the flood", least, most)
	}
}

// askGreedily asks for all series of the flood with their labels. The node may refuse, if it names a limit.
func (n *node) askGreedily() {
	n.enter("greedy queries")
	for _, form := range []string{"count(sum by (path) (last_over_time(%s[4d])))", "topk(3, last_over_time(%s[4d]))"} {
		n.askOrBeRefused(queryPath(fmt.Sprintf(form, bench.FloodMetric)))
	}
}

// askUpToTheLimit doubles the series of queries that copy labels, until the node refuses. The last
// query that it admits takes the most memory.
func (n *node) askUpToTheLimit() {
	for _, executor := range []string{"columnar", "reference"} {
		n.enter("growing queries, " + executor)
		for _, form := range []string{`count(abs(label_replace(%s, "copy", "$1", "path", "(.*)")))`, "count(%[1]s / %[1]s)"} {
			for _, digits := range []string{"0[01]", "0[0-3]", "0[0-7]", "0", "[01]", "[0-3]", "[0-7]"} {
				part := fmt.Sprintf(`last_over_time(%s{path=~"/api/v2/customers/%s.*"}[4d])`, bench.FloodMetric, digits)
				if !n.askOrBeRefused(queryPath(fmt.Sprintf(form, part)) + "&executor=" + executor) {
					break
				}
			}
		}
	}
}

func (n *node) askOrBeRefused(path string) (answered bool) {
	status, reply := n.post(path)
	n.mustLive()
	n.t.Logf("%d %.300s", status, reply)
	if status != http.StatusOK && !strings.Contains(reply, "storage.memory") && !strings.Contains(reply, "query.max-") {
		n.t.Errorf("%s has failed, and names no limit", path)
	}
	return status == http.StatusOK
}
