package fromgrafana

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/web/views"
)

// turnWait is how long a conversion waits for those before it.
const turnWait = 20 * time.Second

// Handler answers the requests that import a dashboard.
type Handler struct {
	views views.Handler
	parse func(string) (parser.Expr, error)
	turn  chan struct{} // held during a conversion, since the server's charge for a compressed body is a guess
}

// NewHandler returns a Handler that checks queries with parse.
func NewHandler(saved views.Handler, parse func(string) (parser.Expr, error)) *Handler {
	return &Handler{views: saved, parse: parse, turn: make(chan struct{}, 1)}
}

// Import converts and stores the dashboard in the body, and answers with a Report.
func (h *Handler) Import(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	who := h.views.Caller(ctx)
	if refusal := who.CheckEditor(); refusal != nil {
		return nil, refusal
	}
	var wrong error
	args := ctx.QueryArgs()
	dryRun := api.Argument(args, "dry_run", strconv.ParseBool, &wrong)
	overwrite := api.Argument(args, "overwrite", strconv.ParseBool, &wrong)
	if wrong != nil {
		return nil, api.BadRequest("%v", wrong)
	}
	result, refusal := h.convert(ctx.Request.Body(), string(args.Peek("name")))
	if refusal != nil {
		return nil, refusal
	}
	report := result.Report
	report.DryRun = dryRun
	in := views.Import{View: result.View, Origin: result.Origin, Overwrite: overwrite, DryRun: dryRun}
	done, refusal := h.views.Import(who, in)
	report.Action = done.Action
	report.RenamedFrom = done.RenamedFrom
	return report, refusal
}

func (h *Handler) convert(file []byte, name string) (Result, *api.Refusal) {
	wait, cancel := context.WithTimeout(context.Background(), turnWait)
	defer cancel()
	if !sleep.Lock(wait, h.turn) {
		return Result{}, api.Unavailable("other imports of dashboards have taken more than %s", turnWait)
	}
	defer func() { <-h.turn }()
	result, err := Convert(file, Options{Name: name, Parse: h.parse})
	if err != nil {
		return Result{}, api.BadRequest("%v", err)
	}
	return result, nil
}
