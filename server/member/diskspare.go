package member

import (
	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/kv"
)

// diskSpare returns Hints.DiskSpare.
func diskSpare(store kv.Store) int64 {
	disk, measured := store.Disk().(interface {
		Needs(kv.Room) (free, needed int64)
	})
	if !measured {
		return 0
	}
	if free, reserve := disk.Needs(kv.Plenty); free > 0 {
		return free - reserve
	}
	return 0
}

// LeastSpare returns the free bytes above the reserve on the fullest running node of a member's shard.
func LeastSpare(m *Member) (least int64, known bool) {
	if m.gossip.Load() == nil {
		return 0, false
	}
	for _, other := range m.heardInShard() {
		spare := other.Hints.DiskSpare
		tells := other.State == cluster.Up && (spare != 0 || other.Full)
		if tells && (!known || spare < least) {
			least, known = spare, true
		}
	}
	return least, known
}
