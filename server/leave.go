package server

import (
	"context"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/tsdb"
)

// leaveCluster makes a store that was a cluster's that of a single node.
func leaveCluster(ctx context.Context, n *Node, c config.Config, store *pebblekv.Store) error {
	ctx, end := sleep.Until(ctx, n.quit, errQuit)
	defer end()
	o := member.Options{Folder: c.Storage.Path, Now: n.options.Now, Random: n.options.Random, Log: n.log}
	remember(ctx, n, c, store)
	return member.Leave(ctx, o, store, func(log tsdb.SharedLog) (*tsdb.DB, error) {
		return openDB(ctx, n, c, store, tsdb.Options{Shared: log})
	})
}
