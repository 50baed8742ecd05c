package server

import (
	"context"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
)

// holdRetention keeps Prometheus's section storage.tsdb from shortening the retention that a
// store was last served with. It returns c as it counts then, and changes the node's settings
// likewise.
func holdRetention(ctx context.Context, n *Node, c config.Config, store kv.Store) config.Config {
	h, err := retain.Recall(ctx, store, retain.Policy(c), n.options.Now())
	if err != nil || h.Unknown {
		return c // remember logs it, and the grace keeps the data
	}
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	if held := n.Config().Holding(h.Policy.Keep); held.Retention.Time != n.Config().Retention.Time {
		n.config.Store(&held)
	}
	return c.Holding(h.Policy.Keep)
}
