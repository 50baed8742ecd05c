package front

import (
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/tenant"
)

// namesSeveral reports whether a caller asks for a read across tenants. A tenant that is called
// tenant.All, in the store or in the caller's credentials, keeps that name.
func (a *Access) namesSeveral(c *Caller) bool {
	if c.Name != tenant.All {
		return strings.Contains(c.Name, tenant.Separator)
	}
	if known := a.Tenants.Load(); known != nil {
		if _, exists := known.Find(c.Name); exists {
			return false
		}
	}
	return !slices.Contains(c.Identity.Tenants, c.Name)
}

// admitSeveral ends admitTenant for a read across tenants. It leaves tenant.All as the name only of
// a caller who may read every tenant, so that another node need not know the credentials.
func (a *Access) admitSeveral(c *Caller, r *api.Route) *refusal {
	if !r.AcrossTenants {
		text := TenantHeader + " names several tenants: send one request per tenant to " + r.Path
		return &refusal{fasthttp.StatusBadRequest, KindBadData, text}
	}
	c.Several = true
	allowed := c.Identity.Tenants
	if c.Name == tenant.All {
		if allowed == nil {
			return nil
		}
		// The first name comes twice, so that a single one has a separator too.
		c.Name = strings.Join(slices.Concat(allowed, allowed[:1]), tenant.Separator)
	}
	names, err := tenant.Split(c.Name)
	if err != nil {
		return &refusal{fasthttp.StatusBadRequest, KindBadData, err.Error()}
	}
	for _, name := range names {
		if allowed != nil && !slices.Contains(allowed, name) {
			return a.denyTenant(c.Identity, name)
		}
	}
	return nil
}

// ReadsSeveral reports whether a request reads across tenants.
func ReadsSeveral(ctx *fasthttp.RequestCtx) bool {
	c := CallerOf(ctx)
	return c != nil && c.Several
}
