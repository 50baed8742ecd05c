package server

import (
	"bytes"
	"errors"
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
	if r.bodyBytesMax == bodyless && hasForm(ctx) {
		return errors.New("this request reads no form in its body: put parameters into the URL")
	}
	return rule.CheckQuery(ctx.QueryArgs())
}

// hasForm tells parameters from the {} that some clients send with every POST.
func hasForm(ctx *fasthttp.RequestCtx) bool {
	return bytes.HasPrefix(ctx.Request.Header.ContentType(), []byte("application/x-www-form-urlencoded")) &&
		bytes.IndexByte(ctx.Request.Body(), '=') > 0
}

// hasOldNodes reports whether a member may be of a release that takes a next for a key.
func (c *clustered) hasOldNodes() bool { return c != nil && c.AllMend() != nil }
