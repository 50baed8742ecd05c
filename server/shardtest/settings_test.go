package shardtest

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/retain"
)

const (
	settingsPath = "/api/v1/admin/cluster/settings"
	wholeDay     = 24 * time.Hour
)

// writeDays stores forty series on each of some days before today, and seals them on all nodes.
func (f *fleet) writeDays(ages ...int) {
	for _, age := range ages {
		f.write(1, fortySeries("m", time.Now().Add(-time.Duration(age)*wholeDay)))
	}
	for i := 1; i < len(f.nodes); i++ {
		f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
	}
}

// daysAt counts the partitions with samples on a node.
func (f *fleet) daysAt(i int) int {
	var list struct {
		Data struct{ Blocks []struct{ MinTime int64 } }
	}
	f.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, "/api/v1/status/tsdb/blocks", "").body), &list))
	days := map[int64]bool{}
	for _, b := range list.Data.Blocks {
		days[b.MinTime/wholeDay.Milliseconds()] = true
	}
	return len(days)
}

func TestSettingsOfAnyNodeReachAllShards(t *testing.T) {
	l := layout{shards: []int{1, 1}, spares: 1, flags: []string{"--cluster.detour-after=0"}, flagsOf: map[int][]string{2: {"--retention.time=5d"}}}
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.write(1, fortySeries("m", time.Now().Add(-10*wholeDay))+fortySeries("m", time.Now()))
		for i := 1; i <= 2; i++ {
			f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
		}
		var dry struct{ Data retain.Report }
		f.must(json.Unmarshal([]byte(f.demand(2, http.MethodPost, "/api/v1/admin/retention/dry_run", "[{match: [m], keep: 2d}]").body), &dry))
		if p := dry.Data.Policies[0]; p.Samples != 40 || p.Partitions != 2 {
			f.t.Errorf("the dry run: %+v", dry.Data)
		}

		f.demand(2, http.MethodPost, settingsPath, "")
		for i := 1; i <= 2; i++ {
			f.contains("the status", f.get(i, "/api/v1/status/retention"), `"retention.time":"5d"`, "Shard 1: ", "Shard 2: ")
		}
		f.contains("a comparison", f.demand(2, http.MethodPost, "/api/v1/admin/cluster/compare", ""), `"nodes":["n1"]`)

		// A new shard spares what only the earlier settings keep, since such days may move to it.
		f.form(3, 3)
		f.await("the grace at shard 3", func() bool {
			return strings.Count(f.log.String(), `msg="the retention settings keep less than before, no partition is affected yet" node=n3`) > 0
		})

		// A shard that is away gets a change later, and the reports say that it is missing.
		f.stop(2)
		f.demand(1, http.MethodPost, settingsPath, "")
		f.contains("the status", f.get(3, "/api/v1/status/retention"), `"retention.time":"90d"`, "on shard 2 is not known")
		f.contains("the dry run", f.ask(1, http.MethodPost, "/api/v1/admin/retention/dry_run", ""), "503 ", "shard 2")
		f.contains("a comparison", f.demand(1, http.MethodPost, "/api/v1/admin/cluster/compare", ""), `"missing":["n2"]`)
		f.start(2)
		f.awaitReady(2)
		f.await("the settings at shard 2", func() bool { return strings.Contains(f.get(2, settingsPath).body, `"retention.time":"90d"`) })
	})
}

func TestAShardRemovesNothingWithoutTheSettingsOfShard1(t *testing.T) {
	flags := []string{"--retention.grace=0", "--cluster.detour-after=0", "--storage.partition-width=2h", "--retention.time=2h"}
	l := layout{shards: []int{1, 1}, flags: flags}
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.write(1, fortySeries("m", time.Now().Add(-time.Hour)))
		f.demand(2, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
		f.stop(2)
		f.nodes[1].flags = []string{"--retention.time=1d"}
		f.restart(1)
		f.demand(1, http.MethodPost, settingsPath, "")
		f.stop(1)
		time.Sleep(6 * time.Hour)
		f.start(2)
		f.awaitReady(2)
		time.Sleep(7 * time.Second)
		if f.daysAt(2) != 1 {
			f.t.Error("shard 2 has dropped a partition by settings that were replaced")
		}
	})
}

func TestAllShardsDropToTheNewestHorizon(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1, 1}, flags: []string{"--retention.size=1GiB"}}, func(f *fleet) {
		f.share(false)
		f.writeDays(1, 2, 3)
		f.must(f.member(2).DropBefore(f.t.Context(), time.Now().Add(-wholeDay).Truncate(wholeDay).UnixMilli()))
		f.await("one day on each shard", func() bool { return f.daysAt(1) == 1 && f.daysAt(2) == 1 && f.daysAt(3) == 1 })
	})
}
