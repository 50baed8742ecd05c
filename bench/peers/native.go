package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/bench"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

const (
	nativeInterval = 15 * time.Second
	nativeScrapes  = int(65 * minute / nativeInterval)
	nativeFlush    = int(10 * minute / nativeInterval) // scrapes between two flushes of Varve
)

// measureNative stores 2,000 native histograms for 65 minutes, and asks for their rates.
// VictoriaMetrics has no such queries.
func measureNative(ctx context.Context, o options, servers []*running) (setReport, error) {
	servers = slices.DeleteFunc(slices.Clone(servers), func(s *running) bool { return s.name == "victoria-metrics" })
	n, end := o.queries.scaled(2000), time.Now().Truncate(minute)
	r := setReport{Set: "native", Series: n, Samples: n * nativeScrapes}
	bodies := nativeBodies(n, end)
	micros := map[string]float64{}
	for _, s := range servers {
		if err := s.loadNative(ctx, bodies); err != nil {
			return r, fmt.Errorf("load %s: %w", s.name, err)
		}
		micros[s.name] = s.memory.Load.Server.CPUSeconds * 1e6 / float64(r.Samples)
	}
	fmt.Print("| storing native histograms | CPU us a sample | ratio to Prometheus (target 0.35) |\n|---|---:|---:|\n")
	for _, s := range servers {
		fmt.Printf("| %s | %.2f | %.2f |\n", s.name, micros[s.name], micros[s.name]/micros["prometheus"])
	}
	fmt.Println()
	const quantile = `histogram_quantile(0.99, sum by (job) (rate(request_seconds[%s])))`
	questions := []question{
		{title: "quantile", kind: rangeQuery, query: fmt.Sprintf(quantile, "2m"), span: hour, step: nativeInterval},
		{title: "count", kind: rangeQuery, query: `sum(histogram_count(rate(request_seconds[2m])))`, span: hour, step: nativeInterval},
		{title: "quantile now", kind: instantQuery, query: fmt.Sprintf(quantile, "5m")},
	}
	for i := range questions {
		questions[i].set, questions[i].target = r.Set, 0.2
	}
	err := askAndSeal(ctx, o.queries, &r, o.queries.chosen(questions), servers, end)
	return r, err
}

// loadNative starts the server and sends it a request for each scrape. The CPU time includes
// Varve's flushes.
func (s *running) loadNative(ctx context.Context, bodies [][]byte) error {
	if err := s.open(ctx); err != nil {
		return err
	}
	before, err := bench.CPUTimeOnceQuiet(s.process.pid(), time.Second)
	began := time.Now()
	for i := 0; i < len(bodies) && err == nil; i++ {
		err = postNative(ctx, s.process.base, bodies[i])
		if err == nil && s.isVarve() && (i+1)%nativeFlush == 0 {
			err = send(ctx, http.MethodPost, s.process.base+"/api/v1/admin/tsdb/flush", nil)
		}
	}
	if err != nil {
		return err
	}
	s.memory.Load.Seconds = time.Since(began).Seconds()
	after, err := bench.CPUTimeOnceQuiet(s.process.pid(), time.Second)
	if err != nil {
		return err
	}
	s.memory.Load.Server.CPUSeconds = (after - before).Seconds()
	return s.recordLoadingPeak()
}

func postNative(ctx context.Context, base string, body []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, base+"/api/v1/write", bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-protobuf")
	request.Header.Set("Content-Encoding", "snappy")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("write: %s: %s", response.Status, tail(reply))
	}
	return err
}

// nativeBodies returns the requests of all scrapes. Each series has a latency of its own and
// about 40 buckets of schema 3, and gains rare ones over time. One in twenty restarts once.
func nativeBodies(n int, end time.Time) [][]byte {
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]latencies, n)
	for i := range all {
		all[i] = latencies{center: -45 + 25*random.Float64(), perScrape: 20 + random.IntN(200), restart: random.IntN(20 * nativeScrapes)}
		all[i].observe(random, 20*all[i].perScrape)
	}
	bodies := make([][]byte, nativeScrapes)
	var batch series.Batch
	for scrape := range bodies {
		batch.Reset()
		at := end.Add(time.Duration(scrape+1-nativeScrapes) * nativeInterval).UnixMilli()
		for i := range all {
			l := &all[i]
			if scrape == l.restart {
				l.counts, l.sum = [latencyBuckets]int64{}, 0
			}
			l.observe(random, l.perScrape/2+random.IntN(l.perScrape))
			batch.AddSeries(labels.FromStrings(series.MetricName, "request_seconds",
				"job", fmt.Sprintf("service-%02d", i%20), "instance", fmt.Sprintf("10.0.%d.%d:8080", i/250, i%250)))
			batch.AddHistogram(series.Histogram{Timestamp: at, Int: l.histogram()})
		}
		bodies[scrape] = snappy.Encode(nil, remotewrite.AppendV1(nil, &batch))
	}
	return bodies
}

// The buckets that latencies may fill.
const latencyLowest, latencyBuckets = -96, 128

// latencies is a histogram of values with a log-normal distribution.
type latencies struct {
	center             float64 // index of the bucket of the median
	perScrape, restart int
	counts             [latencyBuckets]int64
	sum                float64
}

func (l *latencies) observe(random *rand.Rand, n int) {
	for range n {
		index := l.center + 5.2*random.NormFloat64()
		l.counts[min(max(int(math.Ceil(index))-latencyLowest, 0), latencyBuckets-1)]++
		l.sum += math.Exp2(index / 8)
	}
}

func (l *latencies) histogram() *histogram.Histogram {
	h := &histogram.Histogram{Schema: 3, ZeroThreshold: 0x1p-128, Sum: l.sum}
	next, before := -latencyLowest, int64(0)
	for i, count := range l.counts {
		if count == 0 {
			continue
		}
		if i != next || len(h.PositiveSpans) == 0 {
			h.PositiveSpans = append(h.PositiveSpans, histogram.Span{Offset: int32(i - next)})
		}
		h.PositiveSpans[len(h.PositiveSpans)-1].Length++
		h.PositiveBuckets = append(h.PositiveBuckets, count-before)
		h.Count += uint64(count)
		next, before = i+1, count
	}
	return h
}
