package shardtest

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/server/offline"
)

const clusterStatus = "/api/v1/status/cluster"

func TestCopiesOutlastARestoreOfShard1(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	l.reference = false
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.backUp(1, place)
		const policy = `{"copies":1,"shard":2}`
		for _, name := range []string{"users", "waste", "deleted"} {
			f.declareAt(1, name, policy)
			f.demand(1, http.MethodPut, "/kv/v1/"+name+"/k", "v")
		}
		f.demand(1, http.MethodDelete, "/kv/spaces/deleted", "")
		f.await("the deletion", func() bool { return strings.Contains(f.log.String(), "keyspace=deleted/") })
		f.stop(1)
		f.nodes[1].folder, _ = f.restoredFolder(place)
		f.start(1)
		f.awaitReady(1)
		f.await("the status", func() bool { return strings.Count(f.get(1, clusterStatus).body, `"state":"no policy","keys":1`) == 2 })
		time.Sleep(2 * time.Minute)
		f.contains("the metrics", f.get(2, "/metrics"), `varve_copies_without_policy{keyspace="users"} 1`)
		const hidden = "users has copies without a policy"
		for i := 1; i <= 2; i++ {
			f.contains("a read", f.ask(i, http.MethodGet, users+"k", "").header, hidden)
			f.contains("a write", f.ask(i, http.MethodPut, users+"new", "v").header, hidden)
			f.contains("a transaction", f.ask(i, http.MethodPost, "/kv/txn", `{"operations":[{"op":"get","space":"users","key":"k"}]}`).header, hidden)
			f.contains("a listing", f.get(i, "/kv/v1/users"), `"warning":"`+hidden)
		}

		f.contains("a drain", f.ask(1, http.MethodPost, commands+"drain?shard=2", ""), "409 ", "no policy names the copies of users")
		f.demand(1, http.MethodDelete, "/kv/spaces/users", "") // It deletes the plain keyspace of that name.
		f.contains("another shard", f.ask(1, http.MethodPut, "/kv/spaces/users", `{"copies":1}`), "409 ", "without a policy on n2")
		f.declareAt(1, "users", policy)
		f.has("k", "v", 1, 2)
		f.contains("a declared keyspace", f.ask(1, http.MethodDelete, "/kv/repair/users", ""), "404 ")
		f.demand(2, http.MethodDelete, "/kv/repair/waste", "")
		f.await("the end of waste", func() bool { return !strings.Contains(f.get(1, clusterStatus).body, "no policy") })
		time.Sleep(2 * time.Second)
		for _, name := range []string{"users", "waste", "deleted"} {
			if warning := f.ask(1, http.MethodGet, "/kv/v1/"+name, "").header.Get("Varve-Warning"); strings.Contains(warning, "policy") {
				t.Errorf("%s still warns: %s", name, warning)
			}
		}
		f.declareAt(1, "waste", policy)
		f.contains("a dropped key", f.get(1, "/kv/v1/waste/k"), "404 ")
		f.has("k", "v", 1, 2)
	})
}

func TestAnOnlyCopyThatIsLostSaysSo(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		const policy = `{"nodes":["n3"]}`
		f.declareCopies(1, policy)
		f.demand(1, http.MethodPut, users+"k", "v")
		time.Sleep(2 * time.Second)
		f.stop(2, 3)
		for i, lacks := range map[int]bool{2: true, 3: false} {
			var out strings.Builder
			b := offline.Backup{Repository: backup.Location{Where: t.TempDir()}, Path: f.nodes[i].folder}
			b.Console = offline.Console{Out: &out, Progress: io.Discard}
			b.Options = backup.Options{Now: time.Now, Random: rand.Uint64}
			if f.must(b.Run(context.Background())); strings.Contains(out.String(), "lacks the keyspace users") != lacks {
				t.Errorf("the offline backup of n%d says: %s", i, out.String())
			}
		}
		f.start(2, 3)
		f.awaitReady(2, 3)
		f.awaitCopies(1)

		f.empty(3)
		f.start(3)
		f.awaitReady(3)
		f.await("the loss", func() bool { return f.copies(1).State == "lost" })
		f.restart(3)
		f.declareAt(1, "users", policy)
		f.contains("the warning", f.copies(1).Warning(), "users has lost its last copy")
		f.contains("a read", f.ask(1, http.MethodGet, users+"gone", "").header, "users has lost its last copy")
		f.contains("a listing", f.get(1, "/kv/v1/users"), "users has lost its last copy")
		f.contains("the metrics", f.get(3, "/metrics"), `varve_copies_lost{keyspace="users"} 1`)
		f.demand(1, http.MethodPut, "/kv/spaces/users?force=true", policy)
		f.awaitCopies(1)
		f.contains("the metrics afterwards", f.get(3, "/metrics"), `varve_copies_lost{keyspace="users"} 0`)
	})
}

func TestAnOnlyCopyThatIsLostJustAfterItsDeclarationSaysSo(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.demand(1, http.MethodPut, "/kv/spaces/users", `{"copies":1,"nodes":["n3"]}`)
		f.demand(1, http.MethodPut, users+"k", "v")
		f.empty(3)
		f.start(3)
		f.awaitReady(3)
		f.await("the loss", func() bool { return f.copies(1).State == "lost" })
	})
}

func TestCopiesJustAfterANodeHasFailed(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		f.declareCopies(1, `{"copies":3}`)
		f.isolate(true, 3)
		f.contains("a declaration", f.ask(1, http.MethodPut, "/kv/spaces/fresh", `{"copies":3}`), "503 ", "n3 does not respond")

		failed := func() bool { return strings.Contains(f.get(1, "/kv/repair/users").body, "repairError") }
		f.demand(1, http.MethodPost, "/kv/repair/users", "")
		f.await("the failure of the repair", func() bool { return failed() && !f.copies(1).Repairing })
		f.stop(3)
		f.isolate(false, 3)
		f.empty(3)
		f.start(3)
		f.await("comparisons that end the failure", func() bool { return !failed() })
	})
}

func TestRepairOfAKeyspaceWithRegions(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu", layout: layout{shards: []int{1}}}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		const policy = `{"regions":["eu","us"],"rules":[{"prefix":"b"}]}`
		for _, f := range []*fleet{eu, us} {
			f.declareAt(1, "carts", policy)
		}
		us.awaitPart("carts", "ok")
		us.putKeys("carts", "a", 2)
		us.putKeys("carts", "b", 3)
		time.Sleep(2 * time.Second)
		repair := func(f *fleet) (r response) {
			f.expect(http.MethodPost, "/kv/repair/carts", "", "200 ", `"repairing":true`)
			f.await("the repair", func() bool {
				r = f.get(1, "/kv/repair/carts")
				return !strings.Contains(r.body, `"repairing":true`)
			})
			return r
		}
		for _, f := range []*fleet{eu, us} {
			if r := repair(f); !strings.Contains(r.body, `"rows":5`) || strings.Contains(r.body, "repairError") {
				t.Errorf("the repair: %s", r)
			}
		}
		w.cut(eu, us, true)
		eu.contains("a repair in a cut", repair(eu), `"repairError":"us: `)

		us.declareAt(1, "users", `{"copies":1}`)
		us.expect(http.MethodGet, clusterStatus, "", `"alone":true`, `"keyspace":"users"`)
	})
}
