//test:unraced
package membertest

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/levels"
	"github.com/varve-db/varve/internal/feature"
)

func TestUnfitSparesFormNoShard(t *testing.T) {
	spares := []cluster.Member{
		{Node: cluster.Node{Name: "fit", Level: feature.Shards.Level(), Place: cluster.Place{For: 2}}},
		{Node: cluster.Node{Name: "old", Level: feature.Shards.Level() - 1}},
		{Node: cluster.Node{Name: "reserved", Level: feature.Shards.Level(), Place: cluster.Place{For: 3}}},
	}
	for name, want := range map[string]error{"fit": nil, "old": levels.ErrMixedVersions, "reserved": ErrNoSpare, "unknown": ErrNoSpare} {
		if _, err := sparesNamed(spares, 2, []string{"fit", name}); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}
