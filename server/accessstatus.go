package server

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/tenant"
)

// accessStatus tells a caller what it may do, so that pages need not try.
type accessStatus struct {
	User   string   `json:"user"` // empty where nobody has to say who they are
	Tenant string   `json:"tenant"`
	Scopes []string `json:"scopes"`
	// Tenants are the only ones that the caller may name. Without them it may name any.
	Tenants []string `json:"tenants,omitempty"`
	// Protected says why the caller may only read metrics, send samples and change silences, if protected mode holds for it.
	Protected string `json:"protected,omitempty"`
	// WholeNode is whether routes that are of no single tenant answer.
	WholeNode bool `json:"wholeNode"`
	// AdminAPI is whether the node takes requests that change what is stored.
	AdminAPI bool `json:"adminAPI"`
	// TraceURL is web.trace-url.
	TraceURL string `json:"traceURL,omitempty"`
	// Demo is whether the node is that of varve demo.
	Demo bool `json:"demo,omitempty"`
	// Restricted is whether most routes are closed. The caller then reads what fits any of Match, or all without it, and writes Labels.
	Restricted bool              `json:"restricted,omitempty"`
	Match      []string          `json:"match,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"`
}

func (n *Node) tellAccess(ctx *fasthttp.RequestCtx) {
	c := front.CallerOf(ctx)
	status := accessStatus{User: c.Identity.Name, Tenant: c.Name, WholeNode: c.Name == tenant.Default, AdminAPI: n.Config().Web.EnableAdminAPI}
	status.Tenants = c.Identity.Tenants
	if c.Protected() {
		status.Protected = front.ProtectedMessage
	}
	status.TraceURL = n.Config().Pages.TraceURL
	status.Demo = n.options.Demo
	if r := c.Identity.Restriction; r != nil {
		status.Restricted = true
		status.WholeNode = false
		status.Match = r.Filter.Selectors()
		status.Labels = r.Labels.Map()
	}
	for _, scope := range []auth.Scope{auth.Read, auth.Write, auth.Admin, auth.Keys} {
		if c.Identity.May(scope) {
			status.Scopes = append(status.Scopes, scope.String())
		}
	}
	front.SucceedAPI(ctx, status)
}
