package server

import (
	"context"
	"time"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door/keys"
	"github.com/varve-db/varve/internal/sse"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/model/blob"
	"github.com/varve-db/varve/model/document"
	"github.com/varve-db/varve/model/policy"
	"github.com/varve-db/varve/model/unit"
	"github.com/varve-db/varve/server/keyspaces"
)

// values is what the key-value parts of a node share. Each part has a file with its builder.
type values struct {
	base         *base
	group        lead.Group // the log of the first shard's keyspaces
	own          lead.Group // that of this node's shard
	clock        expiryClock
	transactions *txn.Store
	policies     *policy.Catalog
	units        *unit.Catalog                // nil: the node is alone
	placer       *placer                      // likewise
	kinds        map[placement.Kind]unit.Kind // of the data that moves between shards; builders add theirs
	streams      *sse.Streams
	sites        *sites

	// A builder sets these for the builders after it.
	hot       hotState
	blobs     *blob.Store
	large     keys.LargeValues
	uploads   part // It ends the large values after the store is closed.
	keyspaces *keyspaces.Service
	documents *document.Store
	keys      *keys.Handler
	agreement *agreement // nil: the node is alone
}

func newValues(b *base, group lead.Group, believed func() time.Time) *values {
	v := &values{base: b, group: group, own: b.common.group(join.GroupValues), clock: expiryClock{believed: believed}}
	v.kinds = map[placement.Kind]unit.Kind{}
	v.transactions = txn.New(b.values, b.replicated, txn.Options{Origin: b.origin})
	if b.common != nil {
		v.agreement = &agreement{common: b.common, node: b.node, values: b.values, own: b.config}
		v.units = unit.NewCatalog(v.transactions, b.common.Shards().Shard())
		v.units.Guard(b.common.Shards().Withheld)
		v.placer = &placer{clustered: b.common, values: v, copying: make(chan struct{}, 1)}
	}
	v.policies = policy.NewCatalog(v.transactions, b.node.log)
	v.sites = &sites{policies: v.policies}
	v.streams = sse.New(sse.Options{Alive: b.common.inTouch, Permit: b.node.access.permitStream})
	return v
}

// parts builds the key-value parts, bottom-up. After an error it returns those that were built.
func (v *values) parts(ctx context.Context) (all parts, err error) {
	for _, build := range []func(context.Context) (part, error){
		v.hotPart, v.blobsPart, v.redisPart, v.topicsPart, v.etcdPart, v.documentsPart, v.mongoPart, v.keysPart, v.commitsPart,
		v.regionKeysPart, v.keyMovesPart, v.copiesPart,
	} {
		p, err := build(ctx)
		if err != nil {
			return all, err
		}
		all = append(all, p)
	}
	if v.agreement != nil {
		all = append(all, v.agreement.part(all.follow))
	}
	return all, nil
}

func (v *values) keysPart(context.Context) (part, error) {
	b := v.base
	c := b.config
	engine := keyspaces.NewEngine(v.keyspaces)
	options := keys.Options{
		WriteWait: b.writeWait, Now: b.node.options.Now, Log: b.node.log, Registerer: b.node.registry,
		Memory: b.memory, ValueBytesMax: int(c.KV.ValueBytesMax), BatchBytesMax: int(c.KV.BatchBytesMax),
		Transactions: v.transactions, Policies: v.policies, Streams: v.streams, MayRead: mayRead,
		Get: v.hot.cache.Get, Admit: v.delay, Engine: engine,
		Retire: v.blobs.Retire, Large: v.large, Cluster: keys.Cluster{Units: v.units, OldNodes: b.common.hasOldNodes},
	}
	options.Cluster.Sites = keyspaces.NewSites(v.keyspaces)
	options.Cluster.CheckHidden = v.checkHidden
	options.Cluster.Remarks = func(name string, p policy.Policy) []string { return v.sites.remarks(name, p) }
	options.Cluster.CountKey = v.countKey
	options.Cluster.Commits = v.commitOptions()
	if v.placer != nil {
		options.Cluster.Placer = v.placer
		options.Cluster.Drops = v.placer
	}
	v.keys = keys.New(v.transactions.Rows(), options)
	routes := append(v.early(v.keys.Routes(v.admitKey)), keys.NewBrowser(v.keys, engine).Routes(v.admitBrowsing)...)
	return part{
		name: "keys", routes: routes, jobs: append(v.sweeps(), v.placer.jobs()...),
		cancel: v.streams.Close, close: infallible(v.streams.Close),
	}, nil
}

// close waits for writes whose clients have left. The cluster's logs have ended before.
func (v *values) close() error {
	if v.keys != nil {
		v.keys.Close()
	}
	v.transactions.Close()
	return nil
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
