package keys

import (
	"context"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/keys/api/documents"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
)

// documentsPart opens the document store, and serves it over HTTP.
func (v *values) documentsPart() (store *document.Store, _ part.Part) {
	n := v.node
	c := v.node.Config.Documents
	// A sort uses the disk only from its limit on, so the limit has to fit into the node's memory.
	sortBytesMax := min(int64(c.SortBytesMax), max(v.node.Memory.Limit()/2, 1<<20))
	options := document.Options{
		Now: n.Now, Logger: n.Log, Registerer: n.Registry, SlowQuery: c.SlowQuery,
		SortBytesMax: int(sortBytesMax), Memory: v.node.Memory.Use("documents"), Spill: v.openSpill(),
		CacheBytes: int64(n.Resources.Memory / 8), // about what the store takes for blocks
		ChangesAge: c.ChangesAge, ChangesBytes: int64(c.ChangesBytesMax), Group: v.own, GuardedNow: v.clock.Now, Units: v.units,
	}
	if v.placer != nil {
		options.Everywhere = func(ctx context.Context, database string) ([]document.Collection, error) {
			return v.placer.Collections(ctx, store, database)
		}
	}
	store = document.New(v.transactions, options)
	h := documents.New(store, documents.Options{
		Now: n.Now, Logger: n.Log, Memory: v.node.Memory, Streams: v.streams, MayRead: front.MayRead,
		Database: c.Database, Timeout: c.Timeout, WriteWait: v.cluster.writeWait(), Gather: v.askOtherNodes, Gathered: front.Gathered,
		Watch: watch.New(watch.Options{}).Conn,
	})
	return store, part.Part{
		Name: "documents", Routes: v.losses.Warn(h.Routes(), h.Unit), Cancel: h.Cancel, Close: part.Infallible(h.Close),
		Findings: store.Findings,
		Jobs:     []part.Job{{Name: "documents", Run: func(ctx context.Context) error { store.Run(ctx); return nil }}},
		Follow: func(c config.Config) error {
			store.SetChangeLimits(c.Documents.ChangesAge, int64(c.Documents.ChangesBytesMax))
			h.SetDatabase(c.Documents.Database)
			return nil
		},
	}
}

// askOtherNodes gathers the answers of the cluster to a client's request, and none to a node's.
func (v *values) askOtherNodes(request *fasthttp.RequestCtx, uri string) map[string][]byte {
	if v.cluster == nil || front.Forwarded(request) {
		return nil
	}
	limited, cancel := context.WithTimeout(context.Background(), gatherMax)
	defer cancel()
	return v.cluster.Member.Gather(limited, uri)
}
