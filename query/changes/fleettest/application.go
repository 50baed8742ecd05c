package fleettest

import (
	"fmt"
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
)

var (
	bounds = []float64{0.05, 0.1, 0.25, 0.5, 1, 2.5, 10, math.Inf(1)}
	peers  = []string{"accounts", "stock"}
)

// process is a pod's application, with the signals that several jobs see.
type process struct {
	*pod
	service *service
	// place has all labels by which effects choose, whether the series have them or not.
	place labels.Labels
	// At each scrape: the requests since the last one, the seconds that they took, cores and bytes.
	served, busy, cores, memory []float64
}

func (w *world) job(s *service) string {
	if w.oneJob {
		return "shop"
	}
	return s.name
}

func (w *world) scrapeApplication(s *service, of *pod) *process {
	times := w.fleet.times
	p := &process{pod: of, service: s, served: make([]float64, len(times)), busy: make([]float64, len(times)),
		place: labels.FromStrings("service", s.name, "pod", of.name, "node", of.node, "version", of.version)}
	t := w.target("job", w.job(s), "namespace", "shop", "service", s.name, "pod", p.name, "instance", p.address+":8080")
	if w.nodeLabel {
		t = t.with("node", p.node)
	}
	if w.versionLabel {
		t = t.with("version", p.version)
	}
	t.while(p.exists).gauge("up", func(i int) float64 { return oneIf(p.answers(times[i])) })
	t = t.while(p.answers, p.restarts...)
	t.with("version", p.version, "goversion", "go1.26.1").constant("app_build_info", 1)
	weight := w.noise(0.08)
	for _, r := range s.routes {
		w.scrapeRoute(t.with("route", r.name), p, r, weight)
	}
	w.scrapeRuntime(t, p)
	w.scrapeLibraries(t, p)
	if w.native {
		for _, peer := range peers {
			w.scrapeCalls(t.with("peer", peer), p, w.factors("rpc", with(p.place, "peer", peer)))
		}
	}
	return p
}

func (w *world) scrapeRoute(t target, p *process, r route, weight float64) {
	s, n := p.service, len(w.ones)
	place := with(p.place, "route", r.name)
	traffic, latency := w.factors("traffic", place), w.factors("latency", place)
	errors, rejected := w.factors("errors", place), w.factors("rejected", place)
	count, seconds := make([]float64, n), make([]float64, n)
	failed, refused := make([]float64, n), make([]float64, n)
	buckets := make([]float64, n*len(bounds))
	drift := w.drift(0.04)
	for i, at := range w.fleet.times {
		if !p.answers(at) {
			continue
		}
		expected := r.perSecond * w.interval * weight * s.load[i] * traffic[i] * float64(s.size) / s.serving[i] * w.noise(0.03)
		median := r.medianSeconds * latency[i] * drift() * (0.9 + 0.1*s.load[i]) * (1 + 0.15*p.cold(at, 120))
		below := 0.0
		for b, bound := range bounds {
			part := faster(bound, median)
			count[i] += w.poisson(expected * (part - below))
			buckets[b*n+i] = count[i]
			below = part
		}
		seconds[i] = count[i] * 1.21 * median * w.noise(1/math.Sqrt(1+count[i])) // The mean is 1.21 medians.
		failed[i] = min(count[i], w.poisson(count[i]*r.failing*errors[i]*w.noise(0.3)))
		refused[i] = min(count[i]-failed[i], w.poisson(count[i]*(rejected[i]-1)))
		p.served[i] += count[i]
		p.busy[i] += seconds[i]
	}
	t.with("code", "200").counter(requests, func(i int) float64 { return count[i] - failed[i] - refused[i] })
	t.with("code", "500").counter(requests, func(i int) float64 { return failed[i] })
	if first := slices.IndexFunc(refused, func(v float64) bool { return v > 0 }); first >= 0 {
		seen := func(at int64) bool { return at >= w.fleet.times[first] && p.answers(at) }
		t.with("code", "503").while(seen).counter(requests, func(i int) float64 { return refused[i] })
	}
	t.counter(durations+"_count", func(i int) float64 { return count[i] })
	t.counter(durations+"_sum", func(i int) float64 { return seconds[i] })
	for b, bound := range bounds {
		t.with("le", labels.FormatOpenMetricsFloat(bound)).counter(durations+"_bucket", func(i int) float64 { return buckets[b*n+i] })
	}
}

// faster is the part of all requests below a bound. Durations are log-logistic, so they have a long tail.
func faster(bound, median float64) float64 {
	x := median / bound
	return 1 / (1 + x*x*x)
}

