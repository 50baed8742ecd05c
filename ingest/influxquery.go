package ingest

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/valyala/fasthttp"
)

// Varve accepts writes in InfluxDB's line protocol, but does not run InfluxQL. Clients such as Telegraf still send
// CREATE DATABASE or SHOW DATABASES to /query before they write. This file answers them, so that they go on to write.

// refusedStatements are the InfluxQL statements that read or delete data. They get an error with advice, because an
// empty success would mislead the user. Each pattern matches at the start of the query, or after a semicolon.
var refusedStatements = []struct {
	begins *regexp.Regexp
	advice string
}{
	{regexp.MustCompile(`(?i)(^|;)\s*(SELECT|EXPLAIN|SHOW\s+(SERIES|MEASUREMENTS?|TAG|FIELD))\b`), "query with PromQL at /api/v1/query"},
	{regexp.MustCompile(`(?i)(^|;)\s*(DELETE|DROP)\b`), "nothing was deleted; delete series at /api/v1/admin/tsdb/delete_series"},
}

// InfluxQuery serves /query and /influx/query. CREATE DATABASE succeeds and does nothing, because a write may name any
// database. Every other statement that is not refused gets the answer to SHOW DATABASES, with one placeholder name.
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
