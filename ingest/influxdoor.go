package ingest

import (
	"encoding/json"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/influx"
	"github.com/varve-db/varve/internal/strict"
)

// influxVersion is what senders of line protocol are told that they speak to.
const influxVersion = "1.8.0"

// Influx serves writes of InfluxDB's line protocol as version 1 takes them.
func (h *Handler) Influx(ctx *fasthttp.RequestCtx) {
	a := &account{}
	status, words := h.storeInflux(ctx, a)
	h.conclude(ctx, influxLines, a, influx1Status(status))
	replyInflux1(ctx, words)
}

// Influx2 serves writes of InfluxDB's line protocol as version 2 takes them.
func (h *Handler) Influx2(ctx *fasthttp.RequestCtx) {
	a := &account{}
	status, words := h.storeInflux(ctx, a)
	h.conclude(ctx, influxLines, a, status)
	replyInflux(ctx, words)
}

// storeInflux carries out a write, and returns the status and the words for it.
func (h *Handler) storeInflux(ctx *fasthttp.RequestCtx, a *account) (status int, words string) {
	err := h.streamed(ctx, a, func(w *worker) (lineFormat, error) {
		o, err := h.influxOptions(ctx)
		if err != nil {
			return lineFormat{}, err
		}
		w.influx.Begin(o)
		w.influx.Strings = 0
		return lineFormat{
			decode: w.influx.Line, split: influx.Split, open: never, warn: warnInflux, comments: true,
			nanos: &w.influx.Nanos, unit: o.Precision.Unit(),
		}, nil
	})
	status, words = h.verdict(ctx, a, err)
	if err == nil && !a.faultless() {
		words = "partial write: " + words // by which senders know not to repeat it
	}
	return status, words
}

// warnInflux names what InfluxDB would have kept of a write.
func warnInflux(ctx *fasthttp.RequestCtx, w *worker) {
	say := func(text string) { strict.Warn(&ctx.Response.Header, text) }
	if w.influx.Strings > 0 {
		say("string fields were skipped, because a sample is a number")
	}
	w.influx.Changed.Warn(say)
}

// influxOptions reads the parameters of a write.
func (h *Handler) influxOptions(ctx *fasthttp.RequestCtx) (influx.Options, error) {
	args := ctx.QueryArgs()
	now := h.options.Now()
	o := influx.Options{
		Database: string(args.Peek("db")), Policy: string(args.Peek("rp")), Rules: h.options.LabelRules,
		Now: now.UnixMilli(), NowNanos: int32(now.Nanosecond() % 1e6),
	}
	if o.Database == "" {
		o.Database = string(args.Peek("bucket"))
	}
	var err error
	if o.Precision, err = influx.ParsePrecision(string(args.Peek("precision"))); err != nil {
		return o, bad("precision: %w", err)
	}
	o.Labels, err = h.forcedLabels(ctx)
	return o, err
}

// replyInflux puts the words of an error into the body, where both versions of
// the protocol look for them.
func replyInflux(ctx *fasthttp.RequestCtx, words string) {
	ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
	if words == "" {
		return
	}
	reply := struct {
		Error   string `json:"error"`
		Code    string `json:"code"`
		Message string `json:"message"`
	}{words, influxCode(ctx.Response.StatusCode()), words}
	body, err := json.Marshal(reply)
	if err != nil {
		replyText(ctx, words) // impossible: these are strings
		return
	}
	ctx.SetContentType("application/json")
	ctx.SetBody(append(body, '\n'))
}

// influxCode is what version 2 calls a status.
func influxCode(status int) string {
	switch {
	case status == fasthttp.StatusUnauthorized:
		return "unauthorized"
	case status == fasthttp.StatusForbidden:
		return "forbidden"
	case status == fasthttp.StatusRequestEntityTooLarge:
		return "request too large"
	case status == fasthttp.StatusTooManyRequests:
		return "too many requests"
	case status == fasthttp.StatusServiceUnavailable:
		return "unavailable"
	case status >= fasthttp.StatusInternalServerError:
		return "internal error"
	}
	return "invalid"
}

// InfluxPing answers whether the server is there.
func (h *Handler) InfluxPing(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

// InfluxHealth answers as /health of version 2 does.
func (h *Handler) InfluxHealth(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
	ctx.SetContentType("application/json")
	ctx.SetBodyString(`{"name":"influxdb","message":"ready for queries and writes","status":"pass","checks":[],"version":"` + influxVersion + `"}` + "\n")
}
