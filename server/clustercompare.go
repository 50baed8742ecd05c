package server

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/compare"
	"github.com/varve-db/varve/cluster/mend/spans"
	"github.com/varve-db/varve/server/auth"
)

// comparisonReport is the report on samples, and that on keys in a field of its own.
type comparisonReport struct {
	compare.Report
	Keys spans.Report `json:"keys"`
}

// comparison compares the samples and the keys of all nodes at request.
func (c *clustered) comparison() route {
	return route{methods: post, path: "/api/v1/admin/cluster/compare", handle: c.compareNow, scope: auth.Admin, shared: true, bodyBytesMax: bodyless}
}

func (c *clustered) compareNow(ctx *fasthttp.RequestCtx) {
	if c == nil {
		failAPICode(ctx, fasthttp.StatusNotFound, kindBadData, "this node is of no cluster")
		return
	}
	report, err := c.Compare(ctx)
	if err != nil {
		comeAgain(ctx, err.Error())
		return
	}
	keys, err := c.CompareKeys(ctx)
	if err != nil {
		comeAgain(ctx, err.Error())
		return
	}
	succeedAPI(ctx, comparisonReport{report, keys})
}
