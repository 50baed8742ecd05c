package ingest

import (
	"context"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
)

// importing gives the requests of an import route the header of an import.
func importing(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		ctx.Request.Header.Set(remotewrite.HeaderImport, "true")
		handle(ctx)
	}
}

// SourceOf returns the source of the samples of a request. That of an import has the flag series.History.
func SourceOf(ctx context.Context) series.Source {
	if q, ok := ctx.(*fasthttp.RequestCtx); ok && len(q.Request.Header.Peek(remotewrite.HeaderImport)) > 0 {
		return series.FromClient | series.History
	}
	return series.FromClient
}

// CheckOf returns how the samples of a request of remote write or OTLP are checked for duplicates.
func CheckOf(ctx context.Context) series.Check {
	q, ok := ctx.(*fasthttp.RequestCtx)
	if !ok { // Another node has passed on the request of an HA pair.
		return series.CheckNewest
	}
	switch kind := q.Request.Header.Peek(remotewrite.HeaderImport); {
	case string(kind) == remotewrite.ImportChecked:
		return series.CheckStored
	case len(kind) > 0, len(q.Request.Header.Peek(remotewrite.HeaderForwardedBy)) > 0:
		return series.CheckNone
	}
	return series.CheckNewest
}
