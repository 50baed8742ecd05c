//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/e2e/processtest"
)

// The load is that of 50 node exporters, in requests of 2,000 samples.
const loadSeries, loadRequest = 50_000, 2000

// sink counts samples, and keeps the delay of each hundredth.
type sink struct {
	away    atomic.Bool
	samples atomic.Int64
	mu      sync.Mutex
	delays  []time.Duration
}

// eachField calls visit for the fields of a message that have a number. Visit gets bytes or a varint.
func eachField(message []byte, number protowire.Number, visit func([]byte, uint64)) {
	for len(message) > 0 {
		found, kind, head := protowire.ConsumeTag(message)
		size := protowire.ConsumeFieldValue(found, kind, message[head:])
		if found == number {
			content, _ := protowire.ConsumeBytes(message[head:])
			v, _ := protowire.ConsumeVarint(message[head:])
			visit(content, v)
		}
		message = message[head+size:]
	}
}

func (s *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if s.away.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	body, _ = snappy.Decode(nil, body)
	seriesField := protowire.Number(1)
	if strings.Contains(r.Header.Get("Content-Type"), "v2") {
		seriesField = 5
	}
	count := 0
	var delays []time.Duration
	eachField(body, seriesField, func(series []byte, _ uint64) {
		eachField(series, 2, func(sample []byte, _ uint64) {
			if count++; count%100 == 1 {
				eachField(sample, 2, func(_ []byte, at uint64) { delays = append(delays, time.Since(time.UnixMilli(int64(at)))) })
			}
		})
	})
	w.Header().Set("X-Prometheus-Remote-Write-Samples-Written", strconv.Itoa(count))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delays = append(s.delays, delays...)
	s.samples.Add(int64(count))
}

func p99(all []time.Duration) time.Duration {
	if len(all) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(all))[len(all)*99/100]
}

// loader writes the same series again and again.
type loader struct {
	to     endpoint
	series []prompb.TimeSeries
	sent   int
}

func newLoader(to endpoint) *loader {
	l := &loader{to: to, series: make([]prompb.TimeSeries, loadSeries)}
	for i := range l.series {
		l.series[i].Samples = make([]prompb.Sample, 1)
		l.series[i].Labels = labelsOf(fmt.Sprintf("node_measured_thing_%d_total", i%250), "device", fmt.Sprint("device", i/250%4),
			"instance", fmt.Sprintf("host-%d.example:9100", i/1000), "job", "node-exporter", "namespace", "monitoring")
	}
	return l
}

// run writes samples at a rate per second, or else at once, and returns how long each request took.
func (l *loader) run(samples, rate int) (took []time.Duration) {
	began := time.Now()
	for done := 0; done < samples; done += loadRequest {
		if rate > 0 {
			time.Sleep(time.Until(began.Add(time.Duration(done) * time.Second / time.Duration(rate))))
		}
		part := l.series[l.sent%loadSeries:][:loadRequest]
		now := time.Now().UnixMilli()
		for i := range part {
			v := float64(l.sent / loadSeries * (i % 3) * i) // A third is constant.
			if i%5 == 0 {
				v = math.Sqrt(v)
			}
			part[i].Samples[0] = prompb.Sample{Timestamp: now, Value: v}
		}
		body, err := encodeWrite(part)
		if err != nil {
			l.to.t.Fatal(err)
		}
		asked := time.Now()
		l.to.post("/api/v1/write", "application/x-protobuf", body, "Content-Encoding", "snappy").want(l.to.t, "write", 204)
		took = append(took, time.Since(asked))
		l.sent += loadRequest
	}
	return took
}

func cpuTime(t testing.TB, p *processtest.Process) (sum time.Duration) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
	if err != nil {
		t.Fatal(err)
	}
	for _, field := range bytes.Fields(stat[bytes.LastIndexByte(stat, ')'):])[12:14] { // user and system, in hundredths of a second
		ticks, _ := strconv.Atoi(string(field))
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum
}

// forwardCost is what one program took under the load.
type forwardCost struct {
	perSample    float64 // nanoseconds of CPU time
	write, delay time.Duration
	queued       float64 // bytes a sample
	drained      float64 // samples per second
}

