package server

import (
	"context"
	"path/filepath"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/mend"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// mending connects the queue of damage to what finds it.
type mending struct {
	node  *Node
	queue *mend.Queue
}

func newMending(n *Node, c config.Config) *mending {
	return &mending{node: n, queue: mend.New(mend.Options{
		Folder: c.Storage.Path, Store: filepath.Join(c.Storage.Path, config.StoreFolder),
		Now: n.options.Now, Log: n.log, Registerer: n.registry,
	})}
}

// openStore opens the store with the damage that is known of it, and queues what reads meet.
func (m *mending) openStore(ctx context.Context, c config.Config) (*pebblekv.Store, error) {
	if err := m.queue.Load(); err != nil {
		return nil, err
	}
	store, err := openWithRoom(ctx, m.node, c)
	if err == nil {
		store.Watch(m.queue.NoteFlaw)
	}
	return store, err
}

// watchAlone queues the damage of a single node's database. A member does that itself.
func (m *mending) watchAlone(o *opened) error {
	if o.common != nil {
		return nil
	}
	return m.queue.Watch(o.db, false)
}

// attach adds the scrubber and the routes to p.
func (m *mending) attach(p *parts, o opened) {
	p.jobs = append(p.jobs, job{"scrubber", func(ctx context.Context) error { return m.queue.RunScrubber(ctx, m.scrubbing(o)) }})
	if o.common == nil {
		p.jobs = append(p.jobs, job{"damage", func(ctx context.Context) error { return m.queue.RunAlone(ctx, o.store, o.db) }})
	}
	tell := func(ctx *fasthttp.RequestCtx) { succeedAPI(ctx, m.queue.Status()) }
	scrub := func(ctx *fasthttp.RequestCtx) {
		m.queue.Scrub()
		tell(ctx)
		ctx.SetStatusCode(fasthttp.StatusAccepted)
	}
	p.routes = append(p.routes,
		route{methods: get, path: "/api/v1/status/damage", handle: tell, scope: auth.Read, shared: true, bodyBytesMax: bodyless},
		route{methods: post, path: "/api/v1/admin/scrub", handle: scrub, scope: auth.Admin, shared: true, bodyBytesMax: bodyless})
}

func (m *mending) scrubbing(o opened) mend.ScrubOptions {
	c := m.node.Config().Storage
	families := offline.RowChecks()
	damaged := func(key []byte, err error) {
		m.queue.NoteRows(key, append(key[:len(key):len(key)], 0), mend.Unreadable, err.Error())
	}
	return mend.ScrubOptions{
		Files: o.store, Rate: int64(c.ScrubRate), Interval: c.ScrubInterval,
		Rows: func(ctx context.Context, from []byte, pace func(int) error) ([]byte, error) {
			return o.db.Scrub(ctx, from, tsdb.ScrubOptions{Families: families, Damaged: damaged, Pace: pace})
		},
	}
}

// guardBackups lets the snapshots of a find and know damage.
func (m *mending) guardBackups(a *admin, store *pebblekv.Store) {
	a.pending = m.queue.Err
	a.verify = func(ctx context.Context) error {
		flaws, err := store.VerifyTables(ctx)
		for _, f := range flaws {
			m.queue.NoteFlaw(f)
		}
		return err
	}
}

// sound has another replica answer a read of samples that meets damage here.
func (c *clustered) sound(handle fasthttp.RequestHandler) fasthttp.RequestHandler {
	return func(ctx *fasthttp.RequestCtx) {
		who := func() member.Caller {
			who := member.Caller{Tenant: tenant.Default, TenantHeader: tenantHeader}
			if caller := callerOf(ctx); caller != nil {
				who.User, who.Scopes, who.Tenant = caller.identity.Name, uint32(caller.identity.Scopes), caller.name
			}
			return who
		}
		if err := c.ReadSound(ctx, ctx.UserValue(passedKey{}) != nil, who, func() { handle(ctx) }); err != nil {
			ctx.SetConnectionClose() // the body may not have been read
			comeAgain(ctx, err.Error())
		}
	}
}

// damageStatus is what of the stored data cannot be read, as far as it was met.
type damageStatus struct {
	Parts         []tsdb.DamagedPart      `json:"parts"`  // of partitions, which answers lack
	Blocks        []pebblekv.DamagedBlock `json:"blocks"` // of the store's tables
	SetAsideBytes int64                   `json:"setAsideBytes"`
}

func damageOf(store *pebblekv.Store, db *tsdb.DB) func() (damageStatus, error) {
	return func() (damageStatus, error) {
		parts, err := db.DamagedParts()
		return damageStatus{parts, store.DamagedBlocks(), store.SetAsideBytes()}, err
	}
}
