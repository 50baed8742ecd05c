package levels

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/feature"
)

func TestLevelOfAMemberThatIsDownCounts(t *testing.T) {
	members := []log.Member{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}}
	gossip := func(id uint64, has uint32) cluster.Member {
		return cluster.Member{Node: cluster.Node{RaftID: id, Level: has}}
	}
	first := gossip(1, feature.Repairs.Level())
	for name, c := range map[string]struct {
		stored map[uint64]uint32
		heard  []cluster.Member
		all    bool
	}{
		"never heard":      {nil, []cluster.Member{first}, false},
		"down and old":     {map[uint64]uint32{2: feature.Grace.Level()}, []cluster.Member{first}, false},
		"down and new":     {map[uint64]uint32{2: feature.Repairs.Level()}, []cluster.Member{first}, true},
		"upgraded":         {map[uint64]uint32{2: feature.Grace.Level()}, []cluster.Member{first, gossip(2, feature.Repairs.Level())}, true},
		"taken back":       {map[uint64]uint32{2: feature.Repairs.Level()}, []cluster.Member{first, gossip(2, feature.Grace.Level())}, false},
		"an old one, gone": {map[uint64]uint32{2: feature.Repairs.Level(), 3: feature.Grace.Level()}, []cluster.Member{first}, true},
	} {
		err := allHave(feature.Repairs.Level(), members, mergeLevels(members, c.stored, c.heard))
		if c.all != (err == nil) || err != nil && !errors.Is(err, ErrMixedVersions) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFeaturesKeepTheNumbersOfTheReleases(t *testing.T) {
	for f, want := range map[feature.Feature][2]int{
		feature.Rows: {2, 1}, feature.NamedKeyspaces: {3, 1}, feature.Grace: {4, 1}, feature.Repairs: {5, 1}, feature.Shards: {6, 2},
		feature.Fleet: {7, 3}, feature.Regions: {8, 4}, feature.Views: {9, 5}, feature.ExtendedKeys: {10, 6}, feature.ExtendedDocuments: {11, 7},
		feature.Scale: {12, 8}, feature.Reopening: {13, 9}, feature.Restrictions: {14, 9}, feature.Archive: {15, 10},
	} {
		if got := [2]int{int(f.Level()), f.Format()}; got != want {
			t.Errorf("a feature has the level and format %d, want %d", got, want)
		}
	}
}

func TestRememberedLevelsOfRefusedReleasesBlockNothing(t *testing.T) {
	l := &Levels{stored: map[uint64]uint32{2: feature.Rows.Level()}, o: Options{
		ID: 1, Members: func() []log.Member { return []log.Member{{ID: 1}, {ID: 2}, {ID: 3}} },
		HeardInShard: func() []cluster.Member { return nil },
	}}
	if floor := l.Floor(); floor != feature.Oldest.Level() {
		t.Errorf("nodes from level %d on may join", floor)
	}
	if err := l.Use(feature.Oldest); err != nil {
		t.Error(err)
	}
	if err := l.Has(feature.Oldest + 1); !errors.Is(err, ErrMixedVersions) {
		t.Errorf("a later feature: %v", err)
	}
}

func TestEachRefusedReleaseNamesTheNextOne(t *testing.T) {
	for level, want := range map[uint32][2]string{3: {"0.2.0", "0.3.0"}, 11: {"0.3.0", "0.4.0"}, 12: {"0.4.0", "0.5.0"}, 14: {"0.5.0", "0.6.0"}} {
		if release, next := feature.ReleaseOf(level); [2]string{release, next} != want {
			t.Errorf("level %d: %s, and then %s", level, release, next)
		}
	}
}