// measureForwarding runs an agent that forwards by a version of the protocol, or by "" not at all.
func measureForwarding(b *testing.B, program, version string) (c forwardCost) {
	var s sink
	server := httptest.NewServer(&s)
	defer server.Close()
	section := "{}"
	if version != "" {
		section = fmt.Sprintf("global: {external_labels: {site: a}}\nremote_write: [{url: '%s', protobuf_message: %s, "+
			"queue_config: {max_backoff: 100ms}}]", server.URL, forwardProtocols[version])
	}
	n := nodeOf(b, processtest.NewNode(b))
	n.Flags = []string{"--agent", "--config.file=" + configFile(b, "%s", section)}
	if program == "varve" {
		n.start()
	} else {
		n.Process = processtest.Start(b, program, append(n.Flags, "--storage.agent.path="+n.Folder, "--web.listen-address="+n.HTTP,
			"--web.enable-remote-write-receiver", "--log.level=error")...)
	}
	defer n.Kill()
	n.AwaitReady()
	time.Sleep(time.Second) // Prometheus sends only what is newer than the start of its queue.
	l := newLoader(n.endpoint)
	delivered := func() {
		wait(b, "the sink has all samples", func() bool { return version == "" || s.samples.Load() >= int64(l.sent) })
	}
	rate := processtest.Number(b, "E2E_FORWARD_RATE", 100_000)
	l.run(2*loadSeries, rate)
	delivered()
	s.mu.Lock()
	s.delays = nil
	s.mu.Unlock()
	before := cpuTime(b, n.Process)
	samples := rate * processtest.Number(b, "E2E_SECONDS", 60)
	c.write = p99(l.run(samples, rate))
	delivered()
	c.perSample = float64(cpuTime(b, n.Process)-before) / float64(samples)
	s.mu.Lock()
	c.delay = p99(s.delays)
	s.mu.Unlock()
	if program != "varve" || version == "" {
		return c
	}
	s.away.Store(true)
	queued := processtest.Number(b, "E2E_FORWARD_SAMPLES", 20_000_000)
	l.run(queued, 0)
	n.flush()
	c.queued = float64(n.forwardState().QueuedBytes) / float64(queued)
	s.away.Store(false)
	began := time.Now()
	// The last samples may wait for batch_send_deadline.
	wait(b, "the queue is sent", func() bool { return s.samples.Load() >= int64(l.sent-10_000) })
	c.drained = float64(queued) / time.Since(began).Seconds()
	return c
}

// BenchmarkForwarding gives the cost of forwarding 100,000 samples per second for E2E_SECONDS, beside that of
// E2E_PROMETHEUS in agent mode. Then E2E_FORWARD_SAMPLES queue, and drain into a sink. Run it with -benchtime=1x.
func BenchmarkForwarding(b *testing.B) {
	prometheus, third := otherPrometheus(b)
	if !third {
		b.Skip("E2E_PROMETHEUS names no Prometheus 3")
	}
	plain := measureForwarding(b, "varve", "")
	theirsPlain := measureForwarding(b, prometheus, "")
	for _, version := range []string{"1.0", "2.0"} {
		b.Run(version, func(b *testing.B) {
			ours := measureForwarding(b, "varve", version)
			theirs := measureForwarding(b, prometheus, version)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(ours.perSample, "cpu-ns/sample")
			b.ReportMetric(theirs.perSample, "prometheus-cpu-ns/sample")
			b.ReportMetric(ours.perSample-plain.perSample, "forwarding-ns/sample")
			b.ReportMetric(theirs.perSample-theirsPlain.perSample, "prometheus-forwarding-ns/sample")
			b.ReportMetric(ours.delay.Seconds(), "delay-p99-s")
			b.ReportMetric(ours.write.Seconds()*1000, "write-p99-ms")
			b.ReportMetric(plain.write.Seconds()*1000, "plain-write-p99-ms")
			b.ReportMetric(ours.queued, "queued-B/sample")
			b.ReportMetric(ours.drained, "drained-samples/s")
		})
	}
}
