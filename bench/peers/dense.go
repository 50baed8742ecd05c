package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

const (
	denseEpochs   = 27 // of ten minutes
	denseUnsealed = 3  // the last ones: two flushes, and memory. Varve seals three flushes when queries read them.
	denseEpoch    = 10 * minute
	denseRequest  = 30 * time.Second
)

// tryDense asks four queries of Elastic's study "otel-metrics" about ten hosts with a sample each second.
// It loads only the three metrics that they read.
func tryDense(ctx context.Context, t *trial) {
	t.end = time.Now().Truncate(minute)
	t.each(func(s *running) error {
		hosts := newDenseHosts(t.scaled(10), t.end.Add(-denseEpochs*denseEpoch))
		t.report.Series = len(hosts.series)
		t.report.Samples = len(hosts.series) * int(denseEpochs*denseEpoch/time.Second)
		return hosts.load(ctx, s)
	})
	askStudy := func(state string) {
		t.settle(ctx, 2)
		for _, q := range []question{
			{title: "rate over 5m", query: `avg by (host_name) (rate(system_cpu_time_seconds_total[5m]))`},
			{title: "rate over 1h", query: `avg by (host_name) (rate(system_cpu_time_seconds_total[1h]))`},
			{title: "avg_over_time", query: `avg by (host_name) (avg_over_time(system_memory_utilization_ratio[5m]))`},
			{title: "last_over_time", query: `topk(5, sum by (host_name, mountpoint) (last_over_time(system_filesystem_usage_bytes[5m])))`},
		} {
			t.ask(ctx, question{
				title: q.title + ", " + state, kind: rangeQuery, query: q.query,
				span: 4 * hour, step: 5 * minute, state: state, target: 0.25,
			})
		}
	}
	askStudy(asItLies)
	t.seal(ctx)
	askStudy(sealed)
}

// denseHosts is a bench.Source of the samples after sent and up to until.
type denseHosts struct {
	series             []denseSeries
	start, sent, until time.Time
	encode             func([]byte, *series.Batch) []byte
	batch              series.Batch
}

type denseSeries struct {
	labels labels.Labels
	value  float64
	next   func(float64) float64
}

// newDenseHosts returns counters that rise by about 100 a second, and random walks. Counters and ratios have all their digits.
func newDenseHosts(hosts int, start time.Time) *denseHosts {
	r := rand.New(rand.NewPCG(1, 2))
	counter := func(v float64) float64 { return v + 100 + 5*r.NormFloat64() }
	ratio := func(v float64) float64 { return min(math.Abs(v+r.NormFloat64()/20), 1) }
	size := func(v float64) float64 { return math.Round(v + 5*r.NormFloat64()) }
	h := &denseHosts{start: start, sent: start}
	for host := range hosts {
		add := func(metric string, most float64, next func(float64) float64, pairs ...string) {
			pairs = append(pairs, series.MetricName, metric, "host_name", fmt.Sprint("host-", host))
			h.series = append(h.series, denseSeries{labels.FromStrings(pairs...), most * r.Float64(), next})
		}
		for i := range 40 {
			add("system_cpu_time_seconds_total", 5e5, counter, "cpu", fmt.Sprint("cpu", i/8), "state", fmt.Sprint("state", i%8))
		}
		for i := range 6 {
			add("system_memory_utilization_ratio", 1, ratio, "state", fmt.Sprint("state", i))
		}
		for i := range 9 {
			add("system_filesystem_usage_bytes", 1e11, size, "mountpoint", fmt.Sprint("/disk", i/3), "state", fmt.Sprint("state", i%3))
		}
	}
	return h
}

// load starts a server and sends it all samples. By OTLP each would have a start timestamp, which only Varve
// stores by default. Remote write 2.0 brings Varve the same, and loads faster.
func (h *denseHosts) load(ctx context.Context, s *running) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	to := bench.IngestOptions{URL: s.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, Timeout: 5 * minute, Retries: 100}
	h.encode = remotewrite.AppendV1
	if s.isVarve() {
		to.Protocol = bench.RemoteWrite2
		h.encode = remotewrite.AppendV2
	}
	for left := denseEpochs - 1; left >= 0; left-- {
		h.until = h.sent.Add(denseEpoch)
		_, err := bench.Ingest(ctx, []bench.Source{h}, to)
		if err == nil && left == denseUnsealed {
			err = s.seal(ctx)
		} else if err == nil && left > 0 {
			err = s.flushEpoch(ctx)
		}
		if err != nil {
			return err
		}
	}
	return s.endLoading(ctx)
}

// FirstPass implements bench.Source.
func (h *denseHosts) FirstPass() int { return 0 }

// Next implements bench.Source.
func (h *denseHosts) Next(ctx context.Context) (body bench.Body, ok bool) {
	if !h.sent.Before(h.until) || ctx.Err() != nil {
		return bench.Body{}, false
	}
	h.batch.Reset()
	for i := range h.series {
		s := &h.series[i]
		h.batch.AddSeries(s.labels)
		for after := time.Second; after <= denseRequest; after += time.Second {
			s.value = s.next(s.value)
			h.batch.AddSample(h.sent.Add(after).UnixMilli(), h.start.UnixMilli(), s.value)
			body.Samples++
		}
	}
	h.sent = h.sent.Add(denseRequest)
	body.Bytes = snappy.Encode(nil, h.encode(nil, &h.batch))
	return body, true
}
