package alertmanager

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
)

const (
	// Path is the prefix of the Alertmanager's routes.
	Path       = "/alertmanager"
	requestMax = 30 * time.Second
	// concurrency bounds the requests that are served at once; others wait.
	concurrency = 8
)

// Handle is Serve for a request below Path. The caller must bound the body.
func (s *Service) Handle(id series.TenantID, ctx *fasthttp.RequestCtx) {
	limited, cancel := context.WithTimeout(context.Background(), requestMax)
	defer cancel()
	if !sleep.Lock(limited, s.serving) {
		Fail(ctx, fasthttp.StatusServiceUnavailable, errBusy.Error())
		return
	}
	defer func() { <-s.serving }()
	request, err := convertRequest(limited, ctx)
	if err != nil {
		Fail(ctx, fasthttp.StatusBadRequest, err.Error())
		return
	}
	w := bufferedResponse{ctx, http.Header{}}
	// A request that was refused keeps its answer, whatever the state of the store.
	if err := s.Serve(id, w, request); err != nil && ctx.Response.StatusCode() == fasthttp.StatusOK {
		Fail(ctx, fasthttp.StatusServiceUnavailable, err.Error())
		return
	}
	for name := range w.header {
		ctx.Response.Header.Set(name, w.header.Get(name))
	}
}

// convertRequest converts a request. The API knows only JSON, so a body is taken for
// JSON whatever its Content-Type says.
func convertRequest(ctx context.Context, from *fasthttp.RequestCtx) (*http.Request, error) {
	method := string(from.Method())
	if from.IsHead() {
		method = http.MethodGet
	}
	target := url.URL{Path: strings.TrimPrefix(string(from.Path()), Path), RawQuery: string(from.URI().QueryString())}
	body, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), from.PostBody())
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, target.String(), bytes.NewReader(body))
	if err == nil {
		request.Header.Set("Content-Type", "application/json")
	}
	return request, err
}

// Fail answers an error as Alertmanager does: with a JSON string.
func Fail(ctx *fasthttp.RequestCtx, code int, message string) {
	body, _ := json.Marshal(message) // every string can be encoded
	ctx.SetStatusCode(code)
	ctx.SetContentType("application/json")
	ctx.SetBody(body)
}

// bufferedResponse is an http.ResponseWriter that sends nothing before the handler returns.
type bufferedResponse struct {
	ctx    *fasthttp.RequestCtx
	header http.Header
}

func (w bufferedResponse) Header() http.Header         { return w.header }
func (w bufferedResponse) WriteHeader(code int)        { w.ctx.SetStatusCode(code) }
func (w bufferedResponse) Write(p []byte) (int, error) { return w.ctx.Write(p) }
