package shardtest

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/server/config"
)

func (f *fleet) restartFrom(folder string) {
	f.stop(1)
	f.nodes[1].folder = folder
	f.start(1)
	f.awaitReady(1)
}

// keepBirth lets the copy of a folder pass for the folder itself, as after a kill or on a snapshot of the disk.
func keepBirth(from, to string) {
	file := filepath.Join(config.StoreFolder, copied.File)
	_ = os.Remove(filepath.Join(to, file)) // A node without a cluster and a region has no such file.
	_ = os.Link(filepath.Join(from, file), filepath.Join(to, file))
}

func needBirths(t *testing.T) {
	if !copied.Noticed(t.TempDir()) {
		t.Skip("the file system has no times of birth")
	}
}

func (f *fleet) expectHeldLock(space string) {
	f.t.Helper()
	var got response
	f.await("a decision", func() bool {
		got = f.takeLock(space)
		return got.code != http.StatusServiceUnavailable
	})
	f.contains("the held lock of "+space, got, "412")
}

func TestARestoreInACutRefusesKeyspacesWithoutKeys(t *testing.T) {
	l, place := backedUp(t, 0)
	l.reference = false
	withRegions(t, atlas{sites: []site{{name: "eu", layout: withRedisIn(1, l, 1)}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		eu.putKeys("local", "k", 1)
		eu.putKeys("redis:1", "k", 1)
		eu.backUp(1, place)
		shareKeyspace("later", atHomeInEU, eu, us)
		us.contains("a free lock", us.takeLock("later"), "201")
		w.cut(eu, us, true)
		folder, _ := eu.restoredFolder(place)
		eu.restartFrom(folder)
		time.Sleep(5 * time.Second)
		eu.restart(1)
		eu.contains("a held lock", eu.takeLock("later"), "503", "waits for us", "region.peers")
		eu.contains("a database over HTTP", eu.takeLock("redis:0"), "503", "waits for us")
		client := eu.plainRedisAt(1)
		defer client.leave()
		eu.contains("an empty database", client.here("SET", "lock", "v", "NX"), "TRYAGAIN", "waits for us")
		eu.contains("a local database", client.here("SELECT", "1")+client.here("LPUSH", "l", "v"), "+OK:1")
		eu.demand(1, http.MethodDelete, "/kv/v1/local/k00", "")
		eu.declareAt(1, "mine", `{}`)
		for _, space := range []string{"local", "redis:1", "mine"} {
			eu.contains("a lock of "+space, eu.takeLock(space), "201")
		}
		eu.expect(http.MethodGet, "/api/v1/status/regions", "", `"awaited":["this region has a restored data folder`)
		w.cut(eu, us, false)
		eu.expectHeldLock("later")
		eu.putKeys("other", "k", 1)
	})
}

func TestAnOlderSnapshotGrantsNoHeldLock(t *testing.T) {
	withRegions(t, atlas{sites: twoSingleNodes}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		for _, space := range []string{"h", "again", "left"} {
			shareKeyspace(space, atHomeInEU, eu, us)
		}
		eu.demand(1, http.MethodDelete, "/kv/spaces/again", "")
		w.cut(eu, us, true)
		eu.demand(1, http.MethodDelete, "/kv/spaces/left?force=true", "")
		older, another := eu.copyFolder(1), eu.copyFolder(1)
		keepBirth(eu.nodes[1].folder, older)
		keepBirth(eu.nodes[1].folder, another)
		eu.restart(1) // It takes a new life, of which the copies know nothing.
		for _, space := range []string{"local", "h"} {
			eu.contains("a lock after a restart in a cut", eu.takeLock(space), "201")
		}
		w.cut(eu, us, false)
		for _, space := range []string{"later", "again"} {
			shareKeyspace(space, atHomeInEU, eu, us)
			us.contains("a free lock", us.takeLock(space), "201")
		}
		awaitSameKeys("h", eu, us)
		eu.expect(http.MethodGet, "/kv/spaces/left", "", `"declared":false`)

		eu.restartFrom(older)
		for _, space := range []string{"h", "later", "again"} {
			eu.expectHeldLock(space)
		}

		w.cut(eu, us, true)
		eu.restartFrom(another)
		eu.declareAt(1, "meanwhile", inEUAndUS)
		time.Sleep(5 * time.Second)
		eu.demand(1, http.MethodPut, "/kv/v1/h/lock", "second", "If-None-Match", "*") // Nothing tells this start from a restart.
		w.cut(eu, us, false)
		eu.awaitText(1, "/api/v1/status/regions", `"keyspace":"h","key":"lock"`)
		eu.awaitText(1, "/kv/v1/later", "lock")
	})
}

func TestAnOlderCopyOfAFolderGrantsNoHeldLockInACut(t *testing.T) {
	needBirths(t)
	withRegions(t, atlas{sites: twoSingleNodes}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		shareKeyspace("h", atHomeInEU, eu, us)
		eu.putKeys("local", "k", 1)
		older := eu.copyFolder(1)
		shareKeyspace("later", atHomeInEU, eu, us)
		for _, space := range []string{"h", "later"} {
			us.contains("a free lock", us.takeLock(space), "201")
		}
		w.cut(eu, us, true)
		for range 2 {
			eu.restartFrom(older)
			time.Sleep(6 * time.Second)
			eu.contains("a held lock", eu.takeLock("h"), "503", "that us has")
			eu.contains("a lock of a later keyspace", eu.takeLock("later"), "503", "waits for us")
		}
		eu.contains("a local lock", eu.takeLock("local"), "201")
		w.cut(eu, us, false)
		eu.expectHeldLock("h")
		eu.expectHeldLock("later")
	})
}

func TestALostSharingForgetsNoWriter(t *testing.T) {
	all := layout{file: "region: {tenants: 'default: *'}"}
	two := layout{file: "region: {tenants: 'default: eu, us'}"}
	withRegions(t, atlas{sites: []site{{name: "eu", layout: two}, {name: "us", layout: all}, {name: "ap"}}}, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		eu.write(1, manySeries("canary", 1, time.Now()))
		us.awaitText(1, "/api/v1/query?query=count(canary)", `"1"]`)
		eu.stop(1)
		ap.stop(1)
		ap.outpost.flags = append(ap.outpost.flags, "--region.tenants=default: *")
		damage := func(edit func(*kv.Batch)) {
			us.stop(1)
			store, err := pebblekv.Open(filepath.Join(us.nodes[1].folder, config.StoreFolder), pebblekv.Options{Reserve: -1})
			us.must(err)
			var b kv.Batch
			edit(&b)
			us.must(store.Apply(&b, kv.Sync))
			us.must(samples.NoteRepair(store))
			us.must(store.Close())
			us.start(1)
			us.awaitReady(1)
		}
		damage(func(b *kv.Batch) { b.Delete(samples.RowKey) })
		ap.start(1)
		ap.awaitReady(1)
		us.awaitText(1, "/api/v1/status/regions", "eu must agree")
		damage(func(b *kv.Batch) { b.Set(samples.RowKey, []byte("{")) })
		us.awaitText(1, "/api/v1/status/regions", "eu must agree")
		damage(func(b *kv.Batch) {
			b.Delete(samples.RowKey)
			b.Delete(keyspace.AppendString([]byte{keyspace.Node}, "ledgers"))
		})
		us.awaitText(1, "/api/v1/status/regions", "a writer lost to damage")
		us.write(1, manySeries("after", 1, time.Now()))
		ap.awaitText(1, "/api/v1/query?query=count(after)", `"1"]`)
		ap.expect(http.MethodGet, "/api/v1/query?query=canary", "", `"result":[]`)
	})
}
