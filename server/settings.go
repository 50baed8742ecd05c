package server

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/agree"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/retain"
)

// obeyed returns a node's settings with those of its cluster, which say what is kept.
func (c *clustered) obeyed(own config.Config) config.Config {
	if c == nil {
		return own
	}
	if common, ok := c.Settings(); ok {
		return own.Obey(common)
	}
	return own
}

func (b *base) agreement() *agree.Agreement {
	n, c := b.node, b.common
	return agree.New(b.config, agree.Options{
		Board: c, Keys: b.values, Sharded: c.Shards().Sharded, Gate: n.access.Gate, Memory: n.resources.Memory + n.resources.KeyMemory,
		Abstain: c.Abstain, SetProblem: c.SetProblem, Publish: n.health.publish, Log: n.log,
		Decides: func() bool {
			return c.InFirstShard() && c.Leads(join.GroupValues) && c.Complete()
		},
	})
}

// settingsDoor has the routes of retention and of the cluster's settings.
type settingsDoor struct {
	*retain.Retention
	node    *Node
	cluster *clustered // nil: the node is alone
}

// routes report what retention keeps and would remove, and show and change the cluster's settings.
func (k settingsDoor) routes() []api.Route {
	const settings = "/api/v1/admin/cluster/settings"
	withBody := api.Route{Needs: api.Admin, Shared: true, BodyBytesMax: 1 << 20}
	edges := func(ctx *fasthttp.RequestCtx) (any, *api.Refusal) { return k.Edges(front.CallerOf(ctx).Name), nil }
	return []api.Route{
		front.NodeStatus.On("GET", "/api/v1/status/retention", front.AnswerAPI(k.ServeStatus)),
		front.TenantStatus.On("GET", "/api/v1/status/retention/edges", front.AnswerAPI(edges)),
		withBody.On("POST", "/api/v1/admin/retention/dry_run", front.AnswerAPI(k.ServeDryRun)).At(api.AtLeader),
		front.NodeStatus.On("GET", settings, k.show),
		withBody.On("POST", settings, k.change).At(api.ByHandler),
	}
}

// writableRoute tells a correction whether its series would be stored.
func writableRoute(b *base, writes *writing) api.Route {
	route := api.Route{Needs: api.Admin, Runs: api.AtLeader, BodyBytesMax: 1 << 20}.Accepting("series[]")
	check := func(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
		if err := route.Accepts.CheckQuery(ctx.PostArgs()); err != nil {
			return nil, api.BadRequest("%v", err)
		}
		caller := front.CallerOf(ctx)
		return retain.Writes{
			Full: b.store.Room() >= kv.Reserved, Relabeler: writes.relabeler, Counts: b.db.Counts(),
			Tenant: caller.Tenant, Limits: b.known.LimitsOf(caller.Name),
		}.Check(append(ctx.PostArgs().PeekMulti("series[]"), ctx.QueryArgs().PeekMulti("series[]")...))
	}
	return route.On("POST", "/api/v1/status/writable", front.AnswerAPI(check))
}

// shownSettings are what all nodes obey, and what this one was told otherwise.
type shownSettings struct {
	Alone    bool                `json:"alone"`
	Node     string              `json:"node,omitempty"`
	Settings config.Common       `json:"settings"`
	Differ   []config.Difference `json:"differ"`
	// Shared are the settings for keys that the cluster has taken.
	Shared config.Shared `json:"shared,omitempty"`
	// Nodes are the settings that differ between nodes, or from Shared.
	Nodes []agree.Difference `json:"nodes,omitempty"`
}

func (k settingsDoor) show(ctx *fasthttp.RequestCtx) {
	own := k.node.Config()
	shown := shownSettings{Alone: k.cluster == nil, Settings: k.cluster.obeyed(own).Common()}
	if k.cluster != nil {
		shown.Node = k.cluster.Name()
		shown.Shared, shown.Nodes = agree.Compare(k.cluster)
	}
	shown.Differ = shown.Settings.Differences(own.Common())
	front.SucceedAPI(ctx, shown)
}

// change makes the settings of the node that is asked those of all. They go to the leader as
// the request's body.
func (k settingsDoor) change(ctx *fasthttp.RequestCtx) {
	if !front.Passed(ctx) {
		own := k.node.Config()
		now := k.cluster.obeyed(own).Common()
		switch {
		case k.cluster == nil:
			front.FailAPICode(ctx, fasthttp.StatusNotFound, front.KindBadData, "this node is of no cluster")
			return
		case !own.Web.EnableAdminAPI:
			front.FailAPI(ctx, front.KindUnavailable, "admin APIs disabled")
			return
		case now.PartitionWidth != own.Storage.PartitionWidth:
			front.FailAPI(ctx, front.KindBadData, fmt.Sprintf("%s is %s here and %s in the cluster, where it cannot change any more: start this node with that first",
				config.WidthSetting, model.Duration(own.Storage.PartitionWidth), model.Duration(now.PartitionWidth)))
			return
		}
		body, err := json.Marshal(own.Common().Holding(now.Policy()))
		if err != nil {
			front.FailAPI(ctx, front.KindInternal, err.Error())
			return
		}
		ctx.Request.SetBody(body)
	}
	if !k.cluster.InFirstShard() {
		k.cluster.relay.AtFirstShard(ctx)
	} else {
		k.cluster.lead(join.GroupSamples, k.settle)(ctx)
	}
	if ctx.Response.StatusCode() == fasthttp.StatusNoContent {
		_ = k.cluster.Barrier(context.Background(), join.GroupSamples) // so that this node's status shows the change
	}
}

// settle has the leader change the settings.
func (k settingsDoor) settle(ctx *fasthttp.RequestCtx) {
	var wanted config.Common
	if err := json.Unmarshal(ctx.PostBody(), &wanted); err != nil {
		front.FailAPI(ctx, front.KindBadData, err.Error())
		return
	}
	if err := (*k.node.config.fits.Load())(k.node.Config().Obey(wanted)); err != nil {
		front.FailAPI(ctx, front.KindBadData, err.Error())
		return
	}
	if err := k.Settle(wanted, commitMax); err != nil {
		front.ComeAgain(ctx, err.Error())
		return
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}
