package ingest

import (
	"cmp"

	"github.com/valyala/fasthttp"
)

// influx3Precisions are the names that version 3 adds to the precisions.
var influx3Precisions = map[string]string{"second": "s", "millisecond": "ms", "microsecond": "us", "nanosecond": "ns"}

// Influx3 serves writes of InfluxDB's line protocol as version 3 takes them. Without a precision, the size of
// each timestamp tells its unit.
func (h *Handler) Influx3(ctx *fasthttp.RequestCtx) {
	args := ctx.QueryArgs()
	precision := string(args.Peek("precision"))
	args.Set("precision", cmp.Or(influx3Precisions[precision], precision, "auto"))
	h.Influx2(ctx)
}
