package server

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/relocated"
	"github.com/varve-db/varve/tenant"
)

// openGaps returns the keeper for all parts that read samples or may lack some.
func openGaps(b *base) (*gaps.Keeper, part.Part) {
	d := b.common.directory()
	o := gaps.Options{
		Rows: b.rows, Group: b.group, Further: !d.InFirstShard(), Origin: uint64(b.origin), Directory: d, Now: b.node.options.Now,
		Oldest: b.db.OldestKept, Late: b.db.LateWrites, OnFull: b.db.OnFull, Log: b.node.log, AheadMax: b.config.Storage.FutureBound,
		Ready: b.node.Ready(), Room: b.store.Room, Folder: filepath.Join(b.config.Storage.Path, config.StoreFolder),
		Rewrites: func(label string) bool { return b.node.Config().Scrape.Relabel.Rewrites(label) },
		Interval: func() time.Duration { return b.node.Config().Scrape.Jobs.EvaluationInterval() },
	}
	o.Found = func() []gap.Gap {
		found := gaps.Damaged(b.db, b.known, b.config.Storage.PartitionWidth)
		if d.SeveralShards() && d.InFirstShard() && b.group.View().Here {
			found = append(found, gaps.Silent(d.Newest(), b.common.calls().Replicas)...)
		}
		return found
	}
	if b.common != nil {
		o.Nodes = b.common.calls()
	}
	keeper := gaps.New(o)
	b.node.registry.MustRegister(keeper)
	p := part.Part{
		Name: "gaps", Routes: gapRoutes(keeper, b.known), Jobs: []part.Job{{Name: "gaps", Run: keeper.Run}},
		Leave: keeper.Leave, Findings: keeper.Findings,
	}
	if folder := movedFolder(b.node, b.config, b.store); b.common != nil {
		keeper.Serve(b.common.Shards().Server)
		b.common.FeedGaps(keeper)
		votes := relocated.Votes{Folder: folder, Logs: b.common.Logs(), Gaps: keeper, Shard: d.Shard(), Leader: o.Nodes.Leader}
		p.Jobs = append(p.Jobs, part.Job{Name: "moved", Run: votes.Watch(b.common.Shards().Server)})
	}
	p.Recovered = func(ctx context.Context) error {
		keeper.Replayed(ctx, b.db)
		return nil
	}
	return keeper, p
}

func gapRoutes(keeper *gaps.Keeper, known *tenant.Registry) []api.Route {
	list := func(ctx *fasthttp.RequestCtx) {
		who := front.CallerOf(ctx)
		tenants := who.Name
		if tenants == tenant.Default { // It also sees the other tenants that its credentials may name.
			tenants = strings.Join(who.Identity.Tenants, tenant.Separator)
		}
		front.SucceedAPI(ctx, map[string]any{"gaps": keeper.List(tenants)})
	}
	// A decision changes no sample, so it does not need web.enable-admin-api.
	decide := func(f func(tenant, id string) (any, *api.Refusal)) fasthttp.RequestHandler {
		return front.AnswerAPI(func(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
			id, _ := ctx.UserValue("id").(string)
			return f(front.CallerOf(ctx).Name, id)
		})
	}
	admin := api.Route{Needs: api.Admin, Runs: api.AtLeader, AtShard1: true, BodyBytesMax: api.Bodyless}
	write := api.Route{Needs: api.Write, Runs: api.AtLeader, AtShard1: true, BodyBytesMax: gap.NamesBytesMax}
	write = write.Accepting(gaps.ImportParameters)
	write.Accepts = write.Accepts.WithFilters().WithRepeated("reads")
	progress := func(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
		who := front.CallerOf(ctx)
		if gap.IsCorrection(string(ctx.QueryArgs().Peek("id"))) && !who.Identity.May(auth.Admin) {
			if who.Protected() {
				return nil, api.Refuse(fasthttp.StatusForbidden, "forbidden", "%s", front.ProtectedMessage)
			}
			return nil, api.Refuse(fasthttp.StatusForbidden, "forbidden", "a correction holds back alerts, so it needs the scope admin")
		}
		name := who.Name
		if _, err := known.Register(name); errors.Is(err, tenant.ErrTooMany) {
			return nil, api.Refuse(fasthttp.StatusForbidden, "forbidden", "tenant %q: %v", name, err)
		} else if err != nil {
			return nil, api.Unavailable("register the tenant %q: %v", name, err)
		}
		return keeper.ServeImport(name, ctx.QueryArgs(), ctx.Request.Body())
	}
	return []api.Route{
		write.On("POST", "/api/v1/gaps/import", front.AnswerAPI(progress)),
		front.TenantStatus.On("GET", "/api/v1/gaps", list),
		admin.On("POST", "/api/v1/admin/gaps/{id}/accept", decide(keeper.Accept)),
		admin.On("DELETE", "/api/v1/admin/gaps/{id}", decide(keeper.Forget)),
	}
}

// readTenants implements api.Gaps.Tenants.
func readTenants(ctx *fasthttp.RequestCtx) string {
	if who := front.ForwardedCaller(ctx); !who.Every {
		return who.Tenant
	}
	return ""
}
