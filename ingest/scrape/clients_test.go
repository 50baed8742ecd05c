package scrape

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	"github.com/varve-db/varve/internal/seeds"
)

// service is a program with client_golang's metrics of each type.
type service struct {
	r         *rand.Rand
	registry  *prometheus.Registry
	counters  *prometheus.CounterVec
	gauges    []*prometheus.GaugeVec
	observers []prometheus.ObserverVec
	all       []*prometheus.MetricVec
	values    []string // of the series that it has
}

func newService(r *rand.Rand, native bool) *service {
	s := &service{r: r, registry: prometheus.NewRegistry(), values: []string{"1", "é \"\n"}}
	// With a label that sorts before __name__, Prometheus's loop loses the metadata of a family in protobuf. Ours keeps it.
	names := []string{oneOf(r, "p", "route", "route", "code", "zone", "l.1")}
	s.counters = prometheus.NewCounterVec(prometheus.CounterOpts{Name: "a_total", Help: "Help."}, names)
	s.all = append(s.all, s.counters.MetricVec)
	for _, name := range []string{"dropped", "renamed", oneOf(r, "m", "utf.8")} {
		v := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name}, names)
		s.gauges = append(s.gauges, v)
		s.all = append(s.all, v.MetricVec)
	}
	histograms := []prometheus.HistogramOpts{{Name: "classic_seconds", Buckets: []float64{0, 0.25, 1}}}
	if native {
		histograms = append(histograms, prometheus.HistogramOpts{Name: "native", NativeHistogramBucketFactor: 2},
			prometheus.HistogramOpts{Name: "both", NativeHistogramBucketFactor: 1.1, Buckets: []float64{1}},
			prometheus.HistogramOpts{Name: "older", NativeHistogramBucketFactor: 4, Buckets: []float64{0}, NativeHistogramMaxExemplars: -1})
	}
	for _, o := range histograms {
		v := prometheus.NewHistogramVec(o, names)
		s.observers = append(s.observers, v)
		s.all = append(s.all, v.MetricVec)
	}
	for _, o := range []prometheus.SummaryOpts{{Name: "bare"}, {Name: "s", Objectives: map[float64]float64{0.5: 0.05, 1: 0}}} {
		v := prometheus.NewSummaryVec(o, names)
		s.observers = append(s.observers, v)
		s.all = append(s.all, v.MetricVec)
	}
	for _, v := range s.all {
		s.registry.MustRegister(v)
	}
	s.registry.MustRegister(prometheus.NewUntypedFunc(prometheus.UntypedOpts{Name: "u"}, func() float64 { return 7 }))
	return s
}

// work changes the values. Now and then an exemplar changes, or series come and go.
func (s *service) work(t testing.TB) []*dto.MetricFamily {
	r := s.r
	if r.IntN(8) == 0 {
		i := r.IntN(len(s.values))
		for _, v := range s.all {
			v.DeleteLabelValues(s.values[i])
		}
		s.values[i] = oneOf(r, "", "1", "2", "3", "4")
	}
	for _, value := range s.values {
		var trace prometheus.Labels
		if r.IntN(3) == 0 {
			trace = prometheus.Labels{"trace_id": fmt.Sprint(r.Uint32())}
		}
		s.counters.WithLabelValues(value).(prometheus.ExemplarAdder).AddWithExemplar(r.Float64(), trace)
		for _, v := range s.gauges {
			v.WithLabelValues(value).Set(oneOf(r, 0, r.NormFloat64(), float64(r.Uint32())))
		}
		for _, v := range s.observers {
			if o, ok := v.WithLabelValues(value).(prometheus.ExemplarObserver); ok {
				o.ObserveWithExemplar(r.NormFloat64(), trace)
			} else {
				v.WithLabelValues(value).Observe(r.Float64())
			}
		}
	}
	families, err := s.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	return families
}

// disturb sometimes does to a page what client_golang would not do.
func disturb(r *rand.Rand, families []*dto.MetricFamily) []*dto.MetricFamily {
	i := r.IntN(len(families))
	f := proto.CloneOf(families[i])
	families[i] = f
	m := oneOf(r, f.Metric...)
	switch r.IntN(80) {
	case 0:
		slices.Reverse(families)
	case 1:
		slices.Reverse(f.Metric)
	case 2:
		slices.Reverse(m.Label)
		slices.Reverse(m.GetHistogram().GetBucket())
	case 3:
		f.Metric = append(f.Metric, m)
	case 4:
		families = append(families, f)
	case 5:
		f.Metric = f.Metric[1:]
	case 6:
		f.Help = proto.String(oneOf(r, "Other.", "\xff"))
	case 7:
		f.Unit = proto.String("seconds")
	case 8:
		f.Type = dto.MetricType(r.IntN(7)).Enum()
	case 9, 10:
		name, value := oneOf(r, "a", "le", "", "__name__", "__unit__"), oneOf(r, "1", "", "\xff", strings.Repeat("v", 41))
		m.Label = append(m.Label, &dto.LabelPair{Name: &name, Value: &value})
	case 11, 12, 13, 14, 15, 16:
		m.TimestampMs = proto.Int64(time.Now().Add(oneOf(r, 0, -3*duelInterval, time.Hour)).UnixMilli())
	}
	return families
}

