package ingest

import (
	"bytes"
	"encoding/binary"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/internal/memory"
)

func field(number byte, parts ...[]byte) []byte {
	contents := slices.Concat(parts...)
	return append(binary.AppendUvarint([]byte{number<<3 | 2}, uint64(len(contents))), contents...)
}

func times(n int, text string) []byte { return bytes.Repeat([]byte(text), n) }

// otlpMetric is a request with one metric, whose data has the field number kind.
func otlpMetric(kind byte, data ...[]byte) []byte {
	return field(1, field(2, field(2, field(1, []byte("m")), field(kind, data...))))
}

const (
	otlpTimeAndValue = "\x19\x40\x42\x0f\x00\x00\x00\x00\x00\x21\x00\x00\x00\x00\x00\x00\xf0\x3f"
	otlpPoint        = "\x0a\x12" + otlpTimeAndValue
	otlpCumulative   = "\x10\x02"
)

func compress(t *testing.T, name string, plain []byte) []byte {
	var out bytes.Buffer
	var w interface {
		Write([]byte) (int, error)
		Close() error
	}
	switch name {
	case "snappy":
		return snappy.Encode(nil, plain)
	case "gzip":
		w, _ = gzip.NewWriterLevel(&out, gzip.BestSpeed)
	case "deflate":
		w = zlib.NewWriter(&out)
	case "zstd": // without its size
		w, _ = zstd.NewWriter(&out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<17))
	}
	if _, err := w.Write(plain); err != nil || w.Close() != nil {
		t.Fatal("compress:", err)
	}
	return out.Bytes()
}

func (d *fixture) expectNothingHeld(t *testing.T) {
	t.Helper()
	for _, g := range []*gate{d.handler.received, d.handler.decoded, d.handler.large} {
		if used, waiting := g.load(); used != 0 || waiting != 0 {
			t.Errorf("%d bytes are held, and %d requests wait", used, waiting)
		}
	}
}

