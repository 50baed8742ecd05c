package api

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"github.com/klauspost/compress/snappy"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb/tsdbtest"
)

func oddFloat(random *rand.Rand) float64 {
	odd := []float64{
		0, math.Copysign(0, -1), 1, -1, math.NaN(), math.Inf(1), math.Inf(-1), math.Float64frombits(value.StaleNaN), 1e6, 1e21,
		math.Float64frombits(random.Uint64()), float64(random.IntN(1 << 30)), random.NormFloat64() * math.Pow10(random.IntN(30)-10),
	}
	return odd[random.IntN(len(odd))]
}

// mixedSource has series that change between floats and all kinds of histograms. Some have start
// timestamps, and each fifth sample comes late.
func mixedSource(t *testing.T, mode string) local.Source {
	s := tsdbtest.New(t, mode)
	t.Cleanup(func() { _ = s.Close() })
	random := rand.New(rand.NewPCG(3, 4))
	early, late := s.AppenderV2(t.Context()), s.AppenderV2(t.Context())
	for i := range 28 {
		ls := labels.FromStrings("__name__", fmt.Sprint("m", i%3), "i", fmt.Sprint(i), "job", "a", []string{"Z", "z"}[i%2], "1")
		last := []int64{600_000, 300_000, 299_999, 610_000, 590_000}[i%5]
		for k := range int64(250) {
			at, start := last-(249-k)*2000, int64(0)
			if i%4 == 0 && k > 100 {
				start = at - 1
			}
			var h *histogram.Histogram
			var fh *histogram.FloatHistogram
			switch (int(k)/10 + i) % 24 {
			case 0:
				h = tsdbutil.GenerateTestHistogram(k % 7)
			case 1:
				fh = tsdbutil.GenerateTestGaugeFloatHistogram(k)
			case 3:
				h = tsdbutil.GenerateTestCustomBucketsHistogram(k)
			}
			to := early
			if i%3 == 0 && k%5 == 0 {
				to = late
			}
			if _, err := to.Append(0, ls, start, at, oddFloat(random), h, fh, storage.AppendV2Options{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, to := range []storage.AppenderV2{early, late} {
		if err := to.Commit(); err != nil {
			t.Fatal(err)
		}
	}
	return local.New(s.DB(), series.DefaultTenant)
}

type startless struct{ chunkenc.Iterator }

func (startless) AtST() int64 { return 0 }

// encodedByPrometheus returns a series in both forms of remote read.
func encodedByPrometheus(t *testing.T, s storage.Series) (*prompb.TimeSeries, *prompb.ChunkedSeries) {
	samples := &prompb.TimeSeries{Labels: prompb.FromLabels(s.Labels(), nil)}
	it := s.Iterator(nil)
	for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
		switch kind {
		case chunkenc.ValFloat:
			at, v := it.At()
			samples.Samples = append(samples.Samples, prompb.Sample{Timestamp: at, Value: v})
		case chunkenc.ValHistogram:
			samples.Histograms = append(samples.Histograms, prompb.FromIntHistogram(it.AtHistogram(nil)))
		default:
			samples.Histograms = append(samples.Histograms, prompb.FromFloatHistogram(it.AtFloatHistogram(nil)))
		}
	}
	plain := &storage.SeriesEntry{SampleIteratorFn: func(chunkenc.Iterator) chunkenc.Iterator { return startless{s.Iterator(nil)} }}
	list, err := storage.ExpandChunks(storage.NewSeriesToChunkEncoder(plain).Iterator(nil))
	if err != nil {
		t.Fatal(err)
	}
	chunked := &prompb.ChunkedSeries{Labels: samples.Labels}
	for _, m := range list {
		chunked.Chunks = append(chunked.Chunks, prompb.Chunk{MinTimeMs: m.MinTime, MaxTimeMs: m.MaxTime, Type: prompb.Chunk_Encoding(m.Chunk.Encoding()), Data: m.Chunk.Bytes()})
	}
	return samples, chunked
}

// TestReadHasPrometheusBytes sends three queries at once, of which one finds nothing.
//
//test:unraced
func TestReadHasPrometheusBytes(t *testing.T) {
	for _, mode := range []string{"memory", "flushed", "sealed"} {
		from := mixedSource(t, mode)
		var request prompb.ReadRequest
		var want prompb.ReadResponse
		var frames []prompb.ChunkedReadResponse
		count := 0
		for i, job := range []string{"a", "none", "a"} {
			asked := &prompb.Query{StartTimestampMs: int64(i-1) * 150_000, EndTimestampMs: 600_000, Matchers: []*prompb.LabelMatcher{equals("job", job)}}
			request.Queries = append(request.Queries, asked)
			q, err := from.Querier(asked.StartTimestampMs, asked.EndTimestampMs)
			if err != nil {
				t.Fatal(err)
			}
			result := &prompb.QueryResult{}
			for set := q.Select(t.Context(), true, nil, labels.MustNewMatcher(labels.MatchEqual, "job", job)); set.Next(); {
				samples, chunked := encodedByPrometheus(t, set.At())
				count += len(samples.Samples) + len(samples.Histograms)
				result.Timeseries = append(result.Timeseries, samples)
				frames = append(frames, prompb.ChunkedReadResponse{ChunkedSeries: []*prompb.ChunkedSeries{chunked}, QueryIndex: int64(i)})
			}
			want.Results = append(want.Results, result)
			q.Close()
		}
		ask := func(samplesMax int) reply {
			raw, _ := request.Marshal()
			return read(t, serve(t, depsOf(from), Options{ReadSamplesMax: samplesMax}, false), string(snappy.Encode(nil, raw)))
		}
		raw, _ := want.Marshal()
		if got, err := snappy.Decode(nil, []byte(ask(count).body)); err != nil || !bytes.Equal(got, raw) || len(raw) < 3*blockBytes {
			t.Errorf("%s: %d bytes of samples differ from %d: %v", mode, len(got), len(raw), err)
		}
		if got := ask(count - 1); got.code != http.StatusBadRequest {
			t.Errorf("%s: a sample beyond the limit gives %d", mode, got.code)
		}
		request.AcceptedResponseTypes = streamed
		if got := allFrames(t, ask(1).body); !reflect.DeepEqual(got, frames) {
			t.Errorf("%s: %d frames differ from %d", mode, len(got), len(frames))
		}
	}
}

// TestFederationOfColumns compares with the same storage read through iterators.
//
//test:unraced
func TestFederationOfColumns(t *testing.T) {
	for _, mode := range []string{"memory", "flushed", "sealed"} {
		from := mixedSource(t, mode)
		columns, iterators := serve(t, depsOf(from), Options{}, false), serve(t, depsOf(ordered{from}), Options{}, false)
		for _, kind := range []expfmt.FormatType{expfmt.TypeTextPlain, expfmt.TypeProtoDelim} {
			ask := func(s *server, selectors ...string) string {
				return s.do(t, http.MethodGet, "/federate?"+url.Values{"match[]": selectors}.Encode(), "", "Accept", string(expfmt.NewFormat(kind))).body
			}
			want := ask(iterators, `{job="a"}`)
			for _, selectors := range [][]string{{`{job="a"}`}, {`m2`, `{z="1"}`, `none`, `{Z="1"}`, `m0`}} {
				if got := ask(columns, selectors...); got != want || len(got) < 1000 {
					t.Errorf("%s, %s:\n got %q\nwant %q", mode, selectors, got, want)
				}
			}
		}
	}
}

// TestExpositionHasExpfmtBytes tries each format with each escaping.
//
//test:unraced
func TestExpositionHasExpfmtBytes(t *testing.T) {
	words := []string{"a", "a_b", "a:b", "a.b_c", "1a", "instance", "größe", "q\"\\\n\t", "\xff", strings.Repeat("long", 70)}
	random := rand.New(rand.NewPCG(5, 6))
	word := func() string { return words[random.IntN(len(words))] }
	for _, kind := range []expfmt.FormatType{expfmt.TypeTextPlain, expfmt.TypeProtoDelim, expfmt.TypeProtoText, expfmt.TypeProtoCompact} {
		for _, escaping := range []model.EscapingScheme{model.NoEscaping, model.UnderscoreEscaping, model.DotsEscaping, model.ValueEncodingEscaping} {
			format := expfmt.NewFormat(kind).WithEscapingScheme(escaping)
			var want bytes.Buffer
			samples := promql.Vector{{Metric: labels.FromStrings("without", "name")}}
			for _, name := range words {
				family := &dto.MetricFamily{Name: &name, Type: dto.MetricType_UNTYPED.Enum()}
				for range 1 + random.IntN(30) {
					own := labels.NewBuilder(labels.EmptyLabels())
					for range random.IntN(4) {
						own.Set(word(), word())
					}
					s := promql.Sample{T: int64(random.Uint64()) >> random.IntN(70), F: oddFloat(random)}
					m := &dto.Metric{TimestampMs: &s.T, Untyped: &dto.Untyped{Value: &s.F}}
					add := func(l labels.Label) { m.Label = append(m.Label, &dto.LabelPair{Name: &l.Name, Value: &l.Value}) }
					own.Labels().Range(add)
					for _, l := range []labels.Label{{Name: "a.b_c", Value: "external"}, {Name: "instance"}} {
						if own.Get(l.Name) == "" {
							add(l)
						}
					}
					s.Metric = own.Set("__name__", name).Labels()
					samples = append(samples, s)
					family.Metric = append(family.Metric, m)
				}
				if err := expfmt.NewEncoder(&want, format).Encode(family); err != nil {
					t.Fatal(err)
				}
			}
			got, done, err := newExposition(samples, format, externalLabels{"a.b_c": "external"}, t.Context().Err).next(nil)
			if err != nil || !done || !bytes.Equal(got, want.Bytes()) {
				t.Errorf("%s: %v\n got %.2000q\nwant %.2000q", format, err, got, want.Bytes())
			}
		}
	}
}
