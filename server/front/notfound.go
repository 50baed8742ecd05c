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
		message += ": Varve is not a Pushgateway. POST the same text to /api/v1/import/prometheus?extra_label=job=NAME"
	}
	FailText(ctx, fasthttp.StatusNotFound, message)
}
