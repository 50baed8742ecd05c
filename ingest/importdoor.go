package ingest

import (
	"mime"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/text"
)

// ImportText serves samples as they are exposed to scrapers: Prometheus's text
// format, or OpenMetrics when Content-Type says so.
func (h *Handler) ImportText(ctx *fasthttp.RequestCtx) {
	h.importLines(ctx, expositionText, func(w *worker) (lineFormat, error) { return h.beginText(ctx, w) })
}

// beginText reads the parameters of a request with text.
func (h *Handler) beginText(ctx *fasthttp.RequestCtx, w *worker) (lineFormat, error) {
	o, err := exposition(ctx)
	if err != nil {
		return lineFormat{}, err
	}
	o.Rules = h.options.LabelRules
	if o.Labels, err = h.forcedLabels(ctx); err != nil {
		return lineFormat{}, err
	}
	if o.Timestamp, err = h.timestampParam(ctx); err != nil {
		return lineFormat{}, err
	}
	w.text.Begin(o)
	f := lineFormat{decode: w.text.Line, split: splitLines, open: w.text.Open, comments: true}
	if o.OpenMetrics {
		f.nanos = &w.text.Nanos
	}
	return f, nil
}

// ImportLines serves series as JSON, one a line, as the export writes them.
func (h *Handler) ImportLines(ctx *fasthttp.RequestCtx) {
	h.importLines(ctx, jsonLines, func(w *worker) (lineFormat, error) {
		var err error
		if w.lines.Labels, err = h.forcedLabels(ctx); err != nil {
			return lineFormat{}, err
		}
		if w.lines.NullIsNaN, err = nullIsNaN(ctx); err != nil {
			return lineFormat{}, err
		}
		return lineFormat{decode: w.lines.Line, split: splitLines, open: never, unit: time.Millisecond}, nil
	})
}

// importLines serves a format of lines whose answers are plain text.
func (h *Handler) importLines(ctx *fasthttp.RequestCtx, p protocol, begin func(*worker) (lineFormat, error)) {
	a := &account{}
	err := h.streamed(ctx, a, begin)
	status, words := h.verdict(ctx, a, err)
	h.conclude(ctx, p, a, status)
	replyText(ctx, words)
}

// exposition tells which format of text the body is in. Types that say nothing,
// such as that of a form, which curl sends unasked, are Prometheus's.
func exposition(ctx *fasthttp.RequestCtx) (text.Options, error) {
	contentType := string(ctx.Request.Header.ContentType())
	media, params, err := mime.ParseMediaType(contentType)
	switch {
	case err != nil, media == "":
		return text.Options{}, nil
	case media == "application/openmetrics-text":
		version, _, _ := strings.Cut(params["version"], ".")
		major, _ := strconv.Atoi(version) // without a number it is the oldest
		if major > 2 {
			return text.Options{}, unsupported("version %q of OpenMetrics is not supported, 1.0.0 and 2.0.0 are", params["version"])
		}
		return text.Options{OpenMetrics: true, Version2: major == 2}, nil
	case media == "application/vnd.google.protobuf", media == mediaType:
		return text.Options{}, unsupported("content type %q is not supported, text/plain and application/openmetrics-text are", contentType)
	}
	return text.Options{}, nil
}
