package server

import (
	"context"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	kvapi "github.com/varve-db/varve/door/keys"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
)

// values is what the key-value parts of a node share. Each part has a file with its attach method.
type values struct {
	node   *Node
	config config.Config
	opened
	memory       *memory.Budget
	transactions *txn.Store
	policies     *policy.Catalog
	streams      *sse.Streams
	agreement    *agreement // nil: the node is alone

	// options is what spaces will be built with, once all parts are attached.
	options kvapi.Options
	// guard runs before a request below /kv/v1/ is served or passed on.
	guard  func(fasthttp.RequestHandler) fasthttp.RequestHandler
	spaces *kvapi.Handler

	hot       hotPart
	redis     redisPart
	documents documentsPart
}

func newValues(n *Node, c config.Config, o opened, shared *memory.Budget) *values {
	v := &values{node: n, config: c, opened: o, memory: shared, transactions: txn.New(o.values, o.replicated, txn.Options{Origin: o.origin})}
	v.agreement = newAgreement(n, c, o)
	v.policies = policy.NewCatalog(v.transactions, n.log)
	v.streams = sse.New(sse.Options{Alive: o.common.inTouch, Permit: n.access.permitStream})
	v.guard = func(handle fasthttp.RequestHandler) fasthttp.RequestHandler { return handle }
	v.options = kvapi.Options{
		WriteWait: o.common.writeWait(), Now: n.options.Now, Log: n.log, Registerer: n.registry,
		Memory: shared, ValueBytesMax: int(c.KV.ValueBytesMax), BatchBytesMax: int(c.KV.BatchBytesMax),
		Transactions: v.transactions, Policies: v.policies, Streams: v.streams, OldNodes: o.common.hasOldNodes, MayRead: mayRead,
	}
	return v
}

// attach adds all key-value parts to p. believed is the clock by which keys expire.
func (v *values) attach(ctx context.Context, p *parts, believed func() time.Time) error {
	for _, attach := range []func(context.Context, *parts) error{
		v.attachHot, v.attachBlobs, v.attachRedis, v.attachTopics, v.attachEtcd, v.attachDocuments, v.attachMongo,
	} {
		if err := attach(ctx, p); err != nil {
			return err
		}
	}
	v.agreement.attach(p)
	v.spaces = kvapi.New(v.transactions.Rows(), v.options)
	expired := &sweep{spaces: v.spaces, now: believed, log: v.node.log}
	p.jobs = append(p.jobs, job{"sweep", func(ctx context.Context) error {
		lead.While(ctx, v.common.group(join.GroupValues), expired.run)
		return nil
	}})
	p.routes = append(p.routes, v.routes()...)
	cancel, closeParts := p.cancel, p.close
	p.cancel = func() { cancel(); v.streams.Close() }
	p.close = func() error { v.streams.Close(); return closeParts() }
	return nil
}

func (v *values) routes() []route {
	s := v.spaces
	return []route{
		{methods: get, path: "/kv/v1/*", handle: v.guard(v.readKeys()), scope: auth.Read, shared: true, acceptsBy: kvapi.Accepts},
		{methods: kvChanges, path: "/kv/v1/*", handle: v.guard(v.lead(s.Handle)), scope: auth.Write, shared: true, acceptsBy: kvapi.Accepts},
		{methods: post, path: "/kv/txn", handle: v.lead(s.HandleTransaction), scope: auth.Write, shared: true},
		{methods: get, path: "/kv/watch/{name}", handle: v.readHere(s.HandleWatch), scope: auth.Read, shared: true, bodyBytesMax: bodyless, accepts: strict.Parameters("prefix after")},
		{methods: get, path: "/kv/spaces", handle: v.read(s.HandleSpaces), scope: auth.Read, shared: true, bodyBytesMax: bodyless, accepts: strict.Parameters("after")},
		{methods: get, path: "/kv/spaces/{name}", handle: v.read(s.HandleSpaces), scope: auth.Read, shared: true, bodyBytesMax: bodyless},
		{methods: []string{fasthttp.MethodDelete, fasthttp.MethodPut}, path: "/kv/spaces/{name}", handle: v.lead(s.HandleSpaces), scope: auth.Admin, shared: true},
	}
}

// readKeys serves keys on disk at any node, and those in memory at the leader.
func (v *values) readKeys() fasthttp.RequestHandler {
	if v.common == nil {
		return v.spaces.Handle
	}
	atLeader := v.lead(v.spaces.Handle)
	afterBarrier := v.read(func(ctx *fasthttp.RequestCtx) {
		if v.spaces.InMemory(ctx) { // it was declared just now
			atLeader(ctx)
		} else {
			v.spaces.Handle(ctx)
		}
	})
	return func(ctx *fasthttp.RequestCtx) {
		if v.spaces.InMemory(ctx) {
			atLeader(ctx)
		} else {
			afterBarrier(ctx)
		}
	}
}

// lead has the leader of the keyspaces serve a route.
func (v *values) lead(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return v.common.lead(join.GroupValues, handle)
}

// close waits for writes whose clients have left. The cluster's logs have ended before.
func (v *values) close() {
	if v.spaces != nil {
		v.spaces.Close()
	}
	v.transactions.Close()
}

// touchAge is how long a stream of events trusts the last barrier.
const touchAge = 2 * time.Second

// inTouch fails if this node cannot know whether it misses writes to the keyspaces.
func (c *clustered) inTouch(ctx context.Context) error {
	if c == nil || c.Age(join.GroupValues) < touchAge {
		return nil
	}
	return c.Barrier(ctx, join.GroupValues)
}
