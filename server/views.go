package server

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/web/fromgrafana"
	"github.com/varve-db/varve/web/views"
)

// viewRoutes serves the saved views. Their rows lie beside those of rule groups, in the samples' log of shard 1.
func viewRoutes(b *base, queries *querying) []api.Route {
	v := views.Handler{Store: views.New(b.rows, b.node.options.Now), Tenants: b.known, Log: b.node.log}
	v.Caller = func(ctx *fasthttp.RequestCtx) views.Caller {
		who := front.CallerOf(ctx)
		return views.Caller{
			User: who.Identity.Name, MayRead: who.Identity.May(auth.Read), Tenant: front.TenantOf(ctx), TenantName: who.Name,
		}
	}
	const all, one = "/api/v1/views", "/api/v1/views/{name}"
	read := api.Route{Needs: api.Read, Runs: api.AfterBarrier, BodyBytesMax: api.Bodyless}.OnShard1()
	conditions := strict.Rule{}.WithConditions()
	put := api.Route{Needs: api.Write, Runs: api.AtLeader, BodyBytesMax: views.BytesMax, Accepts: conditions}.OnShard1()
	remove := put
	remove.BodyBytesMax = api.Bodyless
	convert := put
	convert.BodyBytesMax = fromgrafana.BytesMax
	convert.Accepts = strict.Parameters("name dry_run overwrite")
	grafana := fromgrafana.NewHandler(v, queries.engine.Parse)
	return []api.Route{
		convert.On("POST", "/api/v1/import/grafana", front.AnswerAPI(grafana.Import)),
		read.On("GET", all, front.AnswerAPI(v.List)), read.On("GET", one, front.AnswerAPI(v.Get)),
		put.On("PUT", one, front.AnswerAPI(v.Edit)), remove.On("DELETE", one, front.AnswerAPI(v.Edit)),
	}
}
