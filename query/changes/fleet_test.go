package changes

import (
	"context"
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb"
)

// store is a database, and an engine to search it with.
type store struct {
	testing.TB
	db     *tsdb.DB
	engine *query.Engine
	batch  series.Batch
}

var testNow = time.Date(2030, 1, 10, 0, 0, 0, 0, time.UTC)

func newStore(t testing.TB) *store {
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return testNow }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return &store{TB: t, db: db, engine: query.New(query.Options{})}
}

// add writes a series with a sample at each time, in seconds, for which value is not NaN.
func (s *store) add(ls labels.Labels, times []int64, value func(i int) float64) {
	begun := false
	for i, t := range times {
		if v := value(i); !math.IsNaN(v) {
			if !begun {
				s.batch.AddSeries(ls)
				begun = true
			}
			s.batch.AddSample(t*1000, 0, v)
		}
	}
}

func (s *store) commit() {
	if outcome, err := s.db.Append(s.Context(), series.DefaultTenant, &s.batch); err != nil || !outcome.Refused.Empty() {
		s.Fatal(err, outcome.Refused.String())
	}
	s.batch.Reset()
}

func (s *store) find(r Request) (report *Report, err error) {
	if r.TypeOf == nil {
		r.TypeOf = func(string) model.MetricType { return "" } // as after a remote write without metadata
	}
	if r.Limit == 0 {
		r.Limit = 12
	}
	from := local.New(s.db, series.DefaultTenant)
	err = s.engine.RunGroup(s.Context(), from, query.Request{Query: r.Query}, func(ctx context.Context, g *query.Group) (err error) {
		report, _, err = Find(ctx, g, r)
		return err
	})
	return report, err
}

// fleet is a shop's pods on the day of a fault and on the day before. The seed draws the time of day, the length
// of the marked range, how well it fits the fault, the victims and all noise.
type fleet struct {
	*store
	random      *rand.Rand
	fault       fault
	victim      map[string]string
	pods        []labels.Labels
	start, end  int64 // as marked
	from, until int64 // of the fault
	interval    int64
	times       []int64
	load        []float64 // at each time: the daily cycle, and noise that all pods share
	// innocents makes two unrelated metrics change in the range.
	innocents bool
}

var (
	routes = []string{"/cart", "/checkout", "/search"}
	bounds = []float64{0.05, 0.1, 0.25, 0.5, 1, math.Inf(1)}
)

func newFleet(t testing.TB, seed uint64, pods int, planted fault) *fleet {
	name := fnv.New64()
	_, _ = name.Write([]byte(planted.name))
	r := rand.New(rand.NewPCG(seed, name.Sum64()))
	length := []int64{600, 1800, 3600, 7200}[r.IntN(4)]
	f := &fleet{store: newStore(t), random: r, fault: planted, interval: length / 24, innocents: planted.effects != nil}
	f.end = testNow.Unix() - r.Int64N(daySeconds)
	f.start = f.end - length
	f.from = f.start + int64((r.Float64()*0.5-0.25)*float64(length))
	f.until = f.end + int64((r.Float64()*0.5-0.2)*float64(length))
	if planted.brief {
		f.from = f.start + length/3
		f.until = f.from + length/3
	}
	noise := 0.0
	for _, day := range []int64{daySeconds, 0} {
		for at := f.start - 4*length - 6*f.interval; at <= f.end; at += f.interval {
			noise = 0.8*noise + 0.015*r.NormFloat64()
			f.times = append(f.times, at-day)
			f.load = append(f.load, (1+0.6*math.Sin(2*math.Pi*float64(at)/daySeconds))*math.Exp(noise))
		}
	}
	for i := range pods {
		node := i / min(pods/6, 4)
		f.pods = append(f.pods, labels.FromStrings("job", "shop", "pod", fmt.Sprint("shop-", i), "instance", fmt.Sprintf("10.0.0.%d:80", i),
			"node", fmt.Sprint("node-", node), "zone", fmt.Sprint("zone-", node%3), "track", []string{"canary", "a", "b", "a", "b"}[i%5]))
	}
	chosen := with(f.pods[r.IntN(pods)], "route", routes[r.IntN(len(routes))], "db", "orders")
	f.victim = map[string]string{}
	for _, label := range planted.where {
		f.victim[label] = chosen.Get(label)
	}
	for _, pod := range f.pods {
		f.addRequests(pod)
		f.addResources(pod)
		f.addBystanders(pod)
		f.commit()
	}
	return f
}

func with(ls labels.Labels, pairs ...string) labels.Labels {
	b := labels.NewBuilder(ls)
	for pair := range slices.Chunk(pairs, 2) {
		b.Set(pair[0], pair[1])
	}
	return b.Labels()
}

// effect returns the factor by which the fault multiplies a signal of some series, for each time.
func (f *fleet) effect(signal string, ls labels.Labels) func(i int) float64 {
	factor, ok := f.fault.effects[signal]
	for name, value := range f.victim {
		ok = ok && (ls.Get(name) == value || !ls.Has(name))
	}
	return func(i int) float64 {
		at := f.times[i]
		switch {
		case !ok || at < f.from || at > f.until:
			return 1
		case f.fault.gradual:
			return 1 + (factor-1)*float64(at-f.from)/float64(f.until-f.from)
		}
		return factor
	}
}