// encodeFamilies leaves out what a format cannot express.
func encodeFamilies(families []*dto.MetricFamily, kind string) string {
	var page strings.Builder
	for _, f := range families {
		switch kind {
		case kindProtobuf:
			_, _ = protodelim.MarshalTo(&page, f)
		case kindOpenMetrics:
			_, _ = expfmt.MetricFamilyToOpenMetrics(&page, f, expfmt.WithCreatedLines())
		default:
			_, _ = expfmt.MetricFamilyToText(&page, f)
		}
	}
	if kind == kindOpenMetrics {
		page.WriteString(openMetricsEnd)
	}
	return page.String()
}

//test:unraced
func TestPagesOfClientGolangAsPrometheus(t *testing.T) {
	count := seeds.Count(t, "VARVE_SCRAPE_SEEDS", 4, 1000)
	repeated := map[string]int{}
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			x := newExporter(rand.New(rand.NewPCG(uint64(seed), 2)), "", "")
			x.kind = kindProtobuf
			if seed%4 == 3 {
				x.kind = kindOpenMetrics
			}
			s := newService(x.r, seed%4 == 2)
			x.samples = 20
			x.gather = func(kind string) string { return encodeFamilies(disturb(x.r, s.work(t)), kind) }
			repeated[x.kind] += duelOn(t, x, Features{SynthesizeStarts: seed%7 == 2, TypeAndUnitLabels: seed%3 == 1})
		})
	}
	t.Logf("of %d scrapes, these took the fast path: %v", count*duelScrapes, repeated)
	if repeated[kindProtobuf] < count {
		t.Error("too few")
	}
}

// TestPagesOfTheNodeExporterAsPrometheus has only a long form, since its pages depend on the machine.
func TestPagesOfTheNodeExporterAsPrometheus(t *testing.T) {
	count := min(seeds.Count(t, "VARVE_SCRAPE_SEEDS", 0, 4), 4)
	binary, err := exec.LookPath("prometheus-node-exporter")
	if count == 0 || err != nil {
		t.Skip("it needs VARVE_SCRAPE_SEEDS and prometheus-node-exporter")
	}
	pages := nodeExporterPages(t, binary)
	f := newFeeder(t, 1)
	f.kind = kindProtobuf
	f.feed(pages[0])
	if f.feed(pages[0]); !f.feed(pages[0]) {
		t.Error("its page does not take the fast path")
	}
	repeated := 0
	for seed := range count {
		x := newExporter(rand.New(rand.NewPCG(uint64(seed), 3)), "", "")
		x.kind = kindProtobuf
		x.samples = len(f.loops[0].cache.entries)
		x.gather = func(kind string) string {
			var families []*dto.MetricFamily
			for page := bytes.NewReader(oneOf(x.r, pages...)); page.Len() > 0; {
				family := &dto.MetricFamily{}
				if err := protodelim.UnmarshalFrom(page, family); err != nil {
					t.Fatal(err)
				}
				if name := family.GetName(); len(name) < duelRules.ValueBytesMax && !strings.HasSuffix(name, "_info") { // Others break limits.
					families = append(families, family)
				}
			}
			return encodeFamilies(disturb(x.r, families), kind)
		}
		repeated += duelOn(t, x, Features{})
	}
	t.Logf("%d of %d scrapes took the fast path", repeated, count*duelScrapes)
	if repeated < count*duelScrapes/20 {
		t.Error("too few")
	}
}

func nodeExporterPages(t *testing.T, binary string) [][]byte {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	exporter := exec.CommandContext(t.Context(), binary, "--web.listen-address="+free.Addr().String(), "--collector.disable-defaults",
		"--collector.cpu", "--collector.meminfo", "--collector.netstat", "--collector.vmstat", "--collector.diskstats")
	if err := exporter.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = exporter.Wait() }) // Its error is that the context has killed it.
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+free.Addr().String()+"/metrics", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Accept", kindProtobuf)
	pages := make([][]byte, 4)
	for i := range pages {
		eventually(t, func() error {
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			pages[i], err = io.ReadAll(response.Body)
			return errors.Join(err, response.Body.Close())
		})
	}
	return pages
}
