package shardtest

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
)

func TestCommandsAndTransactionsReachTheCopiesOfAnotherShard(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.share(false)
		f.declareAt(1, "users", `{"shard":2}`)
		f.demand(1, http.MethodPut, users+"k", "on disk")
		const policy = `{"copies":1,"shard":2,"conditions":"local"}`
		f.contains("copies over keys", f.ask(1, http.MethodPut, "/kv/spaces/users", policy), "409 ", "lies on other shards")
		f.has("k", "on disk", 1)
		f.demand(1, http.MethodDelete, "/kv/spaces/users", "")
		f.declareCopies(1, policy)

		post := func(i int, path, body string, wanted ...string) {
			t.Helper()
			f.contains(body, f.ask(i, http.MethodPost, path, body), wanted...)
		}
		const path = "/kv/commands/users"
		post(1, path, `["INCRBY","n",2]`, `200 {"result":2}`)
		post(2, path, `["INCRBY","n",3]`, `200 {"result":5}`)
		post(1, path, `[["HSET","h","",{"base64":"/w=="}],["HGETALL","h"],["INCR","h"]]`, `["",{"base64":"/w=="}]`, "WRONGTYPE")
		post(1, path, `["DBSIZE"]`, "400 ", "no quorum")
		post(1, "/kv/txn", `{"operations":[{"op":"get","space":"users","key":"n"},{"op":"put","space":"users","key":"e","value":""}]}`,
			"200 ", `"value":"5"`)
		post(1, "/kv/txn", `{"operations":[{"op":"delete","space":"users","key":"n","if_none_match":"*"}]}`, "412 ")
		f.contains("a hash as a string", f.get(1, users+"h"), "409 ")
		f.contains("a listing", f.get(1, "/kv/v1/users"), `"omitted":1`)
	})
}

// damagePolicies overwrites all policies of a stopped node.
func (f *fleet) damagePolicies(i int) {
	var b kv.Batch
	f.walkStore(i, func(key, _ []byte) {
		if key[0] == keyspace.Policies {
			b.Set(append([]byte{}, key...), []byte("damage"))
		}
	})
	store, err := pebblekv.Open(filepath.Join(f.nodes[i].folder, config.StoreFolder), pebblekv.Options{Reserve: -1})
	f.must(err)
	f.must(store.Apply(&b, kv.Sync))
	f.must(store.Close())
}

func TestADamagedPolicyNeitherHidesNorRevivesReplicatedKeys(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu"}}}, func(w *globe) {
		f := w.region("eu")
		policies := map[string]string{"users": `{"copies":1}`, "carts": `{"regions":["eu"]}`}
		for name, policy := range policies {
			f.declareAt(1, name, policy)
			f.demand(1, http.MethodPut, "/kv/v1/"+name+"/k", "v")
		}
		damage := func() {
			f.stop(1)
			f.damagePolicies(1)
			f.start(1)
			f.awaitReady(1)
		}
		damage()
		f.expect(http.MethodGet, "/kv/v1/carts/canary", "", "cannot be read")
		if log := f.log.String(); strings.Contains(log, "canary") || !strings.Contains(log, "path=/kv/v1/carts ") {
			t.Errorf("the log has the key, or lacks the request: %s", log)
		}
		for name, policy := range policies {
			f.expect(http.MethodPut, "/kv/spaces/"+name, `{}`, "409 ", "has keys of engine crdt")
			f.declareAt(1, name, policy)
			f.expect(http.MethodGet, "/kv/v1/"+name+"/k", "", "200 v")
		}
		damage()
		for name, policy := range policies {
			f.expect(http.MethodDelete, "/kv/spaces/"+name+"?force=true", "", "204")
			f.declareAt(1, name, policy)
			f.expect(http.MethodGet, "/kv/v1/"+name+"/k", "", "404 ")
		}
	})
}
