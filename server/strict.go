package server

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"
)

// foreignPaths are the routes of Prometheus, VictoriaMetrics, Alertmanager, Mimir and Go, whose
// clients send parameters that Varve has no use for. A path that ends in * is a prefix.
var foreignPaths = []string{
	"/-/*", "/metrics", "/version", "/federate", "/alertmanager*", "/config/v1/rules*", "/debug/pprof/*",
	"/api/v1/query", "/api/v1/query_range", "/api/v1/query_exemplars", "/api/v1/format_query", "/api/v1/parse_query",
	"/api/v1/series", "/api/v1/labels", "/api/v1/label/*", "/api/v1/metadata", "/api/v1/read", "/api/v1/export",
	"/api/v1/targets*", "/api/v1/scrape_pools", "/api/v1/rules", "/api/v1/alerts", "/api/v1/alertmanagers", "/api/v1/features",
	"/api/v1/status/buildinfo", "/api/v1/status/runtimeinfo", "/api/v1/status/flags", "/api/v1/status/config",
	"/api/v1/status/tsdb", "/api/v1/status/tsdb/blocks",
	"/api/v1/admin/tsdb/snapshot", "/api/v1/admin/tsdb/delete_series", "/api/v1/admin/tsdb/clean_tombstones",
}

func isForeign(path string) bool {
	return slices.ContainsFunc(foreignPaths, func(foreign string) bool {
		prefix, open := strings.CutSuffix(foreign, "*")
		return path == foreign || open && strings.HasPrefix(path, prefix)
	})
}

// understand refuses a request of which the handler would ignore a part. It allocates nothing
// for a request that passes.
func (r *route) understand(ctx *fasthttp.RequestCtx) error {
	rule := r.accepts
	if r.acceptsBy != nil {
		rule = r.acceptsBy(ctx)
	}
	if ctx.IsOptions() || r.foreign && !rule.Conditional() {
		return nil
	}
	if err := rule.CheckHeaders(&ctx.Request.Header); err != nil || r.foreign {
		return err
	}
	if (r.bodyBytesMax == bodyless || !rule.ReadsBody(&ctx.Request.Header)) && hasBody(ctx) {
		return errors.New("this request reads no body: leave it out, and put parameters into the URL")
	}
	return rule.CheckQuery(ctx.QueryArgs())
}

// hasBody reports whether the body says more than the {} that some clients always send.
func hasBody(ctx *fasthttp.RequestCtx) bool {
	const chunked, emptyBytesMax = -1, 64
	if length := ctx.Request.Header.ContentLength(); length <= 0 && length != chunked {
		return false
	}
	if stream := ctx.RequestBodyStream(); stream != nil {
		start, err := io.ReadAll(io.LimitReader(stream, emptyBytesMax+1))
		if err != nil || len(start) > emptyBytesMax {
			ctx.SetConnectionClose() // the rest is not read
			return true
		}
		ctx.Request.SetBodyRaw(start)
	}
	body := ctx.Request.Body()
	if len(body) > emptyBytesMax {
		return true
	}
	body = bytes.Join(bytes.Fields(body), nil)
	return len(body) > 0 && string(body) != "{}"
}

// hasOldNodes reports whether a member may be of a release that takes a next for a key.
func (c *clustered) hasOldNodes() bool { return c != nil && c.AllMend() != nil }
