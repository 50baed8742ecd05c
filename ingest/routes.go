package ingest

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
)

// The paths that the server has to know.
const (
	OTLPPath   = "/api/v1/otlp/v1/metrics"
	ThanosPath = "/api/v1/receive"
)

// Routes lists all doors. Paths that end the same are the same door, mounted
// where senders built for other servers look for it.
func (h *Handler) Routes() (all []api.Route) {
	write := func(methods string, handle fasthttp.RequestHandler, reword func(*fasthttp.RequestCtx, string), paths ...string) {
		route := api.Route{Needs: api.Write, Runs: api.AtLeader, Foreign: true, Reword: reword}.ForRestricted() // see forced.go
		for _, path := range paths {
			all = append(all, route.On(methods, path, handle))
		}
	}
	write("POST", h.Handle, rewordRemoteWrite, "/api/v1/write", "/api/v1/push", "/api/prom/push", ThanosPath)
	write("POST", h.OTLP, rewordOTLP, OTLPPath, "/otlp/v1/metrics", "/opentelemetry/v1/metrics", "/v1/metrics")
	write("POST", h.Influx, rewordInflux1, "/write", "/influx/write")
	write("POST", h.Influx2, replyInflux, "/api/v2/write", "/influx/api/v2/write")
	write("POST", h.Influx3, replyInflux, "/api/v3/write_lp")
	write("GET POST", h.InfluxQuery, nil, "/query", "/influx/query")
	write("POST PUT", importing(h.ImportText), nil, "/api/v1/import/prometheus")
	write("POST PUT", importing(h.Push), nil, pushPath+"*")
	write("POST PUT", importing(h.ImportLines), nil, "/api/v1/import")
	write("POST PUT", importing(h.ImportCSV), nil, "/api/v1/import/csv")
	// Scripts for VictoriaMetrics call this after they have written history. Here the write itself outdates cached results.
	reset := api.Route{Needs: api.Write, Runs: api.Here, Foreign: true}.ForRestricted()
	all = append(all, reset.On("GET POST", "/internal/resetRollupResultCache", func(*fasthttp.RequestCtx) {}))
	probe := api.Route{Needs: api.Public, Runs: api.AfterBarrier, Foreign: true}
	for _, prefix := range []string{"", "/influx"} {
		all = append(all, probe.On("GET", prefix+"/ping", h.InfluxPing), probe.On("GET", prefix+"/health", h.InfluxHealth))
	}
	return all
}
