package ingest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/e2e/otel/recorded"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

// replayServer is a Handler on a real store.
type replayServer struct {
	folder   *folder
	handler  *ingest.Handler
	registry *prometheus.Registry
}

func newReplayServer(t *testing.T) replayServer {
	f := &folder{t: t, store: memkv.New(memkv.Options{}), now: time.Date(2026, 1, 4, 6, 30, 0, 0, time.UTC)}
	f.open()
	t.Cleanup(f.close)
	registry := prometheus.NewRegistry()
	return replayServer{f, ingest.New(f, ingest.Options{
		Now: func() time.Time { return f.now }, Registerer: registry, OTLP: otlp.Options{SeparateResources: true},
		Recognize: func(*fasthttp.RequestCtx) series.Known { return f.db.Recognize(series.DefaultTenant) },
	}), registry}
}

// send returns how many samples were stored, and how many took the slow path.
func (s replayServer) send(t *testing.T, requests ...recorded.Request) (stored, slow int) {
	t.Helper()
	storedBefore := s.folder.samples + s.folder.histograms
	slowBefore := s.slowSamples(t)
	for _, request := range requests {
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), nil, nil)
		ctx.Request.Header.SetMethod(fasthttp.MethodPost)
		ctx.Request.Header.SetContentType(request.Format.ContentType())
		ctx.Request.SetRequestURI(request.Format.Path())
		ctx.Request.SetBody(request.Body)
		switch request.Format {
		case recorded.OTLP:
			s.handler.OTLP(&ctx)
		case recorded.Lines:
			s.handler.Influx2(&ctx)
		default:
			ctx.Request.SetBody(snappy.Encode(nil, request.Body))
			s.handler.Handle(&ctx)
		}
		if ctx.Response.StatusCode()/100 != 2 {
			t.Fatalf("%s got %d: %s", request.Sender, ctx.Response.StatusCode(), ctx.Response.Body())
		}
	}
	return s.folder.samples + s.folder.histograms - storedBefore, s.slowSamples(t) - slowBefore
}

func (s replayServer) slowSamples(t *testing.T) (sum int) {
	families, err := s.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "varve_ingest_slow_path_samples_total" {
			for _, metric := range family.Metric {
				sum += int(metric.Counter.GetValue())
			}
		}
	}
	return sum
}

func TestRealSendersTakeTheFastPath(t *testing.T) {
	for _, recording := range append(recorded.Protocols(), recorded.Hosts, recorded.Processes, recorded.Services, recorded.Spans) {
		t.Run(string(recording), func(t *testing.T) {
			s := newReplayServer(t)
			first, _ := s.send(t, recorded.Load(t, s.folder.now.Add(-10*time.Minute), recording)...)
			second, slow := s.send(t, recorded.Load(t, s.folder.now, recording)...)
			if first == 0 || second != first || slow > 0 {
				t.Errorf("second pass: %d of %d samples took the slow path; the first stored %d", slow, second, first)
			}
		})
	}
}

func TestTheSlowPathIsCounted(t *testing.T) {
	for _, recording := range []recorded.Recording{recorded.Prometheus1, recorded.Prometheus2, recorded.Spans} {
		s := newReplayServer(t)
		requests := recorded.Load(t, s.folder.now, recording)
		if stored, slow := s.send(t, requests[len(requests)-1]); slow == 0 || slow > stored {
			t.Errorf("%s: %d of %d samples of new series took the slow path", recording, slow, stored)
		}
	}
	long := strings.Repeat("x", 200)
	lines := "m,city=Köln a=1\nm,path=" + long + " a=1\nm," + long + "=1 a=1,b=2\n"
	if stored, slow := newReplayServer(t).send(t, recorded.Request{Format: recorded.Lines, Body: []byte(lines)}); stored != 4 || slow != 2 {
		t.Errorf("%d of %d fields took the slow path, want the 2 with a tag's long name", slow, stored)
	}
}
