package shardtest

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/member/membertest"
	"github.com/varve-db/varve/server/offline"
)

func TestSparesBecomeAShardWithTheSettingsOfTheCluster(t *testing.T) {
	own := []string{"--retention.time=3d", "--storage.partition-width=2h", "--cluster.zone=b"}
	l := layout{shards: []int{3}, spares: 4, reference: true, flagsOf: map[int][]string{4: own, 5: own, 6: own}}
	withFleet(t, l, func(f *fleet) {
		now := time.Now()
		f.write(2, fmt.Sprintln("m 7", now.UnixMilli()))
		f.contains("a query", f.same(3, instant("m", now)), `"7"`)
		f.contains("a query at a spare", f.get(4, instant("m", now)), "503 ", "this node is a spare")
		f.contains("its readiness", f.get(4, "/-/ready"), "503 ", "this node is a spare")
		f.contains("its status", f.get(4, "/api/v1/status/cluster"), `"role":"spare"`)
		f.demand(4, http.MethodGet, "/-/healthy", "")
		metrics := f.get(4, "/metrics").body
		f.contains("its metrics", metrics, "varve_cluster_spare 1", "varve_cluster_waiting 0")
		if strings.Contains(metrics, "varve_cluster_ready") {
			f.t.Error("a spare has varve_cluster_ready, which raises an alert")
		}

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
		f.member(6).SetProblem("test", "of the second shard")
		time.Sleep(10 * time.Second)
		for _, i := range []int{1, 4} {
			if s := f.member(i).Status(); len(s.Nodes) != 3 || s.Voters != 3 || len(s.Problems) != i/4 {
				f.t.Errorf("the status at n%d: %+v", i, s)
			}
		}
		if report, err := f.member(5).Compare(f.t.Context()); err != nil || len(report.Differing) > 0 {
			f.t.Errorf("the comparison in shard 2: %+v, %v", report, err)
		}
	})
}

func TestMembersFindTheirShardAgain(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 3}}, func(f *fleet) {
		id := f.current().Shard(2).ID
		f.empty(2)
		f.nodes[2].flags = nil
		f.start(2) // It asks the first shard.
		f.awaitReady(2)
		f.await("its vote", func() bool { s := f.member(f.leader(2)).Status(); return len(s.Nodes) == 3 && s.Voters == 3 })

		f.stop(1)
		f.kill(2, 3, 4)
		f.must(os.RemoveAll(filepath.Join(f.nodes[3].folder, "store"))) // It has map.json.
		f.must(os.WriteFile(filepath.Join(f.nodes[4].folder, "map.json"), []byte("damaged"), 0o600))
		f.start(2, 3, 4)
		f.awaitReady(2, 3, 4)
		for _, i := range []int{2, 3, 4} {
			if s := f.member(i).Status(); s.Cluster != id {
				f.t.Errorf("n%d is in %s, not in %s", i, s.Cluster, id)
			}
		}
		f.contains("map.json", f.fileOf(4, "map.json"), id)
	})
}

func TestTheMapFollowsTheMembers(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		spare := f.add()
		joins := f.add("--cluster.shard=2")
		f.awaitListed(2, "n2 127.0.0.2:7481 n4 127.0.0.4:7481")
		f.contains("an unlisted name", f.get(spare, "/-/ready"), "this node is a spare")
		if err := membertest.Form(f.t.Context(), f.member(1), 3, []string{"n4"}); !errors.Is(err, membertest.ErrNoSpare) {
			f.t.Errorf("a member became part of another shard: %v", err)
		}

		f.stop(1, 2, spare, joins)
		for _, i := range []int{1, 2, joins} {
			f.nodes[i].address = fmt.Sprint("127.0.0.", 10+i)
			f.nodes[i].flags = []string{"--cluster.join=127.0.0.11:7481"}
		}
		f.start(1, 2, joins)
		f.awaitListed(1, "n1 127.0.0.11:7481")
		f.awaitListed(2, "n2 127.0.0.12:7481 n4 127.0.0.14:7481")

		f.stop(joins)
		f.await("the removal", func() bool { return f.ask(2, http.MethodDelete, "/api/v1/admin/cluster/nodes/n4", "").code/100 == 2 })
		f.awaitListed(2, "n2 127.0.0.12:7481")
	})
}

func TestAnEmptiedShardIsNotFoundedAgain(t *testing.T) {
	withFleet(t, layout{shards: []int{3}, spares: 1}, func(f *fleet) {
		// A replica of the first shard keeps the map in which the second has no id yet.
		leader := f.leader(1)
		lags := leader%3 + 1
		f.await("the spare", func() bool { return len(f.member(leader).Spares()) == 1 })
		f.isolate(true, 4)
		f.must(membertest.Form(f.t.Context(), f.member(leader), 2, []string{"n4"}))
		f.await("the map", func() bool { return f.member(lags).Shards().Logged().Revision > 0 })
		f.isolate(false, 4)
		f.isolate(true, lags)
		f.awaitReady(4)

		f.empty(4)
		f.isolate(true, 4)
		f.cut(4, lags, false)
		f.start(4)
		f.awaitStatus(4, "a node of shard 1 to confirm the new shard")
		f.isolate(false, 4)
		f.awaitStatus(4, "a shard is never founded again")
		f.awaitReady(leader) // Readiness depends on the own shard only.
	})
}

