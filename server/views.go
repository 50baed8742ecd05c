package server

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/web/views"
)

// viewTurnMax is how long an edit of a view waits for those before it.
const viewTurnMax = 10 * time.Second

// viewing serves the saved views. Their rows lie beside those of rule groups, in the samples' log of shard 1.
type viewing struct {
	store *views.Store
	known *tenant.Registry
	log   *slog.Logger
}

func viewRoutes(b *base) []door.Route {
	allow := func() error { return nil } // The store raises its format by itself.
	upgraded := allow
	if b.common != nil {
		allow = feature.Views.Bind(b.common.Use)
		upgraded = feature.Views.Bind(b.common.Has)
	}
	v := viewing{views.New(b.rows, allow, b.node.options.Now), b.known, b.node.log}
	const all, one = "/api/v1/views", "/api/v1/views/{name}"
	read := door.Route{Needs: door.Read, Runs: door.AfterBarrier, BodyBytesMax: door.Bodyless}.OnShard1()
	conditions := strict.Rule{}.WithConditions()
	put := door.Route{Needs: door.Write, Runs: door.AtLeader, BodyBytesMax: views.BytesMax, Accepts: conditions}.OnShard1()
	put.Admit = admitViews(upgraded)
	remove := put
	remove.BodyBytesMax = door.Bodyless
	return []door.Route{
		read.On("GET", all, v.list), read.On("GET", one, v.get),
		put.On("PUT", one, editView(v.put)), remove.On("DELETE", one, editView(v.delete)),
	}
}

// admitViews refuses an edit before it is passed on, since an older leader lacks the route and would answer 404.
func admitViews(upgraded func() error) func(*fasthttp.RequestCtx) bool {
	return func(ctx *fasthttp.RequestCtx) bool {
		err := upgraded()
		if err != nil {
			comeAgain(ctx, "views cannot be edited yet: "+err.Error())
		}
		return err == nil
	}
}

func viewName(ctx *fasthttp.RequestCtx) string {
	name, _ := ctx.UserValue("name").(string)
	return name
}

func (v viewing) list(ctx *fasthttp.RequestCtx) {
	list, err := v.store.List(tenantOf(ctx))
	if err != nil {
		failView(ctx, err)
		return
	}
	succeedAPI(ctx, map[string]any{"views": list})
}

func (v viewing) get(ctx *fasthttp.RequestCtx) {
	view, err := v.store.Get(tenantOf(ctx), viewName(ctx))
	if err != nil {
		failView(ctx, err)
		return
	}
	answerView(ctx, view)
}

func answerView(ctx *fasthttp.RequestCtx, view views.View) {
	ctx.Response.Header.Set(fasthttp.HeaderETag, versionTag(view.Version))
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
	succeedAPI(ctx, view)
}

// editView makes the handler of a change. It asks for the scope read besides write, so that the token of a
// mere sender cannot delete views. A PUT without If-Match only creates.
func editView(change func(context.Context, *fasthttp.RequestCtx, views.Edit) error) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		who := callerOf(ctx).identity
		if !who.May(auth.Read) {
			message := "editing views needs the scopes read and write, and " + who.Name + " does not have read"
			failAPICode(ctx, fasthttp.StatusForbidden, kindForbidden, message)
			return
		}
		match := string(ctx.Request.Header.Peek(fasthttp.HeaderIfMatch))
		noneMatch := string(ctx.Request.Header.Peek(fasthttp.HeaderIfNoneMatch))
		expects := func(version uint64) bool {
			unconditional := match == "" && (version == 0 || ctx.IsDelete())
			return (unconditional || namesVersion(match, version)) && !namesVersion(noneMatch, version)
		}
		wait, cancel := context.WithTimeout(context.Background(), viewTurnMax)
		defer cancel()
		e := views.Edit{Tenant: tenantOf(ctx), Name: viewName(ctx), Author: who.Name, Expects: expects}
		if err := change(wait, ctx, e); err != nil {
			failView(ctx, err)
		}
	}
}

func (v viewing) put(wait context.Context, ctx *fasthttp.RequestCtx, e views.Edit) error {
	view, err := views.Parse(ctx.Request.Body())
	if err != nil {
		return err
	}
	owner, err := v.known.Register(callerOf(ctx).name)
	if err != nil {
		return err
	}
	e.Tenant = owner.ID
	if view, err = v.store.Put(wait, e, view); err != nil {
		return err
	}
	v.log.Info("view stored", "tenant", owner.Name, "view", view.Name, "version", view.Version, "user", e.Author)
	answerView(ctx, view)
	return nil
}

func (v viewing) delete(wait context.Context, ctx *fasthttp.RequestCtx, e views.Edit) error {
	if err := v.store.Delete(wait, e); err != nil {
		return err
	}
	v.log.Info("view deleted", "tenant", callerOf(ctx).name, "view", e.Name, "user", e.Author)
	succeedAPI(ctx, nil)
	return nil
}

func failView(ctx *fasthttp.RequestCtx, err error) {
	switch {
	case errors.Is(err, views.ErrNotFound):
		failAPICode(ctx, fasthttp.StatusNotFound, "not_found", err.Error())
	case errors.Is(err, views.ErrVersion):
		failAPICode(ctx, fasthttp.StatusPreconditionFailed, "conflict", err.Error()+"; If-Match has to name its version")
	case errors.Is(err, views.ErrTaken):
		failAPICode(ctx, fasthttp.StatusConflict, "conflict", err.Error())
	case errors.Is(err, views.ErrInvalid), errors.Is(err, views.ErrTooMany):
		failAPI(ctx, kindBadData, err.Error())
	case errors.Is(err, tenant.ErrTooMany):
		failAPICode(ctx, fasthttp.StatusForbidden, kindForbidden, err.Error())
	case errors.Is(err, kv.ErrCorrupt):
		failAPI(ctx, kindInternal, err.Error())
	default:
		comeAgain(ctx, err.Error())
	}
}
