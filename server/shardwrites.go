package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/ingest/relabel"
	"github.com/varve-db/varve/ingest/remotewrite"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/route"
	"github.com/varve-db/varve/tenant"
)

// newRouter returns what sends a member's samples to their shards, and nil on a single node.
func newRouter(b *base) *route.Router {
	if b.common == nil {
		return nil
	}
	shards := b.common.Shards()
	router := route.New(route.Options{
		Node: b.common.Name(), Directory: shards.Directory, Caller: shards.Client, Group: b.group,
		Store: unlessClosed{b.db, shards.Directory}, Counts: b.db.Counts(), Tenants: b.known, Log: b.node.log,
		NewCutter: func() route.Cutter { return new(remotewrite.Cutter) },
	})
	router.UseCaps(shards.Server)
	shards.ReturnTenants(b.known)
	return router
}

// unlessClosed refuses samples while a restore or a reset keeps the shard from knowing its slots.
type unlessClosed struct {
	route.Store
	directory *directory.Directory
}

// AppendAt implements route.Store.
func (u unlessClosed) AppendAt(ctx context.Context, version uint64, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	if err := u.directory.AwaitOpen(ctx); err != nil {
		return series.Outcome{}, fmt.Errorf("%w: %w", route.ErrRetry, err)
	}
	return u.Store.AppendAt(ctx, version, id, b)
}

// forwardFunc may store an uncompressed request of remote write without decoding it.
type forwardFunc = func(ctx context.Context, id series.TenantID, version int, body []byte) (stored series.Outcome, took bool, err error)

// forwarding is nil on a single node. It leaves to the Appender the requests that are relabelled or get zeros,
// and the first one of a tenant.
func forwarding(b *base, router *route.Router, relabeler *relabel.Relabeler) forwardFunc {
	if b.common == nil {
		return nil
	}
	rules := labelRules(b.config)
	return func(ctx context.Context, id series.TenantID, version int, body []byte) (series.Outcome, bool, error) {
		if !b.common.directory().Sharded() || relabeler.HasRules() || b.config.Ingest.StartZeros {
			return series.Outcome{}, false, nil
		}
		request := route.Request{
			Tenant: id, Version: version, Body: body, Rules: rules, Now: b.node.options.Now(),
			Source: ingest.SourceOf(ctx), Check: ingest.CheckOf(ctx),
		}
		stored, took, err := router.Forward(ctx, request)
		if errors.Is(err, tenant.ErrTooFast) {
			err = fmt.Errorf("%w: %w", ingest.ErrThrottled, err)
		}
		return stored, took, writeError(err)
	}
}

// writeRoutes returns the doors for samples, and opens the router to other nodes. With shards a request
// is served by the node that got it.
func writeRoutes(b *base, h *ingest.Handler, router *route.Router) []api.Route {
	routes := b.node.access.Refused.Watch(h.Routes())
	if b.common == nil {
		return routes
	}
	router.Serve(b.common.Shards().Server, h)
	for i, r := range routes {
		if r.Runs != api.AtLeader {
			continue
		}
		routes[i].Runs = api.Here
		routes[i].AtLeaderIf = func(*fasthttp.RequestCtx) bool { return !b.common.directory().Sharded() }
	}
	return routes
}

// labelChangedBy is ingest.Handler.ChangedBy.
func (b *base) labelChangedBy(label string) (setting string) {
	switch {
	case label == b.config.Ingest.HA.ReplicaLabel:
		return "ha.replica-label"
	case b.node.Config().Scrape.Relabel.Rewrites(label):
		return relabel.Key
	}
	return ""
}

// routerPart shares the tenants' limits with the other nodes.
func routerPart(router *route.Router) part.Part {
	p := part.Part{Name: "router"}
	if router != nil {
		p.Jobs = []part.Job{{Name: "limits", Run: router.ShareLimits}}
	}
	return p
}

// unconfirmed is ingest.ErrUnconfirmed in other words, such as the router's, which name the shard.
type unconfirmed struct{ error }

// Unwrap returns both errors.
func (u unconfirmed) Unwrap() []error { return []error{ingest.ErrUnconfirmed, u.error} }
