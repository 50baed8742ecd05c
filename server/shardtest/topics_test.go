package shardtest

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
)

// No request for a topic follows the failover, as when all its clients are down.
func TestOnlyTheLeaderReportsLagAlsoAfterAFailover(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.demand(1, http.MethodPut, "/kv/topics/orders/groups/billing", "")
		f.demand(2, http.MethodPost, "/kv/topics/orders/batch", `{"messages":[{"data":"a"},{"data":"b"}]}`)
		nodes := []int{1, 2, 3}
		for _, last := range []bool{false, true} {
			leader := f.leader(placement.First)
			f.await("the lag at the leader alone", func() bool {
				return !slices.ContainsFunc(nodes, func(i int) bool {
					return strings.Contains(f.get(i, "/metrics").body, `varve_topics_lag_messages{group="billing",topic="orders"} 2`) != (i == leader)
				})
			})
			if !last {
				f.kill(leader)
				nodes = slices.DeleteFunc(nodes, func(i int) bool { return i == leader })
			}
		}
	})
}
