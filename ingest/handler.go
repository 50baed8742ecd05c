package ingest

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/influx"
	"github.com/varve-db/varve/ingest/millis"
	"github.com/varve-db/varve/ingest/otlp"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/ingest/text"
	"github.com/varve-db/varve/ingest/timeunit"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/series/jsonl"
	"github.com/varve-db/varve/series/writers"
)

// Appender stores batches. Append returns when the batch is durable, and does
// not touch it afterwards. The outcome counts exactly what is stored and what
// was refused by the storage, also when there is an error; an error means that
// the batch should be sent again. Rows may hold exemplars alone: senders ship
// samples and exemplars of a series in different rows.
type Appender interface {
	Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error)
}

// Handler serves all doors for samples: Handle takes remote write, versions 1.0
// and 2.0, the other doors have their names.
type Handler struct {
	// ChangedBy names a setting by which a stored series may lose a label or get another value for it, or returns "".
	// It may be replaced before the first request.
	ChangedBy func(label string) (setting string)
	// TenantName names the tenant of a request, and does not create it. It may be replaced before the first request.
	TenantName func(*fasthttp.RequestCtx) string
	// Stores reports whether relabeling keeps a series. It may be replaced before the first request.
	Stores func(series.Labels) bool
	// SeveralWriters hears of an OpenTelemetry counter that several processes write. It may be replaced before the first request.
	SeveralWriters func(tenant string, s writers.Sighting)

	appender   Appender
	options    Options
	received   *gate        // compressed bodies; a request passes it before decoded
	decoded    *gate        // uncompressed bodies, then batches
	large      *gate        // in place of decoded, for one large request at a time; see claim.go
	parts      *gate        // what other nodes send here; see parts.go
	unpack     decompressor // of bodies read whole
	unpackers  unpackers    // of bodies read as streams
	buffers    sync.Pool    // *[]byte
	workers    sync.Pool    // *worker
	metrics    *metrics
	complaints *complaints
	arrivals   arrivals
	watched    func() *watchedSeries // made at its first use
	writers    func() *otlp.Writers  // likewise
	mixtures   mixtures
	spreader   millis.Spreader

	requestBytesMax int64        // bounds the unpacked body and the batch of one request together
	awaitingRoom    atomic.Int64 // bytes of decoded; see room.go
}

// worker is what decoding one request needs.
type worker struct {
	claim   claim
	batch   series.Batch
	decoder remotewrite.Decoder
	influx  influx.Decoder
	text    text.Decoder
	lines   jsonl.Decoder
	otlp    *otlp.Decoder
	nanos   []int32 // what the timestamps of the batch have lost; see millis.Spreader
}

func (w *worker) memoryBytes() int {
	return w.batch.MemoryBytes() + w.decoder.MemoryBytes() + w.influx.MemoryBytes() + w.text.MemoryBytes() + w.lines.MemoryBytes() +
		w.otlp.MemoryBytes() + 4*cap(w.nanos)
}

// New returns a Handler that stores through appender.
func New(appender Appender, options Options) *Handler {
	o := options.withDefaults()
	use := o.Memory.Use("writes")
	shared := use.Lasting()
	o.OTLP.Resources = otlp.NewResources(o.Memory.Use("OTLP resources"))
	newGate := func(limit int64) *gate {
		return &gate{limit: limit, waitingMax: o.WaitingMax, waitMax: o.WaitMax, after: o.After, shared: shared}
	}
	h := &Handler{
		ChangedBy:  func(string) string { return "" },
		Stores:     func(series.Labels) bool { return true },
		TenantName: func(*fasthttp.RequestCtx) string { return "" },
		watched:    sync.OnceValue(func() *watchedSeries { return new(watchedSeries) }),
		writers:    sync.OnceValue(func() *otlp.Writers { return new(otlp.Writers) }),
		appender:   appender,
		options:    o,
		received:   newGate(max(o.InFlightBytesMax/2, int64(o.BodyBytesMax))),
		decoded:    newGate(o.InFlightBytesMax),
		large:      newGate(1),
		parts:      newGate(o.InFlightBytesMax / 2),
		unpack:     newDecompressor(o.DecodedBytesMax),
		complaints: &complaints{log: o.Logger, now: o.Now, last: map[string]time.Time{}},
		unpackers:  unpackers{account: shared},

		SeveralWriters:  func(string, writers.Sighting) {},
		requestBytesMax: requestBytesMax(use),
	}
	h.received.reserve = h.received.limit / 8
	h.buffers.New = func() any { return new([]byte) }
	h.workers.New = func() any {
		w := &worker{claim: claim{handler: h, waiter: &roomWaiter{handler: h}}}
		h.renew(w)
		return w
	}
	h.metrics = newMetrics(o.Registerer, h.received, h.decoded, h.large, h.parts)
	h.mixtures.register(&h.options)
	return h
}

