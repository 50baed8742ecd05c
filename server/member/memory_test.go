package member

import (
	"testing"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/tsdb"
)

func TestSmallestMemoryLimit(t *testing.T) {
	members := make([]log.MemberStatus, 3)
	for i, name := range []string{"a", "b", "c"} {
		members[i].ID, members[i].Name = uint64(i+1), name
	}
	says := func(id uint64, limit int64) []cluster.Member {
		return []cluster.Member{{Node: cluster.Node{RaftID: id}, Figures: cluster.Figures{Hints: cluster.Hints{MemoryLimit: limit}}}}
	}
	limits := memoryLimits{}
	for _, step := range []struct {
		name    string
		members int
		heard   []cluster.Member
		want    tsdb.Replicas
	}{
		{"c has not reported", 3, says(2, 200), tsdb.Replicas{Limit: 200, Member: "b"}},
		{"c is smaller", 3, says(3, 100), tsdb.Replicas{Limit: 100, Member: "c", AllKnown: true}},
		{"c is down", 3, says(2, 200), tsdb.Replicas{Limit: 100, Member: "c", AllKnown: true}},
		{"c is removed", 2, says(3, 100), tsdb.Replicas{Limit: 200, Member: "b", AllKnown: true}},
	} {
		if got := limits.smallest("a", members[:step.members], step.heard); got != step.want {
			t.Errorf("%s: %+v, want %+v", step.name, got, step.want)
		}
	}
}
