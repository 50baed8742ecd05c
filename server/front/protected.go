package front

import (
	"net"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/listener"
)

// Only the node that a client has reached applies protected mode and the scope keys. A node to which it
// passes the request cannot see the client's Host, and is not told of that scope, which the last release lacks.

// ProtectedMessage tells a stranger why it is refused, and what the operator can do.
const ProtectedMessage = "Varve runs in protected mode: without users, only a caller on its own machine, at localhost or 127.0.0.1, " +
	"may use keys, change rules and dashboards, or administer it. Add users or tokens to web.config.file, or set web.protected-mode=false"

// stranger is a caller for whom protected mode holds. openToStrangers narrows what its scopes allow.
var stranger = &auth.Identity{Scopes: auth.Read | auth.Write}

// Protection says what protected mode keeps from strangers.
type Protection struct {
	On bool
	// AsPrometheus leaves open what Prometheus's flags open, for a node that replaces a Prometheus.
	AsPrometheus bool
}

// prometheusAdminPaths are what --web.enable-lifecycle and --web.enable-admin-api open in Prometheus.
// Their handlers refuse every caller without these flags.
var prometheusAdminPaths = []string{
	"/-/reload", "/-/quit", "/api/v1/admin/tsdb/snapshot", "/api/v1/admin/tsdb/delete_series", "/api/v1/admin/tsdb/clean_tombstones",
}

// openToStrangers reports whether a route reads metrics, takes samples, or is the Alertmanager's API.
func (p Protection) openToStrangers(r *api.Route) bool {
	switch {
	case ofKeys(r):
		return false
	case r.Needs == api.Read:
		return true
	case r.Needs == api.Write:
		// Restricted callers may write only samples. An import of samples also reports its progress.
		return r.OpenToRestricted || r.Path == "/api/v1/gaps/import" || strings.HasPrefix(r.Path, "/alertmanager/api/")
	}
	return p.AsPrometheus && slices.Contains(prometheusAdminPaths, r.Path)
}

// ofKeys reports whether a route serves keys, documents or topics. It goes by the path, so that a new route cannot forget it.
func ofKeys(r *api.Route) bool {
	return strings.HasPrefix(r.Path, "/kv/") || r.Path == "/api/v1/status/keyspaces"
}

func (a *Access) protects(remote net.Addr, host []byte) bool {
	return listener.Protects(a.protection.On, a.Gate, remote, string(host))
}

// Protected reports whether protected mode holds for the caller.
func (c *Caller) Protected() bool { return c.Identity == stranger }

// MayKeys reports whether the caller of a route about the node may see the names of keys in its response.
func MayKeys(ctx *fasthttp.RequestCtx) bool {
	c := CallerOf(ctx)
	return c != nil && c.Identity.May(auth.Keys)
}
