package member

import (
	"maps"
	"slices"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/tsdb"
)

// memoryLimits has the last memory limit that each other member reported, by its id. A member
// that is down has to hold what it has missed when it returns.
type memoryLimits map[uint64]int64

// smallest notes what was heard, and returns the lowest limit among the members other than self.
func (l memoryLimits) smallest(self string, members []log.MemberStatus, heard []cluster.Member) tsdb.Replicas {
	for _, other := range heard {
		if other.Hints.MemoryLimit > 0 {
			l[other.RaftID] = other.Hints.MemoryLimit
		}
	}
	maps.DeleteFunc(l, func(id uint64, _ int64) bool {
		return !slices.ContainsFunc(members, func(m log.MemberStatus) bool { return m.ID == id })
	})
	others := tsdb.Replicas{AllKnown: true}
	for _, m := range members {
		switch limit := l[m.ID]; {
		case m.Name == self:
		case limit == 0:
			others.AllKnown = false
		case others.Limit == 0 || limit < others.Limit:
			others.Limit, others.Member = limit, m.Name
		}
	}
	return others
}
