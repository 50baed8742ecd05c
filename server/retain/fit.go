package retain

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/server/config"
)

var methodFit = call.JSONMethod[struct{}, fit]{Name: "retention-fit", At: call.Leader}

// flushGrowthMax is generous for how much larger a flush is than its epoch, since each partition repeats the labels.
// It decides only whether an import waits.
const flushGrowthMax = 16

// fit tells an import which times retention.size keeps. Any writer may ask, so it says nothing of a tenant's data.
type fit struct {
	Limit string `json:"limit"` // empty: none
	// The samples before these Unix milliseconds are dropped although their age would keep them, and are due to be.
	DroppedBefore int64 `json:"droppedBefore"`
	DueBefore     int64 `json:"dueBefore"`
	// Grace says that what is due waits for retention.grace.
	Grace bool `json:"grace"`
	// Compacting counts the pending flushes, compactions and days to downsample that may change DueBefore.
	Compacting int `json:"compacting"`
	// Unknown says why DueBefore cannot be trusted.
	Unknown string `json:"unknown,omitempty"`
}

// ServeFit measures the partitions only with the parameter due. Shards repeat each other's drops, so the furthest one counts.
func (r *Retention) ServeFit(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	due, err := strconv.ParseBool(cmp.Or(string(ctx.QueryArgs().Peek("due")), "false"))
	if err != nil {
		return nil, api.BadRequest("due has to be true or false")
	}
	if f := r.dropped(); !due || f.Limit == "" {
		return f, nil
	}
	f, err := r.shardFit(ctx, struct{}{})
	if err != nil {
		return nil, api.Unavailable("measure the partitions: %v", err)
	}
	for _, other := range methodFit.AskOthers(r.cluster.Client, settingsMax, struct{}{}) {
		if other.Err != nil {
			f.Unknown = fmt.Sprintf("shard %d is unreachable, or has an older release", other.From)
			continue
		}
		f.add(other.Reply)
	}
	return f, nil
}

func (f *fit) add(other fit) {
	switch {
	case other.DueBefore > f.DueBefore:
		f.DueBefore, f.Grace = other.DueBefore, other.Grace
	case other.DueBefore == f.DueBefore:
		f.Grace = f.Grace && other.Grace
	}
	f.DroppedBefore = max(f.DroppedBefore, other.DroppedBefore)
	f.Compacting += other.Compacting
	f.Unknown = cmp.Or(f.Unknown, other.Unknown)
}

// dropped returns the part of a fit that costs nothing.
func (r *Retention) dropped() fit {
	f := fit{DroppedBefore: gap.Earliest, DueBefore: gap.Earliest}
	if limit := r.Job.Policy().BytesMax; limit > 0 {
		f.Limit = config.FormatSize(limit)
	}
	if db := r.keeper.DB; db.HasHorizon() && db.Horizon() > db.OldestKept() {
		f.DroppedBefore = db.Horizon()
	}
	return f
}

// shardFit reads in the order in which samples move, from backlog to partitions to horizon. So it misses none.
func (r *Retention) shardFit(context.Context, struct{}) (fit, error) {
	backlog, err := r.keeper.DB.Compactions().Backlog()
	if err != nil {
		return fit{}, err
	}
	parts, err := r.keeper.DB.Partitions()
	if err != nil {
		return fit{}, err
	}
	arriving := flushGrowthMax*backlog.EpochBytes + backlog.WindowBytes
	o := r.Job.History().Outlook(Partitions(parts, r.keeper.Known), uint64(arriving), r.Job.Believed())
	f := r.dropped()
	if !o.Tight {
		return f, nil
	}
	f.DueBefore, f.Grace = max(o.DueBefore, gap.Earliest), o.Waits
	f.Compacting = backlog.Epochs + max(backlog.Partitions, o.Hurried) + backlog.Downsamplings
	if correcting := r.o.Around.Correcting; correcting != nil && correcting() {
		f.Unknown = "a correction stores some samples twice at present"
	}
	return f, nil
}
