package ingest

import (
	"context"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

type storeFunc func(context.Context, *series.Batch) (series.Outcome, error)

func (f storeFunc) Append(ctx context.Context, _ series.TenantID, b *series.Batch) (series.Outcome, error) {
	return f(ctx, b)
}

func postTo(handle fasthttp.RequestHandler, contentType, encoding string, body []byte) *fasthttp.Response {
	var request fasthttp.Request
	request.Header.SetMethod(fasthttp.MethodPost)
	request.Header.SetContentType(contentType)
	request.Header.SetContentEncoding(encoding)
	request.SetBody(body)
	ctx := new(fasthttp.RequestCtx)
	ctx.Init(&request, nil, nil)
	handle(ctx)
	return &ctx.Response
}

func TestEachDoorTellsTheWholeRefusalOfAMetric(t *testing.T) {
	detail := strings.Repeat("words; ", 200) + "{source_labels: [__name__], regex: flood, action: drop}"
	h := New(storeFunc(func(context.Context, *series.Batch) (o series.Outcome, _ error) {
		o.Refused.Add(series.ReasonTooManyOfMetric, 1, 0, 0, func() (string, string) { return "flood", detail })
		return o, nil
	}), Options{})
	b := batchOf(1, "flood")
	for name, c := range map[string]struct {
		got    *fasthttp.Response
		status int
		more   string
	}{
		"1.0":       {postTo(h.Handle, typeV1, "snappy", bodyV1(b)), 400, ""},
		"2.0":       {postTo(h.Handle, typeV2, "snappy", bodyV2(b)), 400, ""},
		"zstd":      {postTo(h.Handle, typeV1, "zstd", packed(t, remotewrite.AppendV1(nil, b))["zstd"]), 409, ""},
		"OTLP":      {postTo(h.OTLP, mediaType, "", otlpProtobuf), 200, "\x08\x01"},
		"OTLP JSON": {postTo(h.OTLP, jsonType, "", []byte(otlpRequest)), 200, `"rejectedDataPoints":"1"`},
		"Influx 1":  {postTo(h.Influx, "text/plain", "", []byte("flood value=1")), 400, ""},
		"Influx 2":  {postTo(h.Influx2, "text/plain", "", []byte("flood value=1")), 400, ""},
		"text":      {postTo(h.ImportText, "text/plain", "", []byte("flood 1\n")), 400, ""},
	} {
		body := string(c.got.Body())
		if c.got.StatusCode() != c.status || !strings.Contains(body, "(too_many_series_of_metric): "+detail) || !strings.Contains(body, c.more) {
			t.Errorf("%s: %d %q", name, c.got.StatusCode(), body)
		}
	}
}

func TestWaitingRequestsLeaveHalfOfTheGate(t *testing.T) {
	const waiting = 0
	events, room := make(chan int), make(chan struct{})
	h := New(storeFunc(func(ctx context.Context, b *series.Batch) (o series.Outcome, _ error) {
		if b.Timestamps[0] == 1 {
			end, ok := memory.BeginWait(ctx)
			if !ok {
				return o, ErrOverloaded
			}
			defer end()
			events <- waiting
			<-room
		}
		return o, nil
	}), Options{InFlightBytesMax: 1 << 20, DecodedBytesMax: 1 << 20})
	write := func(at int64) int {
		return postTo(h.Handle, typeV1, "snappy", bodyV1(batchOf(at, strings.Repeat("m", 60_000)))).StatusCode()
	}
	counts := map[int]int{}
	for range 20 {
		go func() { events <- write(1) }()
		counts[<-events]++
	}
	if used, _ := h.decoded.load(); used > 1<<19 || counts[waiting] < 2 || counts[503] == 0 || write(2) != 204 {
		t.Errorf("requests by status: %v; the waiting ones hold %d bytes", counts, used)
	}
	close(room)
	for range counts[waiting] {
		counts[<-events]++
	}
	if counts[204] != counts[waiting] || h.awaitingRoom.Load() != 0 {
		t.Errorf("after the wait: %v, and %d bytes are counted", counts, h.awaitingRoom.Load())
	}
}

func TestALargeRequestNeedsWhatTheSeriesLeave(t *testing.T) {
	pool := memory.NewPool(32 << 20)
	h := New(&keeper{}, Options{Node: NodeMemory{pool.Limit(), pool}})
	body := append([]byte{15<<3 | 2, 0x80, 0x80, 0x80, 8}, make([]byte, 16<<20)...) // one unknown field
	for held, want := range map[int64]int{0: 200, pool.SeriesMax(): 503} {
		pool.Holder("index").Set(held)
		if got := postTo(h.OTLP, mediaType, "", body); got.StatusCode() != want {
			t.Errorf("beside %d bytes of series: %v", held, got)
		}
	}
}
