package report

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/shard/control"
)

func TestAShardThatHasEndedIsNotCounted(t *testing.T) {
	s := clusterStatus{Sharding: &control.Status{Shards: []control.ShardStatus{
		{State: placement.Active}, {State: placement.Draining}, {State: placement.Ended},
	}}}
	var l line
	l.size(&s)
	if got := l.found[0].Text; !strings.HasPrefix(got, "2 shards.") {
		t.Errorf("the status says %q", got)
	}
}
