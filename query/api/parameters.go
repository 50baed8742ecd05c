package api

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/internal/strict"
)

// These routes also take a form, which only their handlers read.
var (
	explainRule = strict.Parameters("query time start end step execute timeout lookback_delta limit stats histograms nocache executor max_source_resolution")
	previewRule = strict.Parameters("match[] start end timeout")
)

// Accepts returns what the route understands, if it is Varve's own and not Prometheus's.
func (r Route) Accepts() strict.Rule {
	switch r.Path {
	case "/api/v1/query_explain":
		return explainRule
	case "/api/v1/admin/deletions/preview":
		return previewRule
	case "/api/v1/status/cardinality":
		return strict.Parameters("date compare match[] label sort limit timeout")
	case "/api/v1/status/query_ledger":
		return strict.Parameters("sort limit")
	case "/api/v1/status/active_queries":
		if r.Methods[0] == fasthttp.MethodDelete {
			return strict.Parameters("id")
		}
	}
	return strict.Rule{}
}
