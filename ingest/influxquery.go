package ingest

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/valyala/fasthttp"
)

// refusedStatements are the InfluxQL statements that read or delete data. A success would be a false answer.
var refusedStatements = []struct {
	begins *regexp.Regexp
	advice string
}{
	{regexp.MustCompile(`(?i)(^|;)\s*(SELECT|EXPLAIN|SHOW\s+(SERIES|MEASUREMENTS?|TAG|FIELD))\b`), "query with PromQL at /api/v1/query"},
	{regexp.MustCompile(`(?i)(^|;)\s*(DELETE|DROP)\b`), "nothing was deleted; delete series at /api/v1/admin/tsdb/delete_series"},
}

// InfluxQuery answers what senders ask before they write: whether a database is
// there, or that it be made. There is one of every name.
func (h *Handler) InfluxQuery(ctx *fasthttp.RequestCtx) {
	ctx.Response.Header.Set("X-Influxdb-Version", influxVersion)
	ctx.SetContentType("application/json")
	q := ctx.FormValue("q")
	for _, s := range refusedStatements {
		if s.begins.Match(q) { // InfluxDB reports the error of a statement with the status 200.
			ctx.SetBodyString(fmt.Sprintf(`{"results":[{"statement_id":0,"error":%q}]}`+"\n", "Varve does not run InfluxQL: "+s.advice))
			return
		}
	}
	if strings.HasPrefix(strings.ToUpper(strings.Join(strings.Fields(string(q)), " ")), "CREATE DATABASE") {
		ctx.SetBodyString(`{"results":[{"statement_id":0}]}` + "\n")
		return
	}
	ctx.SetBodyString(`{"results":[{"statement_id":0,"series":[{"name":"databases","columns":["name"],"values":[["_internal"]]}]}]}` + "\n")
}
