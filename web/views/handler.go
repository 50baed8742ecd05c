package views

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// editWait is how long an edit waits for those before it.
const editWait = 10 * time.Second

// Handler answers the requests for views.
type Handler struct {
	Store   *Store
	Tenants *tenant.Registry
	Caller  func(*fasthttp.RequestCtx) Caller
	Log     *slog.Logger
}

// Caller is who has sent a request.
type Caller struct {
	User, TenantName string
	Tenant           series.TenantID
	MayRead          bool
}

// CheckEditor asks for the scope read besides write, so that the token of a mere sender cannot change views.
func (c Caller) CheckEditor() *api.Refusal {
	if c.MayRead {
		return nil
	}
	return api.Refuse(fasthttp.StatusForbidden, "forbidden",
		"editing dashboards needs the scopes read and write, and %s does not have read", c.User)
}

// List answers with the views of the caller's tenant.
func (h Handler) List(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	list, err := h.Store.List(h.Caller(ctx).Tenant)
	return map[string]any{"views": list}, refusalFor(err)
}

// Get answers with one view.
func (h Handler) Get(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	name, _ := ctx.UserValue("name").(string)
	view, err := h.Store.Get(h.Caller(ctx).Tenant, name)
	if err == nil {
		tagResponse(ctx, view)
	}
	return view, refusalFor(err)
}

func tagResponse(ctx *fasthttp.RequestCtx, view View) {
	ctx.Response.Header.Set(fasthttp.HeaderETag, api.VersionTag(view.Version))
	ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
}

// Edit stores or deletes a view. A PUT without If-Match only creates.
func (h Handler) Edit(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	who := h.Caller(ctx)
	if refusal := who.CheckEditor(); refusal != nil {
		return nil, refusal
	}
	match := string(ctx.Request.Header.Peek(fasthttp.HeaderIfMatch))
	noneMatch := string(ctx.Request.Header.Peek(fasthttp.HeaderIfNoneMatch))
	name, _ := ctx.UserValue("name").(string)
	e := Edit{Tenant: who.Tenant, Name: name, Author: who.User, Expects: func(version uint64) bool {
		unconditional := match == "" && (version == 0 || ctx.IsDelete())
		return (unconditional || api.NamesVersion(match, version)) && !api.NamesVersion(noneMatch, version)
	}}
	wait, cancel := context.WithTimeout(context.Background(), editWait)
	defer cancel()
	if !ctx.IsDelete() {
		view, err := h.put(wait, ctx, who.TenantName, e)
		return view, refusalFor(err)
	}
	err := h.Store.Delete(wait, e)
	if err == nil {
		h.Log.Info("view deleted", "tenant", who.TenantName, "view", e.Name, "user", e.Author)
	}
	return json.RawMessage("null"), refusalFor(err)
}

func (h Handler) put(wait context.Context, ctx *fasthttp.RequestCtx, tenantName string, e Edit) (View, error) {
	view, err := Parse(ctx.Request.Body())
	if err != nil {
		return view, err
	}
	owner, err := h.Tenants.Register(tenantName)
	if err != nil {
		return view, err
	}
	e.Tenant = owner.ID
	view, err = h.Store.Put(wait, e, view)
	if err == nil {
		h.Log.Info("view stored", "tenant", owner.Name, "view", view.Name, "version", view.Version, "user", e.Author)
		tagResponse(ctx, view)
		if warning := view.unitWarning(); warning != "" {
			view.Warnings = []string{warning}
			strict.Warn(&ctx.Response.Header, warning)
		}
	}
	return view, err
}

func refusalFor(err error) *api.Refusal {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrNotFound):
		return api.Refuse(fasthttp.StatusNotFound, "not_found", "%v", err)
	case errors.Is(err, ErrVersion):
		return api.Refuse(fasthttp.StatusPreconditionFailed, "conflict", "%v; If-Match has to name its version", err)
	case errors.Is(err, ErrTaken):
		return api.Refuse(fasthttp.StatusConflict, "conflict", "%v", err)
	case errors.Is(err, ErrInvalid), errors.Is(err, ErrTooMany):
		return api.BadRequest("%v", err)
	case errors.Is(err, tenant.ErrTooMany):
		return api.Refuse(fasthttp.StatusForbidden, "forbidden", "%v", err)
	case errors.Is(err, kv.ErrCorrupt):
		return api.Refuse(fasthttp.StatusInternalServerError, "internal", "%v", err)
	}
	return api.Unavailable("%v", err)
}
