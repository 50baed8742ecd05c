package directory

import (
	"slices"

	"github.com/varve-db/varve/cluster/placement"
)

// "Has this cluster shards?" is four questions. Each answers false for a nil Directory, which is a single
// node's, and true outside the first shard. At the first shard they differ:
//
//	                                                 Grown  SeveralShards  Sharded  SpreadsReads
//	a second shard was drained and has ended         yes    no             no       no
//	a second shard serves, and has no slot yet       yes    yes            no       no
//	a second shard owns or holds slots               yes    yes            yes      yes
//	its last slot is back, by a map not logged here  yes    yes            no       yes

// InFirstShard reports whether this node has what only the first shard has, such as rules and policies.
func (d *Directory) InFirstShard() bool { return d == nil || d.Shard() == placement.First }

// Grown reports whether the cluster has ever had a second shard, so that requests for keys go by the map.
func (d *Directory) Grown() bool {
	return d != nil && (!d.InFirstShard() || len(d.Newest().Shards) > 1)
}

// SeveralShards reports whether this node's store may not be all of its cluster's data.
func (d *Directory) SeveralShards() bool {
	return d != nil && (!d.InFirstShard() || len(d.Newest().Serving()) > 1)
}

// Sharded reports whether samples go by the map. They also do while this shard is closed, and are refused there.
func (d *Directory) Sharded() bool {
	return d != nil && (!d.InFirstShard() || !d.Newest().Single() || d.Closed() != nil)
}

// SpreadsReads reports whether this node's database may lack samples that other shards have.
func (d *Directory) SpreadsReads() bool { return d != nil && (d.Sharded() || !d.Logged().Single()) }

// Others returns the serving shards but this node's.
func (d *Directory) Others() []placement.Number {
	return slices.DeleteFunc(d.Newest().Serving(), func(n placement.Number) bool { return n == d.Shard() })
}

// FirstAway reports whether the further shards agree that the first one is away. They do not wait for it then.
func (d *Directory) FirstAway() bool { return d != nil && d.away.Load() }

// SetFirstAway sets what FirstAway reports.
func (d *Directory) SetFirstAway(away bool) { d.away.Store(away) }
