package shardtest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

func TestPlacedKeyspacesHaveSizesAndTagsNeedOneShard(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1, 1}}, func(f *fleet) {
		for name, shard := range map[string]string{"split": `"all"`, "placed": "2", "first": "1"} {
			f.declareAt(1, name, `{"ttl":"9h","value_max":"4MiB","shard":`+shard+`}`)
			f.demand(1, http.MethodPost, "/kv/txn", transactionOf(putIn(name, "{a}/", 1), putIn(name, "{b}/", 2), putIn(name, "{c}/", 3)))
		}
		for i, name := range []string{"split", "first", "placed"} {
			plain := f.get(1, "/kv/spaces/"+name).body
			want := plain[:strings.LastIndex(plain, "}")] + `,"size":{"keys":3,"bytes":15,"accuracy":"exact"}}`
			f.contains("one keyspace", f.get(1+i, "/kv/spaces/"+name+"?sizes=true"), want)
			f.contains("the list", f.get(1+i, "/kv/spaces?sizes=true"), want)
		}
		f.contains("a policy without shard", f.ask(3, http.MethodPut, "/kv/spaces/placed", `{}`), "all keys of placed move to shard 1", `shard\":2`)

		f.stop(3)
		const scan = `{"op":"scan","space":"split","prefix":"{b}/"}`
		f.contains("a scan", f.ask(2, http.MethodPost, "/kv/txn", transactionOf(scan)), "200 ", `"key":"{b}/"`)
		f.contains("a page", f.get(2, "/kv/v1/split?prefix=%7Bb%7D"), "200 ", `"key":"{b}/"`)
		f.contains("a size", f.get(2, "/kv/spaces/split?sizes=true"), `"keys":2,"bytes":10,"accuracy":"at least"`, "lacks shard 3")
		f.declareAt(1, "other", `{"shard":2}`)
		f.contains("a scan below its anchor", f.ask(1, http.MethodPost, "/kv/txn", transactionOf(scan, putIn("other", "k", 1))), "200 ", `"key":"{b}/"`)
	})
}

func TestFunctionsFollowAGrowAndADrain(t *testing.T) {
	withFleet(t, withRedisListeners(layout{shards: []int{1}, spares: 1}, 2), func(f *fleet) {
		ask := func(i int, args ...string) string {
			c := f.redisAt(i)
			defer c.leave()
			return c.here(args...)
		}
		load := func(i int, name string, result int) {
			code := fmt.Sprintf("#!lua name=%s\nredis.register_function('%[1]s', function() return %d end)", name, result)
			f.contains("the library", ask(i, "FUNCTION", "LOAD", "REPLACE", code), `"`+name+`"`)
		}
		load(1, "early", 1)
		f.grow(1, 1, "replicas=1")
		f.awaitRedisOn(2)
		f.restart(2)
		f.await("the function on the new master", func() bool { return ask(2, "FCALL", "early", "1", "a") == ":1" })
		load(2, "late", 2)
		load(2, "early", 3)
		f.demand(1, http.MethodPost, commands+"drain?shard=2", "")
		f.await("the conflict", func() bool { return strings.Contains(f.get(1, "/api/v1/status/cluster").body, "library early differs") })
		f.contains("the status", f.findings(2), "cluster warning move-waits", "library early differs")
		load(1, "early", 3)
		f.await("the function on shard 1", func() bool { return ask(1, "FCALL", "late", "1", "a") == ":2" })
	})
}

func TestFloodsAndBatchesOnManyShards(t *testing.T) {
	shards := 3
	if seeds.Long() {
		shards = 17
	}
	withFleet(t, layout{shards: slices.Repeat([]int{1}, shards), file: "limits: {default: {active-series: 1000}}"}, func(f *fleet) {
		f.share(false)
		time.Sleep(3 * time.Second)
		f.contains("a first write", f.remoteWrite(2, 0, 900, time.Now()), "204")
		f.contains("a flood", f.remoteWrite(3, 0, 5000, time.Now()), "400 ", "refused 4000 samples (too_many_series)")

		f.declareAt(1, "a", `{"shard":"all"}`)
		var puts []string
		for i := range 200 {
			puts = append(puts, putIn("a", fmt.Sprint(i), i))
		}
		f.demand(1, http.MethodPost, "/kv/txn", transactionOf(puts...))
		if r := f.demand(1, http.MethodPost, "/kv/txn", transactionOf(`{"op":"scan","space":"a","prefix":""}`)); strings.Count(r.body, `"key"`) != 200 {
			t.Errorf("the scan: %.300s", r)
		}
	})
}
