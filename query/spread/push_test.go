package spread

import (
	"testing"

	"github.com/varve-db/varve/cluster/placement"
)

func TestOneOlderViewKeepsMetricsQLAtTheCoordinator(t *testing.T) {
	handles := map[placement.Number]*handle{1: {opened: opened{Dialect: true, Resamples: true}}, 2: {}}
	q := &Querier{views: &Views{Map: new(placement.Map), handles: handles}}
	if !q.Shards().LacksDialect || !q.Shards().LacksResampling {
		t.Error("the view of release 0.6.0 would get the functions of MetricsQL")
	}
}
