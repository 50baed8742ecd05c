package levels

import (
	"errors"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/internal/feature"
)

func TestRowsWaitForOlderMembers(t *testing.T) {
	level := feature.Newest.Level()
	known := []cluster.Member{{Node: cluster.Node{RaftID: 1, Level: level - 1}}, {Node: cluster.Node{RaftID: 2, Level: level}}, {Node: cluster.Node{RaftID: 3, Level: level + 1}}}
	for name, c := range map[string]struct {
		id     uint64
		silent time.Duration
		want   error
	}{
		"older": {1, 0, ErrMixedVersions}, "older and down": {1, time.Hour, ErrMixedVersions}, "same": {2, 0, nil}, "newer": {3, 0, nil},
		"unknown": {4, 0, ErrMixedVersions}, "unknown and down": {4, cluster.DownAfter, nil},
	} {
		if err := peerUpgraded(known, level, c.id, "peer", c.silent); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
	if err := peerUpgraded(known, feature.Rows.Level(), 1, "peer", 0); err != nil {
		t.Errorf("a member without named keyspaces stops the rules: %v", err)
	}
}

func TestUnknownVersionAsksForNoUpgrade(t *testing.T) {
	const want = "the version of n1 is not known yet: try again when all nodes are ready"
	if err := peerUpgraded(nil, 1, 1, "n1", 0); err == nil || err.Error() != want {
		t.Error(err)
	}
}
