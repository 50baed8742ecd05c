//test:unraced
package membertest

import (
	"errors"
	"testing"

	"github.com/varve-db/varve/cluster"
)

func TestUnfitSparesFormNoShard(t *testing.T) {
	spares := []cluster.Member{
		{Node: cluster.Node{Name: "fit", Place: cluster.Place{For: 2}}},
		{Node: cluster.Node{Name: "reserved", Place: cluster.Place{For: 3}}},
	}
	for name, want := range map[string]error{"fit": nil, "reserved": ErrNoSpare, "unknown": ErrNoSpare} {
		if _, err := sparesNamed(spares, 2, []string{"fit", name}); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}