// cold falls from 1 to 0 in the first seconds of a process.
func (p *process) cold(at int64, seconds float64) float64 {
	since, _ := p.started(at)
	return min(1, max(0, 1-float64(at-since)/seconds))
}

func (w *world) scrapeRuntime(t target, p *process) {
	times := w.fleet.times
	leak, files := w.factors("memory", p.place), w.factors("files", p.place)
	size := p.service.memoryBytes * w.noise(0.05)
	drift := w.drift(0.015)
	p.memory = w.each(func(i int) float64 { return math.Round(size * leak[i] * drift() * (1 - 0.25*p.cold(times[i], 600))) })
	p.cores = w.each(func(i int) float64 {
		return (0.05 + 0.008*p.served[i]/w.interval + 0.15*p.cold(times[i], 120)) * w.noise(0.06)
	})
	t.counter("process_cpu_seconds_total", func(i int) float64 { return p.cores[i] * w.interval })
	t.gauge("process_resident_memory_bytes", func(i int) float64 { return p.memory[i] })
	t.gauge("process_open_fds", func(i int) float64 { return math.Round(60*files[i]) + w.poisson(5) })
	t.gauge("process_start_time_seconds", func(i int) float64 {
		since, _ := p.started(times[i])
		return float64(since)
	})
	period := 5 + w.IntN(20)
	t.gauge("go_memstats_heap_alloc_bytes", func(i int) float64 {
		return math.Round(p.memory[i] * (0.4 + 0.4*float64(i%period)/float64(period)))
	})
	t.gauge("go_goroutines", func(i int) float64 { return 40 + w.poisson(5+2*p.busy[i]/w.interval) })
	t.counter("go_gc_duration_seconds_count", func(int) float64 { return w.interval / 5 })
	t.counter("go_gc_duration_seconds_sum", func(int) float64 { return w.interval / 5 * 0.002 * w.noise(0.3) })
	t.gauge("scrape_duration_seconds", func(int) float64 { return math.Round(100*math.Exp(0.7*w.NormFloat64())) / 1e4 })
}

func (w *world) scrapeLibraries(t target, p *process) {
	misses, logs, syncs := w.factors("misses", p.place), w.factors("logs", p.place), w.factors("sync", p.place)
	t.gauge("http_requests_in_flight", func(i int) float64 { return w.poisson(p.busy[i] / w.interval) })
	t.counter("cache_misses_total", func(i int) float64 { return w.poisson(p.served[i] * 0.1 * misses[i]) })
	t.counter("cache_hits_total", func(i int) float64 { return w.poisson(p.served[i] * (1 - 0.1*misses[i])) })
	t.counter("log_messages_total", func(i int) float64 { return w.poisson(2 * w.interval * logs[i]) })
	t.counter("client_timeouts_total", func(int) float64 { return w.poisson(w.interval / 3000) })
	synced := 0.0
	t.gauge("config_sync_timestamp_seconds", func(i int) float64 {
		if syncs[i] == 1 {
			synced = float64(w.fleet.times[i] - w.minutes(1, 2))
		}
		return synced
	})
	if !w.large {
		return
	}
	for k := range 18 {
		queue := t.with("queue", fmt.Sprint(k%2))
		name := fmt.Sprint(p.service.name, "_stage", k/2)
		queue.counter(name+"_items_total", func(i int) float64 { return w.poisson(p.served[i]) })
		queue.gauge(name+"_items_waiting", func(int) float64 { return w.poisson(50) })
	}
}

// scrapeCalls records a native histogram with a bucket for each power of two from 2 ms to 1 s.
func (w *world) scrapeCalls(t target, p *process, slow []float64) {
	empty := &histogram.FloatHistogram{PositiveSpans: []histogram.Span{{Offset: -9, Length: 10}}, PositiveBuckets: make([]float64, 10)}
	all := make([]*histogram.FloatHistogram, len(slow))
	h := empty
	t.gauge("rpc_client_seconds", func(i int) float64 {
		if slices.Contains(t.resets, i) {
			h = empty
		}
		h = h.Copy()
		median := 0.01 * slow[i] * w.noise(0.08)
		for b := range h.PositiveBuckets {
			upper := math.Ldexp(1, b-9)
			n := w.poisson(p.served[i] * (faster(upper, median) - faster(upper/2, median)))
			h.PositiveBuckets[b] += n
			h.Count += n
			h.Sum += n * upper * 0.7
		}
		all[i] = h
		return h.Count
	})
	s := &w.fleet.Series[len(w.fleet.Series)-1]
	s.histograms = all[s.first:]
}