func TestWhatARequestUnpacksToIsBounded(t *testing.T) {
	const limit, n = 2 << 20, 600_000
	const write, metrics = "/api/v1/write", "/v1/metrics"
	name := field(1, field(1, []byte("__name__")), field(2, []byte("m")))
	long := field(2, field(1, times(4000, "v")))
	symbols := slices.Concat(field(4), field(4, []byte("__name__")), field(4, times(60_000, "v")))
	d := open(t, true, Options{Memory: memory.New(limit*2/3+2, memory.Options{})})
	d.handler.writers() // All requests share this table, so the first one is not charged for it.
	for what, c := range map[string]struct {
		path, kind, encoding string
		plain                []byte
	}{
		"gzip":               {metrics, typeV1, "gzip", field(15, make([]byte, 2*limit))},
		"deflate":            {metrics, typeV1, "deflate", field(15, make([]byte, 2*limit))},
		"zstd":               {write, typeV1, "zstd", field(15, make([]byte, 2*limit))},
		"snappy":             {write, typeV1, "snappy", field(15, make([]byte, 2*limit))},
		"points":             {metrics, typeV1, "gzip", otlpMetric(5, times(n/10, otlpPoint))},
		"point attributes":   {metrics, typeV1, "gzip", otlpMetric(5, field(1, times(n, "\x3a\x00")))},
		"resource":           {metrics, typeV1, "gzip", field(1, times(n/2, "\x0a\x02\x0a\x00"))},
		"exemplars":          {metrics, typeV1, "zstd", otlpMetric(5, field(1, times(n, "\x2a\x00")))},
		"quantiles":          {metrics, typeV1, "snappy", otlpMetric(11, field(1, times(n, "\x32\x00")))},
		"buckets":            {metrics, typeV1, "gzip", otlpMetric(10, field(1, field(8, field(2, times(2*n, "\x01")))), []byte(otlpCumulative))},
		"array":              {metrics, typeV1, "gzip", otlpMetric(5, field(1, field(7, field(2, field(5, times(25_000, "\x0a\x02\x32\x00"))))))},
		"joined attributes":  {metrics, typeV1, "gzip", otlpMetric(5, field(1, bytes.Repeat(field(7, field(1, []byte("a")), field(2, field(1, times(300, "v")))), 250)))},
		"resource in series": {metrics, typeV1, "gzip", field(1, field(1, field(1, field(1, []byte("service.name")), long)), otlpMetric(5, times(2000, otlpPoint))[4:])},
		"JSON numbers": {metrics, jsonType, "gzip", slices.Concat([]byte(`{"resourceMetrics":[{"scopeMetrics":[{"metrics":[{"histogram":{"dataPoints":[{"bucketCounts":[`),
			times(n, "1,"), []byte(`1]}]}}]}]}]}`))},
		"JSON text":       {metrics, jsonType, "gzip", slices.Concat([]byte(`{"other":"`), times(2*n, "v"), []byte(`"}`))},
		"samples":         {write, typeV1, "snappy", field(1, name, times(n, "\x12\x00"))},
		"labels":          {write, typeV1, "snappy", bytes.Repeat(field(1, name, field(1, field(1, []byte("a")), field(2, times(60_000, "v"))), field(2)), 25)},
		"symbols":         {write, typeV2, "snappy", times(n, "\x22\x00")},
		"references":      {write, typeV2, "snappy", slices.Concat(symbols, field(5, field(1, make([]byte, 2*n))))},
		"one long symbol": {write, typeV2, "snappy", slices.Concat(symbols, bytes.Repeat(field(5, field(1, []byte{1, 2}), field(2)), 500))},
	} {
		body := compress(t, c.encoding, c.plain)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		got := answerOf(d.ask(t, "POST", c.path, body, "Content-Type", c.kind, "Content-Encoding", c.encoding))
		runtime.ReadMemStats(&after)
		want := 413
		if c.path == write { // its senders repeat what gets 413
			want = map[string]int{"snappy": 400, "zstd": 409}[c.encoding]
		}
		if got.status != want || !strings.Contains(got.body, "more than 2 MiB of memory") {
			t.Errorf("%s: %d %.200s", what, got.status, got.body)
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 10*limit { // growing slices leave garbage
			t.Errorf("%s: %d MiB were allocated", what, allocated>>20)
		}
	}
	if d.count() != 0 {
		t.Error("the storage was asked")
	}
	d.expectNothingHeld(t)
}

func TestBodiesOfUnknownSizeAreUnpackedWhole(t *testing.T) {
	d := open(t, true, Options{})
	plain := slices.Concat(field(15, make([]byte, 1<<20)), otlpProtobuf)
	for i, encoding := range []string{"deflate", "zstd"} {
		resp := d.ask(t, "POST", "/v1/metrics", compress(t, encoding, plain), "Content-Type", typeV1, "Content-Encoding", encoding)
		if resp.StatusCode() != 200 || d.count() != i+1 {
			t.Errorf("%s: %v", encoding, resp)
		}
	}
	d.expectNothingHeld(t)
}

// TestLargeRequestsHoldUpOnlyEachOther has a request that outgrows its claim while another is large.
func TestLargeRequestsHoldUpOnlyEachOther(t *testing.T) {
	const points = 150
	for _, deltas := range []*otlp.Deltas{nil, otlp.NewDeltas(otlp.DeltaOptions{})} {
		d := open(t, true, Options{DecodedBytesMax: 1 << 20, InFlightBytesMax: 1 << 20, WaitMax: time.Hour, OTLP: otlp.Options{Deltas: deltas, NoTargetInfo: true}})
		turn, err := d.handler.large.pass(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		data := []byte(otlpCumulative)
		if deltas != nil {
			data = []byte("\x10\x01")
		}
		for i := range uint64(points) {
			data = append(data, field(1, binary.LittleEndian.AppendUint64([]byte{0x19}, (i+5)*1e9), []byte(otlpTimeAndValue[9:]))...)
		}
		resource := field(1, field(1, field(1, []byte("service.name")), field(2, field(1, times(60_000, "v")))))
		body := field(1, resource, field(2, field(2, field(1, []byte("m")), field(7, data))))
		status := make(chan int)
		go func() { status <- d.ask(t, "POST", "/v1/metrics", body, "Content-Type", typeV1).StatusCode() }()
		for waiting := 0; waiting == 0; _, waiting = d.handler.large.load() {
			time.Sleep(time.Millisecond)
		}
		if deltas == nil {
			if got := d.post(t, typeV1, "snappy", bodyV1(batchOf(1, "up"))); got.status != 204 {
				t.Errorf("a small write beside large ones: %+v", got)
			}
		}
		d.handler.large.leave(turn)
		if got := <-status; got != 200 || len(d.requests[d.count()-1].Values) != points {
			t.Errorf("status %d, %d of %d points", got, len(d.requests[d.count()-1].Values), points)
		}
		d.expectNothingHeld(t)
	}
}

func TestSmallBodiesPassAFullGate(t *testing.T) {
	over := make(chan time.Time)
	close(over)
	d := open(t, true, Options{After: func(time.Duration) <-chan time.Time { return over }})
	g := d.handler.received
	defer g.leave(g.resize(0, g.limit+g.reserve/2))
	if _, err := g.pass(t.Context(), g.reserve/4); err == nil {
		t.Error("a large body has passed")
	}
	if got := d.post(t, typeV1, "snappy", bodyV1(batchOf(1, "up"))); got.status != 204 {
		t.Errorf("a small body: %+v", got)
	}
}

func TestARefusalNamesTheLowerLimit(t *testing.T) {
	const limit = 2 << 20
	body := otlpMetric(5, field(1, times(300_000, "\x3a\x00"))) // one charge passes both limits
	for batchBytes, want := range map[int]string{2 * limit: "more than 2 MiB", limit / 2: "more than 1 MiB"} {
		d := open(t, true, Options{BatchBytesMax: batchBytes, Memory: memory.New(limit*2/3+2, memory.Options{})})
		if got := answerOf(d.ask(t, "POST", "/v1/metrics", body, "Content-Type", typeV1)); got.status != 413 || !strings.Contains(got.body, want) {
			t.Errorf("%d %.200s, want %q", got.status, got.body, want)
		}
	}
}
