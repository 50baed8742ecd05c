package shardtest

import (
	"net/http"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
)

func (f *fleet) awaitPut(i int, path, body string) {
	f.t.Helper()
	f.await("a write to "+path, func() bool { return f.ask(i, http.MethodPut, path, body).code/100 == 2 })
}

// serveFolderFromBefore stops shard 1, and starts shard 2 with its folder from before a change.
func (f *fleet) serveFolderFromBefore(change func()) {
	f.awaitKeysAtRest()
	back := comeback{shard: 2, how: byFolder}.keep(f, backup.Location{})
	change()
	f.awaitKeysAtRest()
	f.stop(1)
	back()
	f.awaitReady(2)
}

// expectInFolder reads the value new at some paths from the folder of shard 2, as an export does.
func (f *fleet) expectInFolder(paths ...string) {
	f.stop(2)
	f.readOnly(f.nodes[2].folder, func() {
		for _, path := range paths {
			f.contains("the export of "+path, f.get(reference, path), "200 ", "new")
		}
	})
	f.startAndAwait(2)
}

// quarantineDeleted has shard 2 acknowledge writes to the deleted keyspaces again and gone, and expects their quarantine.
func (f *fleet) quarantineDeleted(policy string) {
	spaces := []string{"again", "gone", "sound"}
	for _, space := range spaces {
		f.awaitPut(1, "/kv/spaces/"+space, policy)
		f.awaitPut(1, "/kv/v1/"+space+"/old", "old")
	}
	f.serveFolderFromBefore(func() {
		for _, path := range []string{"/kv/spaces/gone?force=true", "/kv/spaces/again?force=true"} {
			f.await("DELETE "+path, func() bool { return f.ask(1, http.MethodDelete, path, "").code/100 == 2 })
		}
		f.awaitPut(1, "/kv/spaces/again", policy)
	})
	for _, space := range spaces {
		f.awaitPut(2, "/kv/v1/"+space+"/new", "new")
	}
	f.startAndAwait(1)
	time.Sleep(10 * time.Second) // in which shard 2 fetches the policies and the marks of deletions
	f.expectInFolder("/kv/v1/again/new", "/kv/v1/gone/new")
	f.awaitQuarantine(2, "keyspace/again,keyspace/gone")
	f.awaitStatus(2, "keyspace/again")
	f.contains("the refusal", f.get(2, "/kv/v1/again/old"), "503 ", "#keys-in-quarantine")
	for i := 1; i <= 2; i++ {
		f.contains("a listing", f.get(i, "/kv/v1/again"), "503 ")
		f.contains("a write", f.ask(i, http.MethodPut, "/kv/v1/again/k", "v"), "503 ")
		f.contains("a sound key", f.firstAnswer(i, "/kv/v1/sound/new"), "200 new")
	}
}

func TestQuarantineOfCopies(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.quarantineDeleted(`{"shard":2,"copies":1}`)
		f.contains("keeping them", f.quarantine(2, "&name=keyspace/again&keys=keep"), "409 ", "deleted its copies", "lose_data=true")
		f.contains("giving them up", f.quarantine(2, "&name=keyspace/gone&keys=keep&lose_data=true"), "200 ")
		f.contains("deleting them", f.quarantine(2, "&name=all&keys=delete"), `"quarantined":[]`)
		f.awaitPut(2, "/kv/v1/again/later", "v")
		time.Sleep(5 * time.Second)
		for path, want := range map[string]string{"again/later": "200 v", "again/old": "404 ", "gone/old": "404 "} {
			f.contains(path, f.get(2, "/kv/v1/"+path), want)
		}
	})
}

func TestQuarantineOfKeysWithRegions(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu", layout: layout{shards: []int{1, 1}}}}}, func(w *globe) {
		f := w.region("eu")
		f.quarantineDeleted(`{"shard":2,"regions":["eu"]}`)
		f.contains("keeping all", f.quarantine(2, "&name=all&keys=keep"), "409 ", "gone", "Nothing was changed")
		f.contains("keeping them", f.quarantine(2, "&name=keyspace/again&keys=keep"), "200 ")
		f.contains("deleting the rest", f.quarantine(2, "&name=all&keys=delete"), `"quarantined":[]`)
		f.awaitPut(1, "/kv/v1/again/later", "v")
		f.contains("the kept key", f.get(1, "/kv/v1/again/new"), "200 new")
		f.contains("the deleted key", f.get(2, "/kv/v1/gone/old"), "404 ")
	})
}

func TestQuarantineOfADatabase(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		const place, shop = commands + "place?database=shop&shard=", "/kv/docs/shop.c/"
		f.demand(1, http.MethodPut, shop+"1", `{"v":"old"}`)
		f.demand(1, http.MethodPost, place+"2", "")
		f.serveFolderFromBefore(func() { f.demand(1, http.MethodPost, place+"1", "") })
		f.demand(2, http.MethodPut, shop+"2", `{"v":"new"}`)
		f.startAndAwait(1)
		f.awaitQuarantine(2, "database/shop")
		f.contains("the document on shard 1", f.get(2, shop+"1"), "200 ", "old")
		f.contains("the overview", f.get(2, "/kv/docs"), "200 ", `"shop.c"`)
		f.contains("keeping it", f.quarantine(2, "&name=all&keys=keep"), "409 ", "lose_data=true")
		f.expectInFolder(shop + "2")
		f.contains("deleting it", f.quarantine(2, "&name=database/shop&keys=delete"), `"quarantined":[]`)
		f.demand(1, http.MethodPost, place+"2", "")
		f.awaitKeysAtRest()
		f.contains("the sound document", f.get(2, shop+"1"), "200 ", "old")
		f.contains("the deleted document", f.get(2, shop+"2"), "404 ")
	})
}
