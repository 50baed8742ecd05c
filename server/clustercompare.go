package server

import (
	"context"
	"fmt"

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
	report, err := c.compareShard(ctx)
	if err != nil {
		comeAgain(ctx, err.Error())
		return
	}
	for _, other := range methodCompare.AskOthers(c.calls(), reportMax, struct{}{}) {
		if other.Err != nil {
			other.Reply = comparisonReport{Keys: spans.Report{Skipped: fmt.Sprintf("shard %d: %v", other.From, other.Err)}}
			for _, n := range c.Shards().Newest().Shard(other.From).Nodes {
				other.Reply.Missing = append(other.Reply.Missing, n.Name)
			}
		}
		report.Merge(other.Reply.Report)
		report.Keys.Merge(other.Reply.Keys)
	}
	succeedAPI(ctx, report)
}

// compareShard compares the nodes of this node's shard.
func (c *clustered) compareShard(ctx context.Context) (report comparisonReport, err error) {
	if report.Report, err = c.Compare(ctx); err == nil {
		report.Keys, err = c.CompareKeys(ctx)
	}
	return report, err
}