// renew gives w an empty batch and new decoders, which hold no memory.
func (h *Handler) renew(w *worker) {
	o := &h.options
	settings := o.OTLP
	settings.LabelRules = o.LabelRules
	settings.MemoryBytesMax = o.BatchBytesMax
	*w = worker{claim: w.claim, otlp: otlp.NewDecoder(settings)}
	w.otlp.ExtraBytes = sharedBytesMax
	w.otlp.Allowance.Ask = w.ask
	w.decoder.MemoryBytesMax = o.BatchBytesMax
	w.decoder.ExtraBytes = sharedBytesMax
	w.decoder.Allowance.Ask = w.ask
	w.lines.Rules = o.LabelRules
}

// Handle serves a remote write request.
func (h *Handler) Handle(ctx *fasthttp.RequestCtx) {
	a := &account{}
	p, err := h.remoteWrite(ctx, a)
	status, text := h.verdict(ctx, a, err)
	if status == fasthttp.StatusNoContent && a.standby != (Amounts{}) {
		status = fasthttp.StatusAccepted
	}
	if err == nil {
		a.tellMerged(ctx)
	}
	h.conclude(ctx, p, a, remoteWriteStatus(&ctx.Request.Header, status))
	replyRemoteWrite(ctx, p, a, text)
}

// remoteWrite carries out a remote write request.
func (h *Handler) remoteWrite(ctx *fasthttp.RequestCtx, a *account) (protocol, error) {
	if err := onlyPost(ctx); err != nil {
		return unknown, err
	}
	p, err := protocolOf(ctx.Request.Header.ContentType())
	if err != nil {
		return unknown, err
	}
	e, err := encodingOf(ctx.Request.Header.ContentEncoding(), p)
	if err != nil {
		return p, err
	}
	w := h.workers.Get().(*worker)
	defer h.putWorker(w)
	if err := h.fill(ctx, w, p, e, a); err != nil {
		return p, withTextHint(&ctx.Request.Header, err)
	}
	w.batch.Patience = h.arrivals.patienceOf(ctx)
	if SourceOf(ctx)&series.History != 0 { // An import has checked its times, or copies them from a store.
		return p, h.store(ctx, w, a, 0)
	}
	return p, h.store(ctx, w, a, time.Millisecond)
}

// store hands w's batch to the storage and adds to a what came of it, what the
// decoder refused included. Unit is that in which the timestamps were read.
func (h *Handler) store(ctx *fasthttp.RequestCtx, w *worker, a *account, unit time.Duration) error {
	b := &w.batch
	a.general += b.General
	var mistaken series.Refusals
	if h.options.Now().Year() > 1970 { // A clock that was never set gives such times to lines that have none.
		timeunit.Refuse(b, unit, &mistaken)
	}
	var stored series.Outcome
	if len(b.Rows) > 0 || len(b.Metadata) > 0 {
		var err error
		w.claim.offerWait(ctx)
		b.Source = SourceOf(ctx)
		b.Check = max(b.Check, CheckOf(ctx)) // The formats of lines ask for more.
		if stored, err = h.appender.Append(ctx, h.options.Tenant(ctx), b); err != nil {
			// The request comes again, and with it what the decoder refused.
			a.add(series.Refusals{}, stored)
			return err
		}
	}
	stored.Refused.Merge(mistaken)
	a.add(b.Refused, stored)
	return nil
}

