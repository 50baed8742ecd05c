package shardtest

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/server"
)

const commands = "/api/v1/admin/cluster/"

// sharding returns what a node says of the shards, or the zero value.
func (f *fleet) sharding(i int) server.Sharding {
	var status struct {
		Data struct{ Sharding server.Sharding }
	}
	_ = json.Unmarshal([]byte(f.get(i, "/api/v1/status/cluster").body), &status)
	return status.Data.Sharding
}

// grow runs the command at a node once it knows a number of spares, and waits until the new shards have slots.
func (f *fleet) grow(i, spares int, query string) {
	f.t.Helper()
	f.await("the spares", func() bool {
		return len(f.sharding(i).Spares) == spares && len(f.sharding(f.leader(1)).Spares) == spares
	})
	f.demand(i, http.MethodPost, commands+"grow?"+query, "")
	f.await("the slots of the new shards", func() bool { return len(f.current().Sharers()) == len(f.current().Serving()) && f.formed() })
	f.bring()
}

func (f *fleet) formed() bool {
	for _, s := range f.current().Shards {
		if s.State == placement.Forming || s.History != "" {
			return false
		}
	}
	return true
}

func TestCommandsAreCarriedOutOrRefusedWithTheReason(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 2}, func(f *fleet) {
		refused := func(i int, command string, wanted ...string) {
			f.t.Helper()
			f.contains(command, f.ask(i, http.MethodPost, commands+command, ""), wanted...)
		}
		f.await("the spares", func() bool { return len(f.sharding(1).Spares) == 2 })
		refused(1, "grow", "409", "shard 2 needs 3 spares, and has 2")
		refused(1, "grow?history=some", "400", "auto, all or none")
		refused(1, "grow?replicas=x", "400", "replicas cannot be")
		refused(1, "drain?shard=1", "400", "shard 1 cannot be drained")
		refused(1, "drain?shard=2", "409", "there is no shard 2")
		refused(1, "pause", "409", "never grown")
		f.contains("plan", f.get(1, commands+"plan?nodes=10&price=500"), `"slots":12288`, `"monthlyCost":5000`)
		f.contains("dry run", f.demand(1, http.MethodPost, commands+"grow?replicas=1&dry_run=true", ""), `"shard":3`, "has one node")
		if revision := f.current().Revision; revision != 0 {
			f.t.Fatalf("the map has the revision %d before any command was carried out", revision)
		}

		f.grow(1, 2, "replicas=1&spares=n2")
		f.awaitReady(2)
		f.demand(2, http.MethodPost, commands+"pause", "")
		s := f.sharding(2)
		if !s.Paused || s.Shard != 2 || len(s.Spares) != 1 || len(s.Shards) != 2 || s.Shards[1].Slots != 8192 || !s.Shards[0].Nodes[0].Leads {
			f.t.Errorf("status after grow and pause: %+v", s)
		}
		refused(2, "drain?shard=2&lose_data=true", "409", "has a majority")
		f.contains("metrics", f.get(1, "/metrics"), `varve_cluster_shard_slots{shard="2"} 8192`, `varve_cluster_shard_leaderless{shard="2"} 0`)
	})
}
