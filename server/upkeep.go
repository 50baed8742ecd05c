package server

import (
	"context"
	"maps"
	"slices"

	"github.com/varve-db/varve/downsample"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tsdb"
)

// upkeep seals, thins and drops the samples of this node.
type upkeep struct {
	retention *retain.Retention
	jobs      []part.Job
	following []part.Job // They bring the settings of shard 1 to a further shard.
}

func openUpkeep(ctx context.Context, b *base, listed *gaps.Keeper) upkeep {
	r := openRetention(ctx, b, listed)
	u := upkeep{retention: r, jobs: []part.Job{
		{Name: "seals", Run: b.db.RunSeals},
		{Name: "months", Run: tsdb.NewMonths(b.db, r.WantsMonths).Run},
		{Name: "downsampling", Run: downsample.New(b.db, downsample.Options{Log: b.node.log}).Run},
		{Name: "retention", Run: r.Job.Run},
	}}
	if b.common != nil {
		if follow := r.Serve(b.common.Shards().Server); follow != nil {
			u.following = []part.Job{{Name: "settings of shard 1", Run: follow}}
		}
	}
	return u
}

func openRetention(ctx context.Context, b *base, listed *gaps.Keeper) *retain.Retention {
	n, c := b.node, b.common
	o := retain.Options{Config: n.Config, Obeyed: c.obeyed, Now: n.options.Now, Log: n.log, Registerer: n.registry}
	o.Archived = func() []retention.Partition { return archivedPartitions(b.archive.catalog) }
	o.ArchiveEffect = b.archive.effect
	o.Around = retention.Surroundings{
		Correcting: func() bool { return correcting(listed) },
		Spare:      b.leastSpareBytes, Reserve: b.store.Reserve, LendReserve: b.store.LendReserve,
	}
	keeper := retain.Keeper{Store: b.store, DB: b.db, Known: b.known, DiskFull: func() bool { return b.store.Room() >= kv.Reserved }}
	keeper.Lacking = func() int64 {
		spare, _ := b.store.Spare()
		return -spare
	}
	var cluster retain.Cluster
	if c != nil {
		cluster = retain.Cluster{Decisions: c, Members: c, Days: c, Directory: c.directory(), Client: c.calls(), Keys: b.values}
	}
	return retain.Open(ctx, keeper, cluster, o)
}

// correcting reports whether a correction runs, or has stopped so lately that its gap is pending.
func correcting(listed *gaps.Keeper) bool {
	for _, g := range listed.Board().List().All() {
		if g.Corrects() {
			return true
		}
	}
	return false
}

// leastSpareBytes returns the free bytes above the reserve on the fullest node of this shard.
func (b *base) leastSpareBytes() (spare int64, known bool) {
	spare, known = b.store.Spare()
	if b.common == nil {
		return spare, known
	}
	if other, told := b.common.LeastSpare(); told && (!known || other < spare) {
		return other, true
	}
	return spare, known
}

// remember gives a store that has no record of its retention settings one, before a start
// replaces them. Without it the node keeps all data for one grace.
func remember(ctx context.Context, n *Node, c config.Config, store kv.Store) {
	if err := retain.Remember(ctx, store, retain.Policy(c), n.options.Now()); err != nil {
		n.log.Warn("the earlier retention settings are not known", "err", err)
	}
}

// holdRetention keeps the defaults from shortening what a store was last told to keep. It returns c
// as it counts then, and changes the node's settings likewise.
func holdRetention(ctx context.Context, n *Node, c config.Config, store kv.Store) config.Config {
	h, err := retain.Recall(ctx, store, retain.Policy(c), n.options.Now())
	if err != nil || h.Unknown {
		return c // remember logs it, and the grace keeps the data
	}
	n.reloadMu.Lock()
	defer n.reloadMu.Unlock()
	own := n.Config().Holding(h.Policy)
	n.config.Store(&own)
	held := c.Holding(h.Policy)
	before, after := c.Common().Values(), held.Common().Values()
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if before[name] != after[name] {
			n.log.Info("setting is not given, so the data directory's value stays", "setting", name, "value", after[name])
		}
	}
	return held
}