// fill reads, decompresses and decodes the body into w's batch. A request that Forward takes is
// added to a, and leaves the batch empty.
func (h *Handler) fill(ctx *fasthttp.RequestCtx, w *worker, p protocol, e encoding, a *account) error {
	forced, err := h.forcedLabels(ctx)
	if err != nil {
		return err
	}
	tellImport(ctx, forced)
	expected, err := declaredBytes(ctx, h.options.BodyBytesMax)
	if err != nil {
		return err
	}
	raw := h.buffers.Get().(*[]byte)
	defer h.putBuffer(raw)
	body, held, err := h.readBody(ctx, raw, expected)
	defer func() { h.received.leave(held) }()
	if err != nil {
		return err
	}
	held = h.received.resize(held, int64(len(body)))
	if e == zstandard && !isZstd(body) {
		e = snappyBlock
	}
	sent, err := h.packedBlock(body, e)
	if err != nil {
		return err
	}
	return h.decodeWhole(ctx, w, sent, func(plain []byte) error {
		whole := Body{Version: int(p-version1) + 1, Plain: plain, Ask: w.decoder.Allowance.Ask}
		if e == snappyBlock {
			whole.Snappy = body
		}
		if len(forced) > 0 {
			buf := h.buffers.Get().(*[]byte)
			defer h.putBuffer(buf)
			labelled, err := h.labelBody(w, buf, whole, forced)
			if err != nil {
				return err
			}
			w.claim.body += len(labelled.Plain) // Both bodies are in memory while the batch grows.
			defer func() { w.claim.body = len(plain) }()
			if w.decoder.Replaced {
				if err := h.findMerges(ctx, w, whole, forced, a); err != nil {
					return err
				}
			}
			whole = labelled
		}
		w.claim.offerWait(ctx)
		if took, err := h.offer(ctx, whole, a); took {
			return err
		}
		if err := h.decode(ctx, w, p, whole.Plain); err != nil {
			return undecodable(err, remotewrite.ErrTooLarge)
		}
		h.decodedInto(w, &w.decoder.Allowance)
		return nil
	})
}

// decodedInto ends the decoding of a whole body: from here on the request holds only its batch.
func (h *Handler) decodedInto(w *worker, taken *series.Allowance) {
	h.metrics.decodeSeconds.Observe(h.options.Now().Sub(w.claim.entered).Seconds())
	w.claim.resize(int64(max(w.batch.MemoryBytes(), taken.Used())))
}

// sharedBytesMax is how much more than a multiple of its length a request may become: version 2
// and OTLP name a long label once, and each of their series has it.
const sharedBytesMax = 64 << 20

// decode decodes a request of remote write into w's batch.
func (h *Handler) decode(ctx *fasthttp.RequestCtx, w *worker, p protocol, plain []byte) error {
	w.batch.Recognize(h.options.Recognize(ctx))
	if p == version2 {
		return w.decoder.V2(&w.batch, plain, h.options.LabelRules)
	}
	return w.decoder.V1(&w.batch, plain, h.options.LabelRules)
}

func (h *Handler) putBuffer(b *[]byte) {
	if cap(*b) > h.options.RetainedBytesMax {
		*b = nil
	}
	h.buffers.Put(b)
}

func (h *Handler) putWorker(w *worker) {
	w.batch.Reset()
	if c := &w.claim; c.gate == h.large && c.held > h.requestBytesMax/2 {
		h.renew(w)
		runtime.GC() // or the next large request finds the memory of this one still in use
	}
	w.claim.leave()
	w.claim.await = nil
	if w.memoryBytes() <= 2*h.options.RetainedBytesMax {
		h.workers.Put(w)
	}
}
