package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/tenant"
)

// group returns a log for doors and jobs. A node that is alone always leads.
func (c *clustered) group(id uint16) lead.Group {
	if c == nil {
		return lead.Alone
	}
	return c.Group(id)
}

// lead has the leader of a group serve a route.
func (c *clustered) lead(group uint16, handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	if c == nil {
		return handle
	}
	return func(ctx *fasthttp.RequestCtx) {
		who := member.Caller{Tenant: tenant.Default, TenantHeader: tenantHeader}
		if caller := callerOf(ctx); caller != nil {
			who.User, who.Scopes, who.Tenant = caller.identity.Name, uint32(caller.identity.Scopes), caller.name
		}
		if err := c.Lead(ctx, group, ctx.UserValue(passedKey{}) != nil, who, func() { handle(ctx) }); err != nil {
			ctx.SetConnectionClose() // nobody has read the body
			comeAgain(ctx, err.Error())
		}
	}
}

// staleHeader tells how old an answer may be.
const staleHeader = "X-Varve-Stale"

// read has a route answer with everything that was acknowledged anywhere, or, where that
// cannot be had, with what is here if the request takes that.
func (c *clustered) read(group uint16, handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	if c == nil {
		return handle
	}
	return func(ctx *fasthttp.RequestCtx) {
		allowed, wrong := c.staleAllowed(ctx)
		err := member.ErrNoLeader
		// A node that knows that it has no leader does not make a stale read wait for one.
		if allowed == 0 || !c.Leaderless(group) || c.Age(group) > allowed {
			err = c.Barrier(context.Background(), group)
		}
		switch age := c.Age(group); {
		case err == nil:
		case wrong != nil:
			failAPI(ctx, kindBadData, "stale: "+wrong.Error())
			return
		case age > allowed:
			comeAgain(ctx, err.Error())
			return
		default:
			cause := member.ErrNoLeader
			if errors.Is(err, member.ErrBehind) {
				cause = member.ErrBehind
			}
			age = age.Round(time.Second)
			ctx.SetUserValue(api.Note{}, fmt.Errorf("%w: this answer may lack what came in the last %s", cause, age))
			ctx.Response.Header.Set(staleHeader, age.String())
		}
		handle(ctx)
	}
}

// staleAllowed returns how old an answer to a request may be.
func (c *clustered) staleAllowed(ctx *fasthttp.RequestCtx) (time.Duration, error) {
	said := ctx.QueryArgs().Peek("stale")
	if len(said) == 0 {
		return c.node.config.Load().Cluster.StaleReads, nil
	}
	d, err := model.ParseDuration(string(said))
	return time.Duration(d), err
}
