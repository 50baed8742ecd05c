package levels

import (
	"testing"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/feature"
)

func TestLevelOfANodeOfAnotherShardCountsWhileItIsDown(t *testing.T) {
	nodes := []placement.Node{{Name: "far"}}
	gossip := func(has uint32) []cluster.Member {
		return []cluster.Member{{Node: cluster.Node{Name: "far", Level: has}}}
	}
	for name, c := range map[string]struct {
		stored map[string]uint32
		heard  []cluster.Member
		want   bool
	}{
		"never heard":      {nil, nil, false},
		"down and old":     {map[string]uint32{"far": feature.Shards.Level()}, nil, false},
		"down and new":     {map[string]uint32{"far": feature.Fleet.Level()}, nil, true},
		"upgraded":         {map[string]uint32{"far": feature.Shards.Level()}, gossip(feature.Fleet.Level()), true},
		"taken back":       {map[string]uint32{"far": feature.Fleet.Level()}, gossip(feature.Shards.Level()), false},
		"an old one, gone": {map[string]uint32{"gone": feature.Shards.Level()}, gossip(feature.Fleet.Level()), true},
	} {
		if err := (fleet{Others: c.stored}).merge(nodes, c.heard).allHave(feature.Fleet.Level(), nodes); (err == nil) != c.want {
			t.Errorf("%s: %v", name, err)
		}
	}
	user := cluster.Member{Figures: cluster.Figures{Hints: cluster.Hints{Uses: feature.Fleet.Level()}}}
	if got := (fleet{}).merge(nil, []cluster.Member{user}).merge(nil, nil); got.Used != feature.Fleet.Level() {
		t.Errorf("the level in use is %d after its user has gone", got.Used)
	}
}
