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

// origin is what the headers of a request say about its samples.
type origin struct {
	source series.Source
	check  series.Check
}

type originKey struct{}

// ShareRequest lets several goroutines call SourceOf and CheckOf for a request. To read a header, fasthttp writes to the request.
func ShareRequest(ctx context.Context) {
	if q, ok := ctx.(*fasthttp.RequestCtx); ok {
		q.SetUserValue(originKey{}, origin{SourceOf(q), CheckOf(q)})
	}
}

// SourceOf returns the source of the samples of a request. That of an import has the flag series.History.
func SourceOf(ctx context.Context) series.Source {
	if shared, ok := ctx.Value(originKey{}).(origin); ok {
		return shared.source
	}
	if q, ok := ctx.(*fasthttp.RequestCtx); ok && len(q.Request.Header.Peek(remotewrite.HeaderImport)) > 0 {
		return series.FromClient | series.History
	}
	return series.FromClient
}

// CheckOf returns how the samples of a request of remote write or OTLP are checked for duplicates.
func CheckOf(ctx context.Context) series.Check {
	if shared, ok := ctx.Value(originKey{}).(origin); ok {
		return shared.check
	}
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
