package scrape

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/textparse"
	proto3 "github.com/prometheus/prometheus/prompb/io/prometheus/client"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/internal/seeds"
)

// nativePages returns successive pages of client_golang. Traced histograms have exemplars and classic buckets too.
func nativePages(t testing.TB, routes, count int, traced bool) (pages [][]byte) {
	o := prometheus.HistogramOpts{Name: "request_seconds", NativeHistogramBucketFactor: 1.1}
	if traced {
		o.Buckets = prometheus.DefBuckets
	}
	durations, registry := prometheus.NewHistogramVec(o, []string{"route"}), prometheus.NewRegistry()
	registry.MustRegister(durations)
	r := rand.New(rand.NewPCG(1, 6))
	for range count {
		for route := range routes {
			observer := durations.WithLabelValues(fmt.Sprint(route)).(prometheus.ExemplarObserver)
			for range 200 {
				var trace prometheus.Labels
				if traced && r.IntN(40) == 0 {
					trace = prometheus.Labels{"trace_id": fmt.Sprintf("%032x", r.Uint64())}
				}
				observer.ObserveWithExemplar(0.05*math.Exp(0.7*r.NormFloat64()), trace)
			}
		}
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, []byte(encodeFamilies(families, kindProtobuf)))
	}
	return pages
}

// packedNatives has what client_golang does not write: packed deltas, empty and adjacent spans, and exemplars without a timestamp.
func packedNatives(t testing.TB) []byte {
	return packedPage(t, &proto3.Histogram{
		SampleCount: 303, Schema: -2, Exemplars: []*proto3.Exemplar{{Value: 1}},
		NegativeSpan:  []proto3.BucketSpan{{}},
		PositiveSpan:  []proto3.BucketSpan{{Offset: -1, Length: 2}, {Length: 3}, {Offset: 2}, {Offset: 1, Length: 2}},
		PositiveDelta: []int64{0, 1, 299, -300, 0, 2, -2},
	})
}

func packedPage(t testing.TB, h *proto3.Histogram) []byte {
	family := proto3.MetricFamily{Name: "packed", Type: proto3.MetricType_GAUGE_HISTOGRAM, Metric: []proto3.Metric{{Histogram: h}}}
	encoded, err := family.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return protowire.AppendBytes(nil, encoded)
}

func recordOf(h *histogram.Histogram) []byte {
	if h == nil {
		return nil
	}
	return chunks.AppendHistogram(nil, h)
}

func compareNativeExemplars(t *testing.T, body []byte, list exemplarList, parser textparse.Parser) {
	m := list.place.message(body)
	for range list.count {
		place, _ := list.cutExemplar(&m)
		if x, _ := readProtoExemplar(place.of(body), nil); x.hasAt {
			compareProtoExemplar(t, body, place, parser)
		}
	}
}

func TestEmptyBucketsAreDroppedAsInPrometheus(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 7))
	for range 2000 {
		var h proto3.Histogram
		var count int64
		offset := r.Int32N(7) - 4
		for range r.IntN(5) {
			span := proto3.BucketSpan{Offset: offset, Length: r.Uint32N(4)}
			h.NegativeSpan = append(h.NegativeSpan, span)
			for range span.Length {
				next := oneOf[int64](r, 0, 0, 1, 1<<40)
				h.NegativeDelta = append(h.NegativeDelta, next-count)
				count = next
			}
			offset = r.Int32N(3)
		}
		if !compareProtoPage(t, packedPage(t, &h), 0, map[fingerprint]string{}) {
			t.Fatalf("%v needs the parser", &h)
		}
	}
}

//test:unraced
func TestNativeHistogramsOfClientGolangAsPrometheus(t *testing.T) {
	count := seeds.Count(t, "VARVE_SCRAPE_SEEDS", 2, 1000)
	repeated := 0
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			x := newExporter(rand.New(rand.NewPCG(uint64(seed), 8)), "", "")
			x.kind = kindProtobuf
			x.fixed = x.settings(1, "scrape_native_histograms: true", fmt.Sprint("always_scrape_classic_histograms: ", seed%2 == 1))
			s := newService(x.r, true)
			x.samples = 40
			x.gather = func(kind string) string { return encodeFamilies(disturb(x.r, s.work(t)), kind) }
			repeated += duelOn(t, x, Features{SynthesizeStarts: seed%7 == 2})
		})
	}
	if repeated < count {
		t.Errorf("only %d of %d scrapes took the fast path", repeated, count*duelScrapes)
	}
}

// newNativeFeeder returns a feeder that knows the series of a page.
func newNativeFeeder(t testing.TB, page []byte) *feeder {
	f := newFeeder(t, 1)
	f.kind = kindProtobuf
	f.loops[0].cache.config.ScrapeNativeHistograms = new(true)
	f.feed(page)
	f.feed(page)
	return f
}

func TestKnownNativeHistogramsAreNotParsed(t *testing.T) {
	const routes = 200
	pages := nativePages(t, routes, 2, true)
	f := newNativeFeeder(t, pages[0])
	if !f.feed(pages[1]) || len(f.loops[0].cache.entries) != routes {
		t.Error("new buckets and exemplars do not take the fast path")
	}
	if n := testing.AllocsPerRun(10, func() { f.feed(pages[1]) }); n >= routes { // The race detector empties pools at random.
		t.Errorf("%v allocations for %d histograms", n, routes)
	}
	to := &exemplarCounter{}
	f.loops[0].scraper.to = to
	for i, changed := range []bool{true, false} {
		f.feed(pages[0])
		if changed != (to.count > 0) {
			t.Errorf("scrape %d has %d exemplars", i, to.count)
		}
	}
}

// BenchmarkNativePages takes pages of client_golang. ns/sample is CPU time.
func BenchmarkNativePages(b *testing.B) {
	const routes = 100
	for _, traced := range []bool{false, true} {
		b.Run(fmt.Sprint("exemplars=", traced), func(b *testing.B) {
			pages := nativePages(b, routes, 8, traced)
			f := newNativeFeeder(b, pages[0])
			began := cpu()
			for b.Loop() {
				for _, page := range pages {
					f.feed(page)
				}
			}
			b.ReportMetric(float64(cpu()-began)/float64(b.N*len(pages)*routes), "ns/sample")
		})
	}
}
