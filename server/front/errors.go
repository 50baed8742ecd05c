package front

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/server/config"
)

// Here are all HTTP codes that the server itself answers; those of the data
// paths are chosen by their handlers.

// ErrorKind is the errorType of Prometheus's API.
type ErrorKind string

// The kinds of errors.
const (
	KindBadData     ErrorKind = "bad_data"
	KindUnavailable ErrorKind = "unavailable"
	KindInternal    ErrorKind = "internal"
	// Not Prometheus's, which leaves who may ask to others.
	kindUnauthorized ErrorKind = "unauthorized"
	kindForbidden    ErrorKind = "forbidden"
)

func (k ErrorKind) code() int {
	switch k {
	case KindBadData:
		return fasthttp.StatusBadRequest
	case KindUnavailable:
		return fasthttp.StatusServiceUnavailable
	}
	return fasthttp.StatusInternalServerError
}

// FailAPI answers in the notation of Prometheus's API.
func FailAPI(ctx *fasthttp.RequestCtx, kind ErrorKind, message string) {
	FailAPICode(ctx, kind.code(), kind, message)
}

// FailAPICode is FailAPI with a status code of its own.
func FailAPICode(ctx *fasthttp.RequestCtx, code int, kind ErrorKind, message string) {
	body, err := json.Marshal(map[string]string{"status": "error", "errorType": string(kind), "error": message})
	if err != nil {
		body = []byte(`{"status":"error","errorType":"internal","error":"internal error"}`)
	}
	ctx.SetStatusCode(code)
	ctx.SetContentType("application/json")
	ctx.SetBody(body)
}

// SucceedAPI answers data in the notation of Prometheus's API.
func SucceedAPI(ctx *fasthttp.RequestCtx, data any) { SucceedWarning(ctx, data, nil) }

// SucceedWarning is SucceedAPI for a response that may lack something.
func SucceedWarning(ctx *fasthttp.RequestCtx, data any, warnings []string) {
	envelope := map[string]any{"status": "success", "data": data}
	if len(warnings) > 0 {
		envelope["warnings"] = warnings
	}
	body, err := json.Marshal(envelope)
	if err != nil {
		FailAPI(ctx, KindInternal, err.Error())
		return
	}
	ctx.SetContentType("application/json")
	ctx.SetBody(body)
}

// AnswerAPI answers what serve returns in the notation of Prometheus's API, or with 204 if that is nothing.
func AnswerAPI(serve func(*fasthttp.RequestCtx) (any, *api.Refusal)) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		switch data, refused := serve(ctx); {
		case refused == nil && data == nil:
			ctx.SetStatusCode(fasthttp.StatusNoContent)
		case refused == nil:
			SucceedAPI(ctx, data)
		default:
			failRefused(ctx, refused)
		}
	}
}

func failRefused(ctx *fasthttp.RequestCtx, r *api.Refusal) {
	if r.Status == fasthttp.StatusServiceUnavailable {
		ComeAgain(ctx, r.Message)
	} else {
		FailAPICode(ctx, r.Status, ErrorKind(r.Kind), r.Message)
	}
}

// FailText answers with a line of text.
func FailText(ctx *fasthttp.RequestCtx, code int, message string) {
	ctx.SetStatusCode(code)
	ctx.SetContentType("text/plain; charset=utf-8")
	ctx.SetBodyString(message + "\n")
}

func wrongMethod(ctx *fasthttp.RequestCtx, allowed string) {
	ctx.Response.Header.Set("Allow", allowed)
	FailText(ctx, fasthttp.StatusMethodNotAllowed, "405 method not allowed, use "+allowed)
}

// Forbidden answers 403 with a line of text.
func Forbidden(ctx *fasthttp.RequestCtx, message string) {
	FailText(ctx, fasthttp.StatusForbidden, message)
}

// refusal is why the server does not let a request reach its handler.
type refusal struct {
	code    int
	kind    ErrorKind
	message string
}

func tooLarge(limit uint64) *refusal {
	return &refusal{fasthttp.StatusRequestEntityTooLarge, KindBadData, "the request's body is larger than " + config.FormatSize(limit)}
}

// refuse answers a request of a route that does not reach its handler. The connection
// ends with it, since a body may be on its way that nobody reads.
func refuse(ctx *fasthttp.RequestCtx, r *api.Route, why *refusal) {
	ctx.SetConnectionClose()
	if why.code == fasthttp.StatusServiceUnavailable {
		ComeAgain(ctx, why.message)
	} else {
		FailAPICode(ctx, why.code, why.kind, why.message)
	}
	if r.Reword != nil {
		r.Reword(ctx, why.message)
	}
}

// RetryAfter is what refused writers are told to wait.
const RetryAfter = 5 * time.Second

// ComeAgain refuses a request that may be right. It is always 503: Prometheus, as it
// comes, drops samples that are answered 429.
func ComeAgain(ctx *fasthttp.RequestCtx, reason string) {
	ctx.Response.Header.Set("Retry-After", strconv.Itoa(int(RetryAfter/time.Second)))
	FailAPI(ctx, KindUnavailable, reason)
}

// failRequest answers a request that could not be read.
func failRequest(ctx *fasthttp.RequestCtx, err error) {
	var small *fasthttp.ErrSmallBuffer
	var network net.Error
	switch {
	case errors.As(err, &small):
		FailText(ctx, fasthttp.StatusRequestHeaderFieldsTooLarge,
			"the request's line and headers are too large: raise http.max-header-bytes, or send the parameters by POST")
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		FailText(ctx, fasthttp.StatusRequestEntityTooLarge, "the request's body is too large")
	case errors.As(err, &network) && network.Timeout():
		ComeAgain(ctx, "the request did not arrive in time, send it again")
	default:
		FailText(ctx, fasthttp.StatusBadRequest, "the request is malformed")
	}
	setSecurityHeaders(ctx)
}

// AnswerLine is AnswerAPI for routes that people call by hand: the status comes first, and a line feed last.
func AnswerLine(serve func(*fasthttp.RequestCtx) (any, *api.Refusal)) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		data, refused := serve(ctx)
		if refused != nil {
			failRefused(ctx, refused)
			return
		}
		text, _ := json.Marshal(data) // No field can fail.
		api.Send(ctx, fasthttp.StatusOK, fmt.Appendf(nil, `{"status":"success","data":%s}`+"\n", text))
	}
}

// SendJSON answers v without Prometheus's envelope.
func SendJSON(ctx *fasthttp.RequestCtx, v any) {
	body, err := json.Marshal(v)
	if err != nil {
		FailAPI(ctx, KindInternal, err.Error())
		return
	}
	ctx.SetContentType("application/json")
	ctx.SetBody(append(body, '\n'))
}
