package ingest

import (
	"bytes"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/otlp"
)

// A sender decides by the status alone whether it sends a request again or gives it up,
// each kind of sender by rules of its own: docs/reference/BEHAVIOUR.md lists them.
// The functions here turn the status that an answer should have into the one
// on which the senders of a door do what it means.

// headerVersion is set by all that send remote write as its specification asks.
const headerVersion = "X-Prometheus-Remote-Write-Version"

// remoteWriteStatus is for the doors of remote write.
func remoteWriteStatus(request *fasthttp.RequestHeader, status int) int {
	switch status {
	case fasthttp.StatusTooManyRequests:
		// Prometheus, and all that have its code, drop what is answered so.
		if len(request.Peek(headerVersion)) > 0 {
			return fasthttp.StatusServiceUnavailable
		}
	case fasthttp.StatusRequestEntityTooLarge, fasthttp.StatusBadRequest:
		// VictoriaMetrics's agent repeats what is answered 413 for ever. After a 400 to
		// zstd it sends nothing but snappy until it is started again; it gives up what is
		// answered 409.
		if isEncoding(request, "zstd") {
			return fasthttp.StatusConflict
		}
		return fasthttp.StatusBadRequest
	}
	return status
}

// influx1Status is for the door of InfluxDB 1: Telegraf's output for it drops whatever
// is answered 4xx.
func influx1Status(status int) int {
	if status == fasthttp.StatusTooManyRequests {
		return fasthttp.StatusServiceUnavailable
	}
	return status
}

// otlpStatus is for the door of OTLP, whose senders give up what is answered 500.
func otlpStatus(status int) int {
	if status == fasthttp.StatusInternalServerError {
		return fasthttp.StatusServiceUnavailable
	}
	return status
}

func isEncoding(request *fasthttp.RequestHeader, name string) bool {
	return bytes.EqualFold(bytes.TrimSpace(request.ContentEncoding()), []byte(name))
}

// The functions below change an answer that the server gave in place of a door into one
// that the door's senders understand. The answer is in ctx, and words say why.

func rewordRemoteWrite(ctx *fasthttp.RequestCtx, _ string) {
	ctx.SetStatusCode(remoteWriteStatus(&ctx.Request.Header, ctx.Response.StatusCode()))
}

func rewordInflux1(ctx *fasthttp.RequestCtx, words string) {
	ctx.SetStatusCode(influx1Status(ctx.Response.StatusCode()))
	replyInflux1(ctx, words)
}

func rewordOTLP(ctx *fasthttp.RequestCtx, words string) {
	asJSON, _ := otlpType(ctx) // of what is neither, protobuf is the better guess
	failOTLP(ctx, asJSON, words)
}

// failOTLP puts the error that ctx has the status of into the body.
func failOTLP(ctx *fasthttp.RequestCtx, asJSON bool, words string) {
	code := otlpCode(ctx.Response.StatusCode())
	if asJSON {
		ctx.SetContentType(jsonType)
		ctx.SetBody(otlp.AppendStatusJSON(nil, code, words))
		return
	}
	ctx.SetContentType(mediaType)
	ctx.SetBody(otlp.AppendStatus(nil, code, words))
}

// replyInflux1 is replyInflux for the door of InfluxDB 1. Telegraf's output for it drops
// what is answered 4xx, but only if the body is JSON; otherwise it takes the answer for
// that of something on the way, and keeps the points. So it should where the points are
// right and only the sender is not let in.
func replyInflux1(ctx *fasthttp.RequestCtx, words string) {
	switch ctx.Response.StatusCode() {
	case fasthttp.StatusUnauthorized, fasthttp.StatusForbidden:
		ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
		replyText(ctx, words)
	default:
		// By these words, which may be from a line that is quoted, it makes the database
		// and sends the same again.
		replyInflux(ctx, strings.ReplaceAll(words, "database not found", "database-not-found"))
	}
}
