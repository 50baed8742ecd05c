package server

import (
	"context"
	"path/filepath"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/mend"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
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

// attach adds the routes to p.
func (m *mending) attach(p *parts, _ opened) {
	tell := func(ctx *fasthttp.RequestCtx) { succeedAPI(ctx, m.queue.Status()) }
	p.routes = append(p.routes,
		route{methods: get, path: "/api/v1/status/damage", handle: tell, scope: auth.Read, shared: true, bodyBytesMax: bodyless})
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
