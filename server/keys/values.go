package keys

import (
	"context"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/sse"
	kvapi "github.com/varve-db/varve/keys/api/kv"
	"github.com/varve-db/varve/keys/blob"
	"github.com/varve-db/varve/keys/policy"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/region/recall"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/keyspaces"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/policies"
)

// values is what the key-value parts of a node share. Each part has a file with its builder, and no builder sets a field.
type values struct {
	node    Node
	store   Store
	cluster *Cluster // nil: the node is alone
	regions Regions

	group        lead.Group // the log of the first shard's keyspaces
	own          lead.Group // that of this node's shard
	clock        retention.ExpiryClock
	transactions *txn.Store
	policies     *policy.Catalog
	units        *unit.Catalog    // nil: the node is alone
	placer       *policies.Placer // likewise
	losses       policies.Losses
	streams      *sse.Streams
	hot          hotState
}

func newValues(n Node, store Store, c *Cluster, r Regions) *values {
	v := &values{node: n, store: store, cluster: c, regions: r, group: c.member().Keyspaces(), own: c.member().Group(join.GroupValues)}
	v.clock.Believed = n.Believed
	v.transactions = txn.New(store.Values, store.Replicated, txn.Options{Origin: store.Positions})
	v.policies = policy.NewCatalog(v.transactions, n.Log)
	if m := c.member(); m != nil {
		v.units = unit.NewCatalog(v.transactions, m.Shards().Shard())
		v.units.Guard(m.Shards().Withheld)
		v.placer = policies.New(policies.Options{
			Directory: m.Shards().Directory, Client: m.Shards().Client, Samples: m.Group(join.GroupSamples), Keys: v.own,
			Policies: v.policies, Units: v.units, Fits: c.Fits, Log: n.Log,
		})
	}
	v.losses = policies.NewLosses(v.placer, store.Rows)
	v.hot.init(n, v.transactions)
	v.streams = sse.New(sse.Options{Alive: c.inTouch, Permit: n.Access.PermitStream})
	return v
}

func (v *values) keysPart(spaces *keyspaces.Service, blobs *blob.Store, s sites, recalled *recall.Service) (*kvapi.Handler, part.Part) {
	c := v.node.Config
	engine := keyspaces.NewEngine(spaces)
	options := kvapi.Options{
		WriteWait: v.cluster.writeWait(), Now: v.node.Now, Log: v.node.Log, Registerer: v.node.Registry,
		Memory: v.node.Memory, ValueBytesMax: int(c.KV.ValueBytesMax), BatchBytesMax: int(c.KV.BatchBytesMax),
		Transactions: v.transactions, Policies: v.policies, Streams: v.streams, MayRead: front.MayRead,
		Cache: v.hot.cache, Admit: v.delay, Engine: engine,
		Retire: blobs.Retire, Large: kvapi.NewLargeValues(blobs, v.node.Memory, c.HTTP.ReadTimeout, c.HTTP.WriteTimeout),
		Cluster: kvapi.Cluster{Units: v.units},
	}
	options.Cluster.Sites = keyspaces.NewSites(spaces)
	options.Cluster.CheckHidden = v.checkHidden
	options.Cluster.Remarks = s.regions.Remarks
	options.Cluster.Hidden = s.copies.Hidden
	options.Cluster.CountKey = v.countKey
	options.Cluster.Commits = v.commitOptions()
	if v.cluster == nil { // A member reads through its guard, which knows the rows that need a repair.
		options.GetMany = v.store.Own.GetMany
	}
	if recalled != nil {
		options.Cluster.Withheld = func(name string) error { return recalled.Await(context.Background(), name) }
	}
	if v.placer != nil {
		options.Cluster.Placer = v.placer
		options.Cluster.Drops = v.placer
		options.Cluster.Fits = v.cluster.Fits
	}
	h := kvapi.New(v.transactions.Rows(), options)
	routes := append(v.early(h.Routes(v.admitKey)), kvapi.NewBrowser(h, engine).Routes(v.admitBrowsing)...)
	return h, part.Part{Name: "keys", Routes: routes, Jobs: v.sweeps(h), Cancel: v.streams.Close, Close: part.Infallible(v.streams.Close)}
}

// transactionsPart waits for writes whose clients have left. The cluster's logs have ended before.
func (v *values) transactionsPart(h *kvapi.Handler) part.Part {
	return part.Part{Name: "transactions", Close: part.Infallible(func() {
		if h != nil {
			h.Close()
		}
		v.transactions.Close()
	})}
}
