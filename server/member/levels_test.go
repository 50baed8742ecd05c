package member

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
)

func TestLevelOfAMemberThatIsDownCounts(t *testing.T) {
	members := []log.Member{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}}
	gossip := func(id uint64, has uint32) cluster.Member {
		return cluster.Member{Node: cluster.Node{RaftID: id, Level: has}}
	}
	first := gossip(1, mendLevel)
	for name, c := range map[string]struct {
		stored map[uint64]uint32
		heard  []cluster.Member
		all    bool
	}{
		"never heard":      {nil, []cluster.Member{first}, false},
		"down and old":     {map[uint64]uint32{2: graceLevel}, []cluster.Member{first}, false},
		"down and new":     {map[uint64]uint32{2: mendLevel}, []cluster.Member{first}, true},
		"upgraded":         {map[uint64]uint32{2: graceLevel}, []cluster.Member{first, gossip(2, mendLevel)}, true},
		"taken back":       {map[uint64]uint32{2: mendLevel}, []cluster.Member{first, gossip(2, graceLevel)}, false},
		"an old one, gone": {map[uint64]uint32{2: mendLevel, 3: graceLevel}, []cluster.Member{first}, true},
	} {
		err := allHave(mendLevel, members, mergeLevels(members, c.stored, c.heard))
		if c.all != (err == nil) || err != nil && !errors.Is(err, ErrMixedVersions) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAMemberThatHasLeftIsJudgedByItsLastLevel(t *testing.T) {
	members := []log.MemberStatus{{Member: log.Member{ID: 1}}, {Member: log.Member{ID: 2}}, {Member: log.Member{ID: 3}}}
	doubted := inDoubt(members, map[uint64]uint32{1: rowsLevel, 2: rowsLevel - 1}, rowsLevel)
	if len(doubted) != 2 || doubted[0].ID != 2 || doubted[1].ID != 3 {
		t.Errorf("in doubt are %v, want the older member and the unknown one", doubted)
	}
}
