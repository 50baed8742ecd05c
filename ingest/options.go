package ingest

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// Options tune a Handler. The zero value works.
type Options struct {
	// BodyBytesMax bounds a body as it is sent; default 32 MiB. A body of OTLP may have 64
	// MiB unless this is less than the default.
	BodyBytesMax int
	// DecodedBytesMax bounds a body without its compression; default 128 MiB.
	DecodedBytesMax int
	// BatchBytesMax bounds what one request's batch takes; default 512 MiB.
	BatchBytesMax int

	// LineBytesMax bounds a line of the formats that have lines; default 16 MiB.
	LineBytesMax int

	// Node sets the default of InFlightBytesMax, and bounds large requests.
	Node NodeMemory
	// InFlightBytesMax bounds uncompressed bodies and batches of all requests
	// together; default a sixteenth of Node.Bytes, or 256 MiB. It is at
	// least DecodedBytesMax, unless the default would then exceed inFlightPercent
	// of the node's limit. Bodies still compressed have half of it, apart.
	InFlightBytesMax int64
	// Memory is what all requests of the node share; nil bounds nothing.
	Memory *memory.Budget
	// WaitingMax bounds the requests that wait for bytes in flight; default 1,024.
	WaitingMax int
	// WaitMax is how long one waits; default 5 s.
	WaitMax time.Duration
	// RetryAfter is what a sender is told when it is turned away; default 5 s.
	RetryAfter time.Duration
	// RetainedBytesMax bounds a buffer that is kept for reuse; default 8 MiB.
	RetainedBytesMax int

	// Tenant tells for whom a request writes; default: series.DefaultTenant.
	Tenant func(*fasthttp.RequestCtx) series.TenantID
	// Recognize returns what tells which series of a request's batch are stored
	// already, or nil; default: it is always nil.
	Recognize func(*fasthttp.RequestCtx) series.Known
	// Forward may store a request of remote write in place of the Appender, for shards
	// or HA pairs. It reports whether it took the request. It may be nil.
	Forward func(ctx *fasthttp.RequestCtx, body Body) (r Receipt, took bool, err error)
	// LabelRules are the limits of label sets.
	LabelRules series.LabelRules
	// OTLP says how OpenTelemetry's metrics become series; LabelRules and
	// BatchBytesMax hold for them, too.
	OTLP otlp.Options
	// AddsDeltas reports whether this node adds up OTLP's deltas at present; default: it does. Otherwise RelayDeltas
	// has the node that does serve a request with deltas. It calls here if that is this node after all.
	AddsDeltas  func() bool
	RelayDeltas func(ctx *fasthttp.RequestCtx, here fasthttp.RequestHandler)

	Logger     *slog.Logger          // default: none
	Registerer prometheus.Registerer // default: metrics are kept and not exposed
	Now        func() time.Time      // default time.Now
	After      func(time.Duration) <-chan time.Time
}

// NodeMemory is the memory of the whole process.
type NodeMemory struct {
	// Bytes is the memory of the machine or its share for this process; 0 means unknown.
	Bytes int64
	// Pool tells what the series leave of the node's limit; nil bounds nothing.
	Pool *memory.Pool
}

const (
	inFlightPercent = 8
	bodyBytes       = 32 << 20
	// otlpBodyBytes is what OTLP's senders may send: most do not compress.
	otlpBodyBytes = 64 << 20
)

// otlpBodyBytesMax bounds a body of OTLP as it is sent.
func (o *Options) otlpBodyBytesMax() int {
	if o.BodyBytesMax < bodyBytes {
		return o.BodyBytesMax
	}
	return max(o.BodyBytesMax, min(otlpBodyBytes, o.DecodedBytesMax))
}

func (o Options) withDefaults() Options {
	o.BodyBytesMax = defaultTo(o.BodyBytesMax, bodyBytes)
	o.DecodedBytesMax = defaultTo(o.DecodedBytesMax, 128<<20)
	o.BatchBytesMax = defaultTo(o.BatchBytesMax, 512<<20)
	o.LineBytesMax = defaultTo(o.LineBytesMax, 16<<20)
	least := int64(o.DecodedBytesMax)
	if o.InFlightBytesMax <= 0 {
		least = min(least, o.Node.Pool.Part(inFlightPercent))
	}
	o.InFlightBytesMax = defaultTo(o.InFlightBytesMax, defaultTo(o.Node.Bytes/16, 256<<20))
	o.InFlightBytesMax = max(o.InFlightBytesMax, least)
	o.WaitingMax = defaultTo(o.WaitingMax, 1024)
	o.WaitMax = defaultTo(o.WaitMax, 5*time.Second)
	o.RetryAfter = defaultTo(o.RetryAfter, 5*time.Second)
	o.RetainedBytesMax = defaultTo(o.RetainedBytesMax, 8<<20)
	if o.Tenant == nil {
		o.Tenant = func(*fasthttp.RequestCtx) series.TenantID { return series.DefaultTenant }
	}
	if o.Recognize == nil {
		o.Recognize = func(*fasthttp.RequestCtx) series.Known { return nil }
	}
	if o.AddsDeltas == nil {
		o.AddsDeltas = func() bool { return true }
	}
	o.LabelRules = o.LabelRules.WithDefaults()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.After == nil {
		o.After = time.After
	}
	return o
}

func defaultTo[T int | int64 | time.Duration](v, otherwise T) T {
	if v <= 0 {
		return otherwise
	}
	return v
}