func TestAFirstShardThatKnowsNoOtherShardNeverServes(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 1, zones: 2, apart: 35 * time.Millisecond}, func(f *fleet) {
		f.stop(1)
		older := map[string]string{"empty": f.t.TempDir(), "copied": f.t.TempDir(), "reset": f.t.TempDir()}
		f.must(os.CopyFS(older["copied"], os.DirFS(f.nodes[1].folder)))
		f.must(os.CopyFS(older["reset"], os.DirFS(f.nodes[1].folder)))
		f.start(1)
		f.awaitReady(1)
		f.form(2, 2)
		newest := f.nodes[1].folder
		for _, kind := range []string{"empty", "reset", "copied"} {
			f.stop(1)
			f.nodes[1].folder = older[kind]
			if kind == "reset" {
				f.must(f.reset(1, false))
			}
			f.start(1)
			for until := time.Now().Add(5 * time.Second); time.Now().Before(until); time.Sleep(50 * time.Millisecond) {
				codes := []int{
					f.ask(1, http.MethodPut, "/kv/v1/default/k", "v").code / 100,
					f.ask(1, http.MethodPost, "/api/v1/import/prometheus", "m 1").code / 100,
					f.get(1, instant("m", time.Now())).code / 100,
				}
				if slices.Contains(codes, 2) {
					f.t.Fatalf("the %s folder serves: %v", kind, codes)
				}
			}
			if kind == "copied" {
				f.contains(kind, f.get(1, "/-/ready"), "older than the map")
			} else if err := f.failure(1); !errors.Is(err, directory.ErrForeign) {
				f.t.Errorf("the %s folder ended with: %v", kind, err)
			}
		}
		f.stop(1)
		f.nodes[1].folder = newest
		f.start(1)
		f.awaitReady(1, 2)
	})
}

// The shards are 1, 3, 2, 3, and the third one comes back with its old volume.
func TestNodesOfAnEndedShardAreSpares(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1, 1}}, func(f *fleet) {
		end := func(next *placement.Map) error {
			next.Shard(3).State = placement.Ended
			return nil
		}
		ids := map[string]bool{f.current().Shard(3).ID: true}
		f.change(end)
		f.form(3, 3) // The node has noticed while it ran.
		ids[f.current().Shard(3).ID] = true

		f.stop(3)
		f.change(end)
		f.form(3, f.add("--cluster.shard=3"))
		ids[f.current().Shard(3).ID] = true
		f.start(3)
		f.awaitStatus(3, "this node is a spare")
		if left, _ := os.ReadDir(f.nodes[3].folder); len(left) != len(f.setAside(3)) || len(ids) != 3 {
			f.t.Errorf("the folder has %v, and the shard had the ids %v", left, ids)
		}

		// A store stays if the map does not list its id as ended.
		f.change(func(next *placement.Map) error {
			next.Shard(3).ID = "other"
			return end(next)
		})
		if err := f.failure(4); !errors.Is(err, directory.ErrForeign) {
			f.t.Errorf("it ended with: %v", err)
		}
		check := offline.Inspection{Path: f.nodes[4].folder, Out: io.Discard, Progress: io.Discard}
		f.must(check.Run(f.t.Context()))
		store, err := pebblekv.Open(filepath.Join(check.Path, "store"), pebblekv.Options{Reserve: -1})
		f.must(err)
		var b kv.Batch
		b.Set(directory.Key(directory.KindMap), []byte("{}"))
		f.must(errors.Join(store.Apply(&b, kv.Sync), store.Close()))
		if err := check.Run(f.t.Context()); !errors.Is(err, offline.ErrDamaged) {
			f.t.Errorf("the check of a damaged map: %v", err)
		}
	})
}

func (f *fleet) fileOf(i int, name string) string {
	f.t.Helper()
	text, err := os.ReadFile(filepath.Join(f.nodes[i].folder, name))
	f.must(err)
	return string(text)
}

func (f *fleet) awaitStatus(i int, text string) {
	f.t.Helper()
	f.await(text, func() bool { return strings.Contains(f.get(i, "/api/v1/status/cluster").body, text) })
}

// awaitListed waits until the map has these names and addresses in a shard.
func (f *fleet) awaitListed(shard placement.Number, want string) {
	f.t.Helper()
	f.await(want+" in the map", func() bool {
		var got []string
		for _, n := range f.current().Shard(shard).Nodes {
			got = append(got, n.Name, n.Address)
		}
		return strings.Join(got, " ") == want
	})
}

// The removal of one node takes the vote of the other, which no running node has ever heard.
func TestTwoDeadNodesOfFiveAreRemovedAfterARestart(t *testing.T) {
	withFleet(t, layout{shards: []int{5}}, func(f *fleet) {
		f.stop(1, 2, 3, 4, 5)
		f.start(1, 2, 3)
		f.awaitReady(1, 2, 3)
		remove := func(name string) bool {
			return f.ask(1, http.MethodDelete, "/api/v1/admin/cluster/nodes/"+name, "").code == http.StatusNoContent
		}
		f.await("the first removal", func() bool { return remove("n5") })
		time.Sleep(5 * time.Second)
		if n := f.member(f.leader(1)).Status().Nodes[3]; n.Role != "learner" || n.State != "down" || n.Copying || !remove("n4") {
			f.t.Errorf("this node is not removed: %+v", n)
		}
	})
}
