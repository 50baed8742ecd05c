package shardtest

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

const statusPath = "/api/v1/status/cluster"

func TestSparesBecomeAShardWithTheSettingsOfTheCluster(t *testing.T) {
	own := []string{"--retention.time=3d", "--storage.partition-width=2h", "--cluster.zone=b"}
	l := layout{shards: []int{3}, spares: 4, reference: true, flagsOf: map[int][]string{4: own, 5: own, 6: own}}
	withFleet(t, l, func(f *fleet) {
		now := time.Now()
		f.write(2, fmt.Sprintln("m 7", now.UnixMilli()))
		f.contains("a query", f.same(3, instant("m", now)), `"7"`)
		f.contains("a query at a spare", f.get(4, instant("m", now)), "503 ", "this node is a spare")
		f.contains("its readiness", f.get(4, "/-/ready"), "503 ", "this node is a spare")
		f.demand(4, http.MethodGet, "/-/healthy", "")

		f.form(2, 4, 5, 6)
		m := f.current()
		if s := m.Shard(2); s.State != placement.Active || s.ID != f.member(5).Status().Cluster || s.Nodes[2].Zone != "b" {
			f.t.Errorf("the map: %s", m.Encode())
		}
		if s := m.Shard(1); s.ID != f.member(1).Status().Cluster || len(s.Nodes) != 3 {
			f.t.Errorf("the map: %s", m.Encode())
		}
		if spares := f.member(1).Spares(); len(spares) != 1 || spares[0].Name != "n7" {
			f.t.Errorf("spares: %v", spares)
		}
		want, _ := f.member(1).Settings()
		for i := 1; i <= 6; i++ {
			if got, _ := f.member(i).Settings(); len(want.Differences(got)) > 0 {
				f.t.Errorf("n%d obeys %v", i, want.Differences(got))
			}
		}
		f.share(false)
		time.Sleep(3 * time.Second)
		for _, i := range []int{1, 4} {
			if s := f.member(i).Status(); len(s.Nodes) != 3 || s.Voters != 3 || len(s.Problems) > 0 {
				f.t.Errorf("the status at n%d: %+v", i, s)
			}
		}
		f.kill(5)
		f.start(5)
		f.awaitReady(5)
	})
}
