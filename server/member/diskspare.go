package member

import "github.com/varve-db/varve/cluster"

// LeastSpare returns the free bytes above the reserve on the fullest running node of a member's shard.
func (m *Member) LeastSpare() (least int64, known bool) {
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
