package keys

import (
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/mvcc"
	"github.com/varve-db/varve/server/front"
)

// admitBrowsing applies a keyspace's rates. A look at a key does not make it hot.
func (v *values) admitBrowsing(ctx *fasthttp.RequestCtx) bool {
	name, _ := ctx.UserValue("name").(string)
	return v.withinRate(ctx, name)
}

// etcdBrowser returns the routes that show etcd's keys. Without etcd's port store is nil.
func etcdBrowser(h *kvapi.Handler, store *mvcc.Store) []api.Route {
	admit := func(ctx *fasthttp.RequestCtx) bool {
		if store == nil {
			front.FailAPICode(ctx, fasthttp.StatusNotFound, "not_found",
				"this node does not serve etcd's keys: start it with --etcd.listen")
		}
		return store != nil
	}
	serve := func(ctx *fasthttp.RequestCtx) { h.HandleEtcd(ctx, store) }
	return kvapi.EtcdRoutes(serve, admit)
}
