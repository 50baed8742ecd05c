package ingest

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/ingest/csv"
)

// ImportCSV serves rows of cells; the parameter format says what their columns are, as
// in VictoriaMetrics.
func (h *Handler) ImportCSV(ctx *fasthttp.RequestCtx) {
	h.importLines(ctx, csvRows, func(*worker) (lineFormat, error) {
		o := csv.Options{Rules: h.options.LabelRules}
		var err error
		if o.Columns, err = csv.ParseFormat(string(ctx.QueryArgs().Peek("format"))); err != nil {
			return lineFormat{}, bad("%w", err)
		}
		if o.Labels, err = h.forcedLabels(ctx); err != nil {
			return lineFormat{}, err
		}
		if o.Now, err = h.timestampParam(ctx); err != nil {
			return lineFormat{}, err
		}
		var d csv.Decoder // few send tables: it is not kept
		d.Begin(o)
		return lineFormat{
			decode: d.Line, split: csv.Split, open: never, end: d.End, rows: true, nanos: &d.Nanos, unit: csv.TimeUnit(o.Columns),
		}, nil
	})
}
