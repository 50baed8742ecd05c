package scrape

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/series"
)

// servicePage has each type of family, and the fields of classic histograms that client_golang leaves out.
func servicePage(t testing.TB, seed uint64) []byte {
	floats := &dto.Histogram{SampleCountFloat: new(2.5), Bucket: []*dto.Bucket{
		{CumulativeCountFloat: new(1.5), Exemplar: &dto.Exemplar{}}, {UpperBound: new(math.Inf(1)), CumulativeCount: new(uint64(2))},
	}}
	families := append(newService(rand.New(rand.NewPCG(seed, 4)), true).work(t), &dto.MetricFamily{
		Name: new("g_bytes"), Unit: new("bytes"), Type: dto.MetricType_GAUGE_HISTOGRAM.Enum(),
		Metric: []*dto.Metric{{TimestampMs: new(int64(-5)), Histogram: floats}},
	})
	return append([]byte(encodeFamilies(families, kindProtobuf)), packedNatives(t)...)
}

// FuzzProtoPage holds what protoPage accepts to Prometheus's parser.
func FuzzProtoPage(f *testing.F) {
	for settings := range uint8(8) {
		f.Add(servicePage(f, 1), settings)
		f.Add(packedNatives(f), settings)
		f.Add(nativePages(f, 3, 1, true)[0], settings)
	}
	f.Fuzz(func(t *testing.T, body []byte, settings uint8) {
		compareProtoPage(t, body, settings, map[fingerprint]string{})
	})
}

func TestDamagedProtobufReadsAsInPrometheus(t *testing.T) {
	for seed := range uint64(seeds.Count(t, "VARVE_SCRAPE_SEEDS", 2, 1000)) {
		r := rand.New(rand.NewPCG(seed, 5))
		var intact []byte
		bubble.Test(t, func(t *testing.T) { intact = servicePage(t, seed) }) // for the same timestamps in each run
		spellings := map[fingerprint]string{}
		if !compareProtoPage(t, intact, uint8(seed%4), spellings) {
			t.Fatal("the intact page needs the parser")
		}
		for i := range intact {
			body := slices.Clone(intact)
			body[i] = oneOf(r, body[i]^1<<r.IntN(8), body[i]+8, byte(r.Uint32()))
			compareProtoPage(t, body, uint8(seed%4), spellings)
			compareProtoPage(t, intact[:i], uint8(seed%4), spellings)
		}
	}
}

// compareProtoPage reports whether protoPage has read all of a page. spellings gathers the series of each mark.
// The bits of settings are those of a job for histograms.
func compareProtoPage(t *testing.T, body []byte, settings uint8, spellings map[fingerprint]string) bool {
	var page protoPage
	o := protoOptions{itemsMax: 1000, starts: true, keepClassic: settings&1 != 0, ignoreNative: settings&2 != 0, converted: settings&4 != 0}
	if !page.read(body, o) || !page.complete {
		return false
	}
	parser := textparse.NewProtobufParser(body, o.ignoreNative, o.keepClassic, o.converted, true, nil)
	for samples := page.samples; ; {
		item, err := parser.Next()
		if len(samples) == 0 {
			if !errors.Is(err, io.EOF) {
				t.Fatalf("%q goes on with item %d, %v", body, item, err)
			}
			return true
		}
		one := samples[0]
		known, isKnown := spellings[one.mark]
		if err != nil {
			if isKnown || errors.Is(err, io.EOF) { // Only the labels of a new metric may have an error.
				t.Fatalf("%q at %q: %v", body, known, err)
			}
			return false
		}
		if item != textparse.EntryHistogram && item != textparse.EntrySeries {
			continue
		}
		var got, want reading
		var at *int64
		if item == textparse.EntrySeries {
			want.text, at, want.v = parser.Series()
		} else {
			want.text, at, want.h, want.fh = parser.Histogram()
		}
		page.setValue(&got, &one)
		if want.fh != nil || !bytes.Equal(recordOf(got.h), recordOf(want.h)) {
			t.Fatalf("%q: got %#v, want %#v %v", body, got.h, want.h, want.fh)
		}
		text, v := want.text, want.v
		if at == nil {
			at = new(int64)
		}
		sameValues := math.Float64bits(v) == math.Float64bits(one.v) && *at == one.at && parser.StartTimestamp() == one.start
		if !sameValues || isKnown && known != string(text) {
			t.Fatalf("%q: got %q %+v, want %q %v at %d since %d", body, known, one, text, v, *at, parser.StartTimestamp())
		}
		if got.native != nil {
			compareNativeExemplars(t, body, page.natives.cursor.advance(got.native, body), parser)
		}
		compareProtoExemplar(t, body, one.exemplar, parser) // Of a native histogram, none may be left.
		spellings[one.mark] = string(text)
		samples = samples[1:]
	}
}

func compareProtoExemplar(t *testing.T, body []byte, place stretch, parser textparse.Parser) {
	var x exemplar.Exemplar
	if has := parser.Exemplar(&x); has != (place.to != 0) {
		t.Fatalf("%q: got an exemplar at %v, want %v", body, place, x)
	} else if !has {
		return
	}
	var b series.Batch
	b.AddSeries(labels.FromStrings(series.MetricName, "m"))
	add := func(at int64, hasAt bool, v float64) string {
		if reason, _ := b.AddExemplar(at, v, duelRules); reason != "" {
			return "refused"
		}
		return fmt.Sprint(b.ExemplarLabels(len(b.Exemplars)-1), at, hasAt, math.Float64bits(v))
	}
	ours, _ := readProtoExemplar(place.of(body), &b)
	got := add(ours.at, ours.hasAt, ours.v)
	b.BeginLabelsFrom(x.Labels)
	if want := add(x.Ts, x.HasTs, x.Value); got != want {
		t.Fatalf("%q: got the exemplar %s, want %s", body, got, want)
	}
}

func TestKnownMetricsOfProtobufAreNotParsed(t *testing.T) {
	f := newFeeder(t, 1)
	f.kind = kindProtobuf
	first, second := asProtobuf(t, podPage(0, 0)), asProtobuf(t, podPage(1, 0))
	f.feed(first)
	f.feed(first)
	if n := testing.AllocsPerRun(10, func() { f.feed(first) }); n > 200 { // The race detector empties pools at random.
		t.Errorf("%v allocations for %d samples", n, pagePods*podMetrics)
	}
	s := &parsing{pass: f.loops[0].newPass(f.at)}
	s.readProtobuf(second)
	s.findMarks(s.cache.layout.marks)
	if unknown := slices.DeleteFunc(s.to.proto.samples, func(one protoSample) bool { return one.entry >= 0 }); len(unknown) != podMetrics {
		t.Errorf("%d samples need the parser, want %d", len(unknown), podMetrics)
	}
	if f.feed(second) || !f.feed(second) {
		t.Error("a changed page must be parsed once")
	}
	var page protoPage
	if page.read(first, protoOptions{itemsMax: 10}) || len(page.samples) > 11 {
		t.Errorf("a limit of 10 has let %d samples through", len(page.samples))
	}
}
