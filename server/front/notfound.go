package front

import (
	"strings"

	"github.com/valyala/fasthttp"
)

// NotFound answers a request that has no route. For the usual mistakes it names the right path.
func NotFound(ctx *fasthttp.RequestCtx) {
	message := "404 page not found"
	switch path := string(ctx.Path()); {
	case path == "/kv" || strings.HasPrefix(path, "/kv/"):
		message += ": a key is at /kv/v1/KEYSPACE/KEY, /kv/v1/KEYSPACE lists keys, and /kv/spaces lists keyspaces. See docs/reference/API.md"
	case strings.Contains(path, "/metrics/job/") || strings.Contains(path, "/metrics/job@base64/"):
		// A Pushgateway's client appends this to any URL that it is given.
		message += ": give a Pushgateway's client the URL that ends with /api/v1/import/prometheus"
	case strings.HasSuffix(path, "/v1/traces") || strings.HasSuffix(path, "/v1/logs"):
		// An SDK with one endpoint sends all three signals there.
		message += ": Varve stores only metrics. Send traces and logs elsewhere, or set OTEL_TRACES_EXPORTER=none and OTEL_LOGS_EXPORTER=none"
	case strings.HasSuffix(strings.TrimSuffix(path, "/"), "/otlp"):
		message += ": OTLP goes to /api/v1/otlp/v1/metrics"
	case path == "/api/v2/alerts" || path == "/api/v2/silences":
		message += ": the Alertmanager's API begins with /alertmanager"
	}
	FailText(ctx, fasthttp.StatusNotFound, message)
}