// gauge writes a series, but not while its pod is down.
func (f *fleet) gauge(name string, ls labels.Labels, value func(i int) float64) {
	down := f.effect("down", ls)
	f.add(with(ls, "__name__", name), f.times, func(i int) float64 {
		if v := value(i); down(i) == 1 || name == "up" {
			return v
		}
		return math.NaN()
	})
}

// counter adds up increases, and starts again when its pod does.
func (f *fleet) counter(name string, ls labels.Labels, increase func(i int) float64) {
	total, restart := 0.0, f.effect("restart", ls)
	f.gauge(name, ls, func(i int) float64 {
		if restart(i) != 1 && i%8 == 0 {
			total = 0
		}
		total += increase(i)
		return total
	})
}

func (f *fleet) poisson(mean float64) float64 {
	if mean > 30 {
		return max(0, math.Round(mean+math.Sqrt(mean)*f.random.NormFloat64()))
	}
	n := 0.0
	for sum := f.random.ExpFloat64(); sum < mean; sum += f.random.ExpFloat64() {
		n++
	}
	return n
}

func (f *fleet) noise(sigma float64) float64 { return math.Exp(sigma * f.random.NormFloat64()) }

// events draws how often something happens between two samples.
func (f *fleet) events(perSecond float64, i int) float64 {
	return f.poisson(perSecond * float64(f.interval) * f.load[i] * f.noise(0.05))
}

func (f *fleet) addRequests(pod labels.Labels) {
	weight := f.noise(0.2)
	for k, route := range routes {
		ls := with(pod, "route", route)
		traffic, failures, latency := f.effect("traffic", ls), f.effect("errors", ls), f.effect("latency", ls)
		requests, failed, sums := make([]float64, len(f.times)), make([]float64, len(f.times)), make([]float64, len(f.times))
		buckets := make([][6]float64, len(f.times))
		for i := range f.times {
			requests[i] = f.events(weight*[]float64{8, 2, 20}[k]*traffic(i), i)
			failed[i] = min(requests[i], f.poisson(requests[i]*0.002*failures(i)))
			typical := []float64{0.04, 0.15, 0.03}[k] * latency(i) * f.noise(0.05) * (0.9 + 0.1*f.load[i])
			sums[i] = requests[i] * typical
			for b, bound := range bounds {
				buckets[i][b] = max(requests[i]-f.poisson(requests[i]*math.Exp(-bound/typical)), buckets[i][max(b-1, 0)])
			}
		}
		f.counter("http_requests_total", with(ls, "code", "200"), func(i int) float64 { return requests[i] - failed[i] })
		f.counter("http_requests_total", with(ls, "code", "500"), func(i int) float64 { return failed[i] })
		if rejected, total := f.effect("rejected", ls), 0.0; f.fault.effects["rejected"] > 0 {
			f.gauge("http_requests_total", with(ls, "code", "429"), func(i int) float64 {
				if total += f.poisson(requests[i] * (rejected(i) - 1)); total == 0 {
					return math.NaN()
				}
				return total
			})
		}
		f.counter("http_seconds_count", ls, func(i int) float64 { return requests[i] })
		f.counter("http_seconds_sum", ls, func(i int) float64 { return sums[i] })
		for b, bound := range bounds {
			f.counter("http_seconds_bucket", with(ls, "le", strconv.FormatFloat(bound, 'g', -1, 64)), func(i int) float64 { return buckets[i][b] })
		}
	}
}

func (f *fleet) addResources(pod labels.Labels) {
	scaled := func(signal string, ls labels.Labels, value func(i int) float64) func(int) float64 {
		effect := f.effect(signal, ls)
		return func(i int) float64 { return effect(i) * value(i) }
	}
	counted := func(name, signal string, perSecond float64) {
		effect := f.effect(signal, pod)
		f.counter(name, pod, func(i int) float64 { return f.events(perSecond*effect(i), i) })
	}
	seconds, size := float64(f.interval), f.noise(0.2)
	f.gauge("up", pod, scaled("down", pod, func(int) float64 { return 1 }))
	f.counter("cpu_seconds_total", pod, scaled("cpu", pod, func(i int) float64 { return seconds * 0.4 * f.load[i] * f.noise(0.1) }))
	f.counter("throttled_seconds_total", pod, scaled("throttled", pod, func(int) float64 { return seconds * 0.01 * f.noise(0.5) }))
	f.gauge("memory_bytes", pod, scaled("memory", pod, func(i int) float64 { return 4e8 * size * (1 + 0.02*float64(i%7)) * f.noise(0.02) }))
	f.gauge("queue_length", pod, scaled("queue", pod, func(i int) float64 { return f.poisson(4 * f.load[i]) }))
	f.gauge("pool_idle", pod, scaled("pool", pod, func(i int) float64 { return max(0, 30-f.poisson(6*f.load[i])) }))
	counted("cache_misses_total", "misses", 3)
	counted("tcp_retransmits", "retransmits", 0.2)
	f.counter("gc_seconds_count", pod, func(int) float64 { return seconds / 5 })
	f.counter("gc_seconds_sum", pod, scaled("gc", pod, func(int) float64 { return seconds / 5 * 0.002 * f.noise(0.3) }))
	started, synced, restart, stall, rollout := 1.8e9, 0.0, f.effect("restart", pod), f.effect("stall", pod), f.effect("rollout", pod)
	f.gauge("process_start_time_seconds", pod, func(i int) float64 {
		if restart(i) != 1 && i%8 == 0 {
			started = float64(f.times[i])
		}
		return started
	})
	f.gauge("sync_timestamp_seconds", pod, func(i int) float64 {
		if stall(i) == 1 {
			synced = float64(f.times[i] - f.random.Int64N(f.interval))
		}
		return synced
	})
	for k, version := range []string{"1.0", "1.1"} {
		f.gauge("build_info", with(pod, "version", version), func(i int) float64 {
			if rollout(i) != float64(k+1) {
				return math.NaN()
			}
			return 1
		})
	}
	for _, db := range []string{"orders", "users"} {
		f.addNative(with(pod, "__name__", "db_seconds", "db", db))
	}
}

