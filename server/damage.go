package server

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tsdb"
)

// mending connects the queue of damage to what finds it.
type mending struct {
	node  *Node
	queue *repair.Queue
}

func newMending(n *Node, c config.Config) *mending {
	return &mending{node: n, queue: repair.New(repair.Options{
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

func (m *mending) part(o *base) part.Part {
	tell := func(ctx *fasthttp.RequestCtx) {
		status := m.queue.Status()
		if !front.MayKeys(ctx) {
			for i := range status.Pending { // The bounds of damaged rows may be the keys of users.
				status.Pending[i].Lower = nil
				status.Pending[i].Upper = nil
			}
		}
		front.SucceedAPI(ctx, status)
	}
	scrub := func(ctx *fasthttp.RequestCtx) {
		m.queue.Scrub()
		tell(ctx)
		ctx.SetStatusCode(fasthttp.StatusAccepted)
	}
	return part.Part{
		Name: "damage", Findings: m.queue.Findings,
		Jobs: []part.Job{{Name: "scrubber", Run: func(ctx context.Context) error { return m.queue.RunScrubber(ctx, m.scrubbing(o)) }}},
		Routes: []api.Route{
			front.NodeStatus.On("GET", "/api/v1/status/damage", tell), front.NodeAdmin.On("POST", "/api/v1/admin/scrub", scrub),
		},
	}
}

func (m *mending) scrubbing(o *base) repair.ScrubOptions {
	c := m.node.Config().Storage
	families := offline.RowChecks()
	damaged := func(key []byte, err error) {
		m.queue.NoteRows(key, append(key[:len(key):len(key)], 0), repair.Unreadable, err.Error())
	}
	return repair.ScrubOptions{
		Files: o.store, Rate: int64(c.ScrubRate), Interval: c.ScrubInterval,
		Rows: func(ctx context.Context, from []byte, pace func(int) error) ([]byte, error) {
			return o.db.Scrub(ctx, from, tsdb.ScrubOptions{Families: families, Damaged: damaged, Pace: pace})
		},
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

func (d damageStatus) places() (places []string) {
	for _, p := range d.Parts {
		start := time.UnixMilli(p.Start).UTC().Format(time.RFC3339)
		places = append(places, fmt.Sprintf("partition %s of tenant %d (%s)", start, p.Tenant, p.Part))
	}
	for _, b := range d.Blocks {
		places = append(places, fmt.Sprintf("%d bytes at %d in %s", b.Bytes, b.Offset, b.File))
	}
	return places
}
