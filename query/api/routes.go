package api

import (
	"context"
	"strings"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/strict"
)

// These routes also take a form, which only their handlers read.
var (
	explainRule = strict.Parameters("query time start end step execute timeout lookback_delta limit stats histograms nocache executor " +
		"max_source_resolution partial")
	previewRule = strict.Parameters("match[] start end timeout partial")
)

// Routes lists the endpoints. What is not listed does not exist.
func (a *API) Routes() []door.Route {
	const read, get = "GET POST OPTIONS", "GET OPTIONS"
	query := door.Route{Needs: door.Read, Runs: door.AfterBarrier, Foreign: true}
	leader := query.At(door.AtLeader) // Only the leader scrapes and evaluates rules.
	status := query.At(door.Here)
	ownStatus := door.Route{Needs: door.Read, Runs: door.Here}
	admin := door.Route{Needs: door.Admin, Runs: door.AtLeader}
	preview := door.Route{Needs: door.Admin, Runs: door.AtLeader, Accepts: previewRule}
	tsdb := door.Route{Needs: door.Admin, Runs: door.AtLeader, Foreign: true}
	v1 := func(r door.Route, methods, path string, f func(context.Context, *call) (answer, error)) door.Route {
		return r.On(methods, "/api/v1"+path, a.json(endpoint(path), f))
	}
	change := func(r door.Route, path string, f func(context.Context, *call) error) door.Route {
		return r.On("POST PUT", "/api/v1"+path, a.serve(endpoint(path), f, failJSON))
	}
	return []door.Route{
		v1(query, read, "/query", a.query),
		v1(query, read, "/query_range", a.queryRange),
		v1(door.Route{Needs: door.Read, Runs: door.AfterBarrier, Accepts: explainRule}, read, "/query_explain", a.queryExplain),
		v1(query, read, "/query_exemplars", a.queryExemplars),
		v1(query, read, "/format_query", a.formatQuery),
		v1(query, read, "/parse_query", a.parseQuery),
		v1(query, read, "/labels", a.labelNames),
		v1(query, read, "/label/{name}/values", a.labelValues),
		v1(query, read, "/series", a.series),
		v1(query, get, "/metadata", a.metadata),
		v1(leader, get, "/scrape_pools", a.scrapePools),
		v1(leader, get, "/targets", a.targets),
		v1(leader, get, "/targets/metadata", a.targetMetadata),
		v1(query, get, "/alertmanagers", a.listAlertmanagers),
		v1(leader, get, "/rules", a.rules),
		v1(leader, get, "/alerts", a.alerts),
		v1(query, get, "/features", a.features),
		v1(status, read, "/status/buildinfo", a.buildInfo),
		v1(status, get, "/status/runtimeinfo", a.runtimeInfo),
		v1(status, get, "/status/flags", a.flags),
		v1(status, get, "/status/config", a.config),
		v1(status, get, "/status/tsdb", a.cardinality),
		v1(ownStatus.Accepting("date compare match[] label sort limit timeout partial"), get, "/status/cardinality", a.dailyCardinality),
		v1(ownStatus.Accepting("partial"), get, "/status/cardinality/days", a.storedDays),
		v1(ownStatus, get, "/status/active_queries", a.activeQueries),
		v1(admin.At(door.Here).Accepting("id"), "DELETE", "/status/active_queries", a.endQuery),
		v1(ownStatus.Accepting("sort limit"), get, "/status/query_ledger", a.queryLedger),
		change(tsdb.OnShard1(), "/admin/tsdb/delete_series", a.deleteSeries),
		change(tsdb.At(door.Here), "/admin/tsdb/clean_tombstones", a.cleanTombstones),
		v1(admin.OnShard1(), "GET", "/admin/deletions", a.deletions),
		v1(preview, "GET POST", "/admin/deletions/preview", a.previewDeletion),
		query.On("POST", "/api/v1/read", a.plain("read", a.read)),
		query.On(read, "/api/v1/export", a.plain("export", a.export)),
		query.On("GET", "/federate", a.plain("federate", a.federate)),
	}
}

// endpoint names a path in metrics.
func endpoint(path string) string {
	return strings.NewReplacer("/", "_", "{", "", "}", "").Replace(strings.TrimPrefix(path, "/"))
}
