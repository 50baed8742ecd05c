package server

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/compare"
	"github.com/varve-db/varve/cluster/mend/spans"
)

// comparisonReport is the report on samples, and that on keys in a field of its own.
type comparisonReport struct {
	compare.Report
	Keys spans.Report `json:"keys"`
}

// compareNow compares the samples and the keys of all nodes.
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
