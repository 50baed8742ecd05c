package api

import (
	"context"
	"strings"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
)

// These routes also take a form, which only their handlers read.
var (
	explainRule = strict.Parameters("query time start end step execute timeout lookback_delta limit stats histograms nocache executor " +
		"max_source_resolution partial gaps dialect").WithFilters()
	whyRule     = strict.Parameters("query time start end step timeout lookback_delta max_source_resolution gaps dialect").WithFilters()
	archiveRule = strict.Parameters("match[] start end resume").WithFilters()
	deleteRule  = strict.Parameters("match[] start end timeout").WithFilters()
	previewRule = strict.Parameters("match[] start end timeout partial count").WithFilters()
)

// Routes lists the endpoints. What is not listed does not exist.
func (a *API) Routes() []api.Route {
	const read, get = "GET POST OPTIONS", "GET OPTIONS"
	query := api.Route{Needs: api.Read, Runs: api.AfterBarrier, Foreign: true}
	leader := query.At(api.AtLeader) // Only the leader scrapes and evaluates rules.
	status := query.At(api.Here)
	samples := query.ForRestricted() // call.narrow has to name each such endpoint.
	across := api.Route{Needs: api.Read, Runs: api.AfterBarrier, Foreign: true, AcrossTenants: true}.ForRestricted()
	explain := api.Route{Needs: api.Read, Runs: api.AfterBarrier, Accepts: explainRule, AcrossTenants: true}.ForRestricted()
	search := api.Route{Needs: api.Read, Runs: api.AfterBarrier, Accepts: changesRule, AcrossTenants: true}.ForRestricted()
	why := api.Route{Needs: api.Read, Runs: api.AfterBarrier, Accepts: whyRule, AcrossTenants: true}.ForRestricted()
	replay := api.Route{Needs: api.Read, Runs: api.AtLeader, Accepts: replayRule}.ForRestricted() // The leader knows the groups' phases.
	ownStatus := api.Route{Needs: api.Read, Runs: api.Here}
	daily := api.Route{Needs: api.Read, Runs: api.Here, Accepts: dailyRule}
	unread := ownStatus.At(api.AtLeader).OnShard1().Accepting("since ignore accept_missed limit timeout")
	admin := api.Route{Needs: api.Admin, Runs: api.AtLeader}
	preview := api.Route{Needs: api.Admin, Runs: api.AtLeader, Accepts: previewRule}
	archive := api.Route{Needs: api.Admin, Runs: api.AtLeader, Accepts: archiveRule}.OnShard1()
	tsdb := api.Route{Needs: api.Admin, Runs: api.AtLeader, Foreign: true}
	v1 := func(r api.Route, methods, path string, f func(context.Context, *call) (answer, error)) api.Route {
		return r.On(methods, "/api/v1"+path, a.json(endpoint(path), f))
	}
	change := func(r api.Route, path string, f func(context.Context, *call) error) api.Route {
		return r.On("POST PUT", "/api/v1"+path, a.serve(endpoint(path), f, failJSON))
	}
	return []api.Route{
		v1(across, read, "/query", a.query),
		v1(across, read, "/query_range", a.queryRange),
		v1(explain, read, "/query_explain", a.queryExplain),
		v1(search, read, "/query_changes", a.queryChanges),
		v1(why, read, "/query_why", a.queryWhy),
		v1(across, read, "/query_exemplars", a.queryExemplars),
		v1(across, read, "/format_query", a.formatQuery),
		v1(across, read, "/parse_query", a.parseQuery),
		v1(across, read, "/labels", a.labelNames),
		v1(across, read, "/label/{name}/values", a.labelValues),
		v1(across, read, "/series", a.series),
		v1(across, get, "/metadata", a.metadata),
		v1(leader, get, "/scrape_pools", a.scrapePools),
		v1(leader, get, "/targets", a.targets),
		v1(leader, get, "/targets/metadata", a.targetMetadata),
		v1(leader, read, "/targets/relabel_steps", a.relabelSteps),
		v1(ownStatus.At(api.AtLeader).Accepting("scrapePool search rule limit"), get, "/targets/dropped", a.droppedTargets),
		v1(query, get, "/alertmanagers", a.listAlertmanagers),
		v1(leader, get, "/rules", a.rules),
		v1(replay, read, "/rules/replay", a.replayRules),
		v1(leader, get, "/alerts", a.alerts),
		v1(across, get, "/features", a.features),
		v1(across.At(api.Here), read, "/status/buildinfo", a.buildInfo),
		v1(status, get, "/status/runtimeinfo", a.runtimeInfo),
		v1(status, get, "/status/flags", a.flags),
		v1(status, get, "/status/config", a.config),
		v1(status, get, "/status/tsdb", a.cardinality),
		v1(daily, get, "/status/cardinality", a.dailyCardinality),
		v1(ownStatus.Accepting("partial"), get, "/status/cardinality/days", a.storedDays),
		v1(unread, get, "/status/usage", a.metricUsage),
		v1(ownStatus, get, "/status/active_queries", a.activeQueries),
		v1(admin.At(api.Here).Accepting("id"), "DELETE", "/status/active_queries", a.endQuery),
		v1(ownStatus.Accepting("sort limit"), get, "/status/query_ledger", a.queryLedger),
		change(tsdb.OnShard1(), "/admin/tsdb/delete_series", a.deleteSeries),
		change(tsdb.At(api.Here), "/admin/tsdb/clean_tombstones", a.cleanTombstones),
		v1(admin.OnShard1(), "GET", "/admin/deletions", a.deletions),
		v1(preview, "GET POST", "/admin/deletions/preview", a.previewDeletion),
		v1(archive, "POST", "/admin/archive/delete", a.deleteArchived),
		samples.On("POST", "/api/v1/read", a.plain("read", a.read)),
		samples.On(read, "/api/v1/export", a.plain("export", a.export)),
		samples.On("GET", "/federate", a.plain("federate", a.federate)),
	}
}

// endpoint names a path in metrics.
func endpoint(path string) string {
	return strings.NewReplacer("/", "_", "{", "", "}", "").Replace(strings.TrimPrefix(path, "/"))
}
