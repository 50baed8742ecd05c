package twin

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/klauspost/compress/gzip"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"
)

// page is a target's answer during one beat. Both sides get the same one.
type page struct {
	bytes.Buffer
	contentType   string
	fails, stalls bool
	gzipped       bool
}

func (p *page) line(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

func (p page) serve(w http.ResponseWriter, r *http.Request) {
	switch {
	case p.stalls:
		<-r.Context().Done()
	case p.fails:
		w.WriteHeader(http.StatusServiceUnavailable)
	case p.gzipped:
		w.Header().Set("Content-Type", p.contentType)
		w.Header().Set("Content-Encoding", "gzip")
		z, _ := gzip.NewWriterLevel(w, gzip.StatelessCompression) // the level is valid
		_, _ = z.Write(p.Bytes())
		z.Close()
	default:
		w.Header().Set("Content-Type", p.contentType)
		_, _ = w.Write(p.Bytes()) // a lost page shows as a difference
	}
}

// target is an exporter, and its entry in the configuration.
type target struct {
	address string
	listed  bool
	zone    string
	slot    slot
	salt    string // empty: it has to be found anew
	quirks  map[string]bool

	busy    bool
	counter int
	frozen  int64 // the timestamp that a stuck clock repeats
}

// quirk is a habit that a target of a job takes up and gives up.
type quirk struct {
	name, job string // job is empty for all
	write     func(p *page, t *target, r *rand.Rand)
}

var quirks = []quirk{
	{"is down", "", func(p *page, _ *target, _ *rand.Rand) { p.fails = true }},
	{"flaps", "", func(p *page, _ *target, r *rand.Rand) { p.fails = p.fails || r.IntN(2) == 0 }},
	{"times out", "app", func(p *page, _ *target, r *rand.Rand) { p.stalls = r.IntN(2) == 0 }},
	{"restarts", "", func(_ *page, t *target, r *rand.Rand) { t.counter *= min(r.IntN(4), 1) }},
	{"breaks off", "app", func(p *page, _ *target, r *rand.Rand) {
		if r.IntN(2) == 0 {
			p.line(`broken{a="`)
		}
	}},
	{"reports its own up", "app", func(p *page, _ *target, r *rand.Rand) { p.line("up %d", r.IntN(3)) }},
	{"repeats a line", "app", func(p *page, _ *target, r *rand.Rand) {
		p.line("twice %d\ntwice %d", r.IntN(9), r.IntN(9))
	}},
	{"spells a series in two ways", "app", func(p *page, _ *target, r *rand.Rand) {
		p.line(`m{a="1",b="2"} %d`+"\n"+`m{b="2",a="1"} %d`, r.IntN(9), r.IntN(9))
		if r.IntN(4) > 0 {
			p.line(`m{a=""} %d`, r.IntN(9))
		}
		p.line("m %d", r.IntN(9))
	}},
	{"changes labels", "app", func(p *page, _ *target, r *rand.Rand) {
		p.line(`session{user="u%d"} %d`, r.IntN(4), r.IntN(9))
	}},
	{"has the target's labels", "app", func(p *page, t *target, r *rand.Rand) {
		p.line(`pushed{job="batch",zone="own",from=%q} %d`, t.address, r.IntN(9))
	}},
	{"has odd values", "app", func(p *page, _ *target, r *rand.Rand) {
		p.line("odd %s", pick(r, "NaN", "+Inf", "-Inf", "1e-320", "0.1"))
	}},
	{"has many series", "app", func(p *page, _ *target, r *rand.Rand) {
		for i := range r.IntN(sampleLimit) {
			p.line(`many{i="%d"} 1`, i)
		}
	}},
	{"repeats a timestamp", "containers", func(p *page, t *target, _ *rand.Rand) {
		p.line("stuck 10 %d", t.frozen)
	}},
	{"changes a value at one timestamp", "containers", func(p *page, t *target, r *rand.Rand) {
		p.line("revised %d %d", r.IntN(99), t.frozen)
	}},
	{"has a clock that goes back", "containers", func(p *page, _ *target, r *rand.Rand) {
		p.line("unsteady %d %d", r.IntN(99), time.Now().Truncate(beat).UnixMilli()-r.Int64N(90_000))
	}},
	{"has several samples of a series", "containers", func(p *page, _ *target, r *rand.Rand) {
		for range 3 {
			p.line("batched %d %d", r.IntN(99), time.Now().Truncate(beat).UnixMilli()-1000*r.Int64N(4))
		}
	}},
}

// renderPages decides what the targets answer during this beat.
func (w *twins) renderPages() {
	pages := map[string]page{}
	for _, j := range w.files.jobs {
		for _, t := range j.targets {
			p := page{contentType: "text/plain; version=0.0.4"}
			t.counter += w.noise.IntN(60)
			p.gzipped = t.counter%4 == 0
			j.write(w, &p, t)
			for _, q := range quirks {
				if t.quirks[q.name] {
					q.write(&p, t, w.noise)
				}
			}
			pages[t.address] = p
		}
	}
	for _, o := range []*outside{w.varve.outside, w.prometheus.outside} {
		o.mu.Lock()
		o.pages = pages
		o.mu.Unlock()
	}
}

func writeApp(w *twins, p *page, t *target) {
	t.busy = t.busy != (w.noise.IntN(6) == 0)
	if t.busy {
		p.line("busy 1")
	} else {
		p.line("busy 0")
	}
	p.line("# TYPE requests_total counter\nrequests_total %d", t.counter)
	for _, path := range []string{"a", "b", "c"} {
		if w.noise.IntN(8) > 0 {
			p.line("hits{path=%q} %d", path, w.noise.IntN(9))
		}
	}
	p.line("# TYPE wait_seconds histogram")
	p.line(`wait_seconds_bucket{le="1"} %d`+"\n"+`wait_seconds_bucket{le="+Inf"} %d`, t.counter/3, t.counter)
	p.line("wait_seconds_sum %g\nwait_seconds_count %d", 1.1*float64(t.counter), t.counter)
}

// writeContainers sends timestamps, as cAdvisor does.
func writeContainers(w *twins, p *page, t *target) {
	now := time.Now().Truncate(beat)
	if t.frozen < now.Add(-3*beat).UnixMilli() {
		t.frozen = now.UnixMilli()
	}
	for i, id := range []string{"a", "b"} {
		if w.noise.IntN(8) > 0 {
			p.line("cpu_total{id=%q} %d %d", id, t.counter+5000*i, now.UnixMilli()-100*w.noise.Int64N(8))
		}
	}
}

func writeNative(w *twins, p *page, t *target) {
	p.contentType = "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
	low := int64(t.counter / 3)
	family := &dto.MetricFamily{Name: proto.String("latency_seconds"), Type: dto.MetricType_HISTOGRAM.Enum()}
	for i, id := range []string{"a", "b"} {
		high := int64(t.counter * (i + 1))
		family.Metric = append(family.Metric, &dto.Metric{
			Label: []*dto.LabelPair{{Name: proto.String("id"), Value: proto.String(id)}},
			Histogram: &dto.Histogram{
				SampleCount: proto.Uint64(uint64(low + high)), SampleSum: proto.Float64(1.5 * float64(high)),
				Schema: proto.Int32(0), ZeroThreshold: proto.Float64(0.001), ZeroCount: proto.Uint64(0),
				PositiveSpan: []*dto.BucketSpan{{Offset: proto.Int32(0), Length: proto.Uint32(2)}}, PositiveDelta: []int64{low, high - low},
			},
		})
	}
	_, err := protodelim.MarshalTo(p, family)
	w.must(err)
}

func writePlant(w *twins, p *page, _ *target) {
	w.plant.advance(w.noise, time.Now().Truncate(beat), 12, func(name string, v float64) { p.line("%s %g", name, v) })
}

// plant has the series that long ranges read. They are scraped, and written for days that pass.
type plant struct {
	errors, backup, energy float64
	fresh                  bool
}

// advance yields the samples of a time. Each kind of event happens once in rarity times.
func (p *plant) advance(r *rand.Rand, at time.Time, rarity int, yield func(name string, v float64)) {
	happens := func() bool { return r.IntN(rarity) == 0 }
	temp := 20 + float64(r.IntN(50))/10
	if happens() {
		temp = 85 + float64(r.IntN(15))
	}
	if happens() {
		p.errors += 5
	}
	if happens() || p.backup == 0 {
		p.backup = float64(at.Unix())
	}
	p.energy += r.Float64()
	if rare := happens(); rare && happens() {
		p.energy = 0
	}
	yield("temp", temp)
	yield("errors_total", p.errors)
	yield("backup_time", p.backup)
	yield("energy_total", p.energy)
	yield(expiringMetric, temp)
	if p.fresh = p.fresh != happens(); p.fresh {
		yield("fresh", 1)
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }
