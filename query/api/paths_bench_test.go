package api

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/tsdb/tsdbtest"
)

// pathsEnd is the time of the last samples of pathsServer.
const pathsEnd = 3 * 3_600_000

// pathsServer has 500 sealed counters of 50 targets over 3 hours, and 10,000 series in memory.
func pathsServer(b *testing.B) *server {
	s := tsdbtest.New(b, "memory")
	b.Cleanup(func() { _ = s.Close() })
	random := rand.New(rand.NewPCG(1, 2))
	write := func(count int, from int64, of func(i int) []string) {
		var batch series.Batch
		for i := range count {
			if reason, detail := batch.AddSeries(labels.FromStrings(append(of(i), "job", "api", "instance", fmt.Sprint("h", i%50))...)); reason != "" {
				b.Fatal(detail)
			}
			v := 0
			for t := from; t <= pathsEnd; t += 30_000 {
				v += random.IntN(100)
				batch.AddSample(t, 0, float64(v))
			}
		}
		if _, err := s.DB().Append(b.Context(), series.DefaultTenant, &batch); err != nil {
			b.Fatal(err)
		}
	}
	write(500, 0, func(i int) []string { return []string{"__name__", "c", "pod", fmt.Sprint("p", i)} })
	write(50, 0, func(i int) []string { return []string{"__name__", "target_info", "zone", fmt.Sprint(i % 3)} })
	if err := s.DB().Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	if _, err := s.DB().Seal(b.Context()); err != nil {
		b.Fatal(err)
	}
	write(10_000, pathsEnd-300_000, func(i int) []string { return []string{"__name__", fmt.Sprint("m", i/50), "live", "1"} })
	deps := depsOf(local.New(s.DB(), series.DefaultTenant))
	deps.Now = func() time.Time { return time.UnixMilli(pathsEnd) }
	return serve(b, deps, Options{}, false)
}

// BenchmarkPaths measures whole requests of the kinds that dashboards do not send.
func BenchmarkPaths(b *testing.B) {
	s := pathsServer(b)
	remote := func(kinds ...prompb.ReadRequest_ResponseType) string {
		q := &prompb.Query{EndTimestampMs: pathsEnd, Matchers: []*prompb.LabelMatcher{equals("__name__", "c")}}
		raw, err := (&prompb.ReadRequest{Queries: []*prompb.Query{q}, AcceptedResponseTypes: kinds}).Marshal()
		if err != nil {
			b.Fatal(err)
		}
		return string(snappy.Encode(nil, raw))
	}
	terms := func(n int) string {
		list := make([]string, n)
		for i := range list {
			list[i] = fmt.Sprintf(`sum(c{pod="p%d"})`, i)
		}
		return strings.Join(list, " + ")
	}
	form := func(text string) string {
		return "time=10800&start=3600&end=10800&step=30&query=" + url.QueryEscape(text)
	}
	federate := "/federate?match[]=" + url.QueryEscape(`{live="1"}`)
	for _, c := range []struct{ name, path, body, accept string }{
		{"info", "/api/v1/query_range", form(`sum by (zone) (info(rate(c[5m])))`), ""},
		{"info instant", "/api/v1/query", form(`sum by (zone) (info(rate(c[5m])))`), ""},
		{"read chunks", "/api/v1/read", remote(streamed...), ""},
		{"read samples", "/api/v1/read", remote(), ""},
		{"federate text", federate, "", ""},
		{"federate protobuf", federate, "", "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited"},
		{"subquery", "/api/v1/query", form(`rate(c[5m])[1h:1m]`), ""},
		{"range selector", "/api/v1/query", form(`{instance="h1"}[5m]`), ""},
		{"20 terms", "/api/v1/query", form(terms(20)), ""},
		{"200 terms", "/api/v1/query", form(terms(200)), ""},
	} {
		b.Run(c.name, func(b *testing.B) {
			method := http.MethodPost
			if c.body == "" {
				method = http.MethodGet
			}
			b.ReportAllocs()
			var size int64
			for b.Loop() {
				request, err := http.NewRequest(method, s.base+c.path, strings.NewReader(c.body))
				if err != nil {
					b.Fatal(err)
				}
				request.Header = http.Header{"Accept": {c.accept}, "Accept-Encoding": {"identity"}}
				if c.path != "/api/v1/read" {
					request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
				}
				response, err := s.Do(request)
				if err != nil {
					b.Fatal(err)
				}
				size, err = io.Copy(io.Discard, response.Body)
				response.Body.Close()
				if err != nil || response.StatusCode != http.StatusOK {
					b.Fatal(response.Status, err)
				}
			}
			b.ReportMetric(float64(size), "bytes/response")
		})
	}
}
