package server

import (
	"context"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/join"
	documentapi "github.com/varve-db/varve/door/documents"
	"github.com/varve-db/varve/model/document"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
)

// documentsPart is what the other parts need of documents.
type documentsPart struct{ store *document.Store }

// attachDocuments opens the document store, and adds its job and its routes.
func (v *values) attachDocuments(_ context.Context, p *parts) error {
	c, n := v.config.Documents, v.node
	// A sort keeps only keys from its limit on, so the limit has to fit into the node's memory.
	sortBytesMax := min(int64(c.SortBytesMax), max(v.memory.Limit()/2, 1<<20))
	store := document.New(v.transactions, document.Options{
		Now: n.options.Now, Logger: n.log, Registerer: n.registry, SlowQuery: c.SlowQuery,
		SortBytesMax: int(sortBytesMax), Memory: v.memory.Use("documents"),
		CacheBytes: int64(n.resources.Memory / 8), // about what the store takes for blocks
		ChangesAge: c.ChangesAge, ChangesBytes: int64(c.ChangesBytesMax), Group: v.common.group(join.GroupValues),
	})
	v.documents.store = store
	p.jobs = append(p.jobs, job{"documents", func(ctx context.Context) error { store.Run(ctx); return nil }})

	door := documentapi.New(store, documentapi.Options{
		Now: n.options.Now, Logger: n.log, Memory: v.memory, Streams: v.streams, MayRead: mayRead,
		Database: c.Database, Timeout: c.Timeout, WriteWait: v.common.writeWait(), Gather: v.askOtherNodes,
	})
	v.agreement.follow(func(c config.Config) error {
		store.SetChangeLimits(c.Documents.ChangesAge, int64(c.Documents.ChangesBytesMax))
		door.SetDatabase(c.Documents.Database)
		return nil
	})
	for _, r := range door.Routes() {
		served := route{methods: r.Methods, path: r.Path, handle: v.read(r.Handle), scope: auth.Read, shared: true, accepts: r.Accepts}
		if strings.HasSuffix(r.Path, "/_watch") {
			served.handle = v.readHere(r.Handle)
		}
		if r.AtLeader {
			served.handle = v.lead(r.Handle)
		}
		if r.Writes {
			served.scope = auth.Write
		}
		p.routes = append(p.routes, served)
	}
	cancel, closeParts := p.cancel, p.close
	p.cancel = func() { cancel(); door.Cancel() }
	p.close = func() error { door.Close(); return closeParts() }
	return nil
}

// askOtherNodes gathers the answers of the cluster to a client's request, and none to a node's.
func (v *values) askOtherNodes(request *fasthttp.RequestCtx, uri string) map[string][]byte {
	if v.common == nil || request.UserValue(passedKey{}) != nil {
		return nil
	}
	limited, cancel := context.WithTimeout(context.Background(), gatherMax)
	defer cancel()
	return v.common.Gather(limited, uri)
}