// addNative writes a native histogram with a bucket for each power of two from 1 ms to 1 s.
func (f *fleet) addNative(ls labels.Labels) {
	slow := f.effect("db", ls)
	h := &histogram.FloatHistogram{PositiveSpans: []histogram.Span{{Offset: -9, Length: 10}}, PositiveBuckets: make([]float64, 10)}
	down := f.effect("down", ls)
	f.batch.AddSeries(ls)
	for i, at := range f.times {
		if i < len(f.times)/2 {
			continue // They are slow to write, and have no daily change.
		}
		h = h.Copy()
		typical, queries := 0.01*slow(i)*f.noise(0.08), f.events(5, i)
		for b := range h.PositiveBuckets {
			upper := math.Ldexp(1, b-9)
			n := f.poisson(queries * (math.Exp(-upper/2/typical) - math.Exp(-upper/typical)))
			h.PositiveBuckets[b] += n
			h.Count += n
			h.Sum += n * upper * 0.7
		}
		if down(i) == 1 {
			f.batch.AddHistogram(series.Histogram{Timestamp: at * 1000, Float: h})
		}
	}
}

// addBystanders writes metrics that move a lot, and have nothing to do with the fault.
func (f *fleet) addBystanders(pod labels.Labels) {
	r, length := f.random, f.end-f.start
	walk, phase, growth := 200.0, r.IntN(100), r.Float64()
	f.gauge("sessions", pod, func(int) float64 { walk *= f.noise(0.02); return walk })
	f.gauge("disk_used_bytes", pod, func(i int) float64 { return 1e9 + 1e4*growth*float64(f.times[i]-f.times[0]) + 1e6*r.NormFloat64() })
	f.gauge("heap_bytes", pod, func(i int) float64 { return 1e8 * float64(10+(i+phase)%(17+phase%20)) })
	f.gauge("lock_wait_seconds", pod, func(int) float64 { return 0.01 * f.noise(1) })
	f.gauge("in_flight", pod, func(int) float64 { return f.poisson(0.02) })
	f.counter("timeouts_total", pod, func(int) float64 { return f.poisson(0.02) })
	f.counter("sent_bytes_total", pod, func(i int) float64 { return f.events(1e5, i) })
	f.counter("compacted_bytes_total", pod, func(i int) float64 {
		if (i+phase)%40 < 3 {
			return 1e7 * f.noise(0.3)
		}
		return 1e4 * f.noise(0.3)
	})
	f.counter("backup_bytes_total", pod, func(i int) float64 { // It runs every day, just then.
		if at := f.times[i]; at > f.start || at > f.start-daySeconds && at <= f.end-daySeconds {
			return 1e8 * f.noise(0.2)
		}
		return 0
	})
	for task := range 4 {
		first := r.IntN(len(f.times))
		f.gauge("task_progress", with(pod, "task", fmt.Sprint(pod.Get("pod"), "-", task)), func(i int) float64 {
			if i < first || i > first+30 {
				return math.NaN()
			}
			return float64(i-first) / 30
		})
	}
	for k, name := range []string{"log_lines", "open_files"} {
		changes := f.innocents && labels.Equal(pod, f.pods[(k*7+int(f.end))%len(f.pods)])
		f.gauge(name, pod, func(i int) float64 {
			if changes && f.times[i] > f.start+length*int64(k)/2 {
				return 180 * f.noise(0.03)
			}
			return 100 * f.noise(0.03)
		})
	}
}

func (f *fleet) search() *Report {
	window := brackets(4 * f.interval)
	report, err := f.find(Request{Query: fmt.Sprintf(f.fault.query, window), Start: time.Unix(f.start, 0), End: time.Unix(f.end, 0)})
	if err != nil {
		f.Fatal(err)
	}
	return report
}
