package shardtest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
)

func TestAllShardsAcceptTheSameAges(t *testing.T) {
	l := layout{shards: []int{1}, spares: 1, flags: []string{"--retention.time=30d", "--cluster.detour-after=0"}}
	withFleet(t, l, func(f *fleet) {
		today := time.Now().Truncate(wholeDay)
		drop := func(node, age int) {
			f.must(f.member(node).DropBefore(f.t.Context(), today.AddDate(0, 0, -age).UnixMilli()))
			time.Sleep(5 * time.Second)
		}
		stored := func(age int, want string) {
			f.t.Helper()
			at := today.AddDate(0, 0, -age)
			r := f.ask(1, http.MethodPost, "/api/v1/import/prometheus", fortySeries("m", at))
			f.contains(fmt.Sprint("after ", r), f.get(1, instant("count(m) or vector(0)", at)), `"`+want+`"]`)
		}
		drop(1, 9) // as a shorter retention did
		f.grow(1, 1, "replicas=1")
		stored(9, "40")
		stored(15, "40") // All shards open their days.
		drop(2, 5)
		stored(6, "40")
		stored(5, "40")
		if got := f.get(1, instant("m", today.AddDate(0, 0, -9))); !strings.Contains(got.body, `"value"`) {
			f.t.Errorf("shard 1 has dropped what it acknowledged within the retention: %v", got)
		}
		drop(2, -1) // as a wrong clock might
		f.ask(1, http.MethodPost, "/api/v1/import/prometheus", fortySeries("present", time.Now()))
		f.contains("the part of shard 1", f.get(1, instant("present", time.Now())), `"value"`)
	})
}

func TestADrainKeepsADayThatTheReceiverWouldDrop(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}}, func(f *fleet) {
		f.share(false)
		f.writeDays(0, 15)
		horizon := time.Now().Add(-10 * wholeDay).Truncate(wholeDay)
		f.must(f.member(1).DropBefore(f.t.Context(), horizon.UnixMilli()))
		f.await("the drop", func() bool { return f.daysAt(1) == 1 })
		old := instant("m[10d]", horizon)
		want := f.demand(1, http.MethodGet, old, "").body
		f.contains("the old day", want, `"values"`)

		f.demand(1, http.MethodPost, commands+"drain?shard=2", "")
		f.awaitSummary(2, "1 of 2 days, waits: ")
		f.contains("the reason", f.sharding(1).Shards[1].Summary,
			horizon.Add(-5*wholeDay).UTC().Format(time.DateOnly), "retention has dropped all before", "exported and deleted")
		older := f.ask(1, http.MethodPost, "/api/v1/import/prometheus", fortySeries("older", horizon.Add(-wholeDay)))
		f.contains("an import during the move", older, "history moves between shards")
		time.Sleep(70 * time.Second) // for a map that lowers the hold
		if got := f.demand(1, http.MethodGet, old, "").body; got != want {
			f.t.Errorf("the old day is %s, want %s", got, want)
		}

		f.demand(1, http.MethodPost, fmt.Sprint("/api/v1/admin/tsdb/delete_series?match[]=m&end=", horizon.Unix()), "")
		f.await("the end of the drain", func() bool { return f.atRest(1, 1) })
		f.contains("the new day", f.get(1, instant("count(count_over_time(m[1d]))", time.Now())), `"40"`)
	})
}

func TestADrainWhoseKeysDoNotFitHarmsNoneAndEndsAfterAGrow(t *testing.T) {
	l := layout{shards: []int{1}, spares: 1, flags: []string{"--redis.max-memory=2MiB", "--redis.eviction=allkeys-lru"}}
	withFleet(t, withRedisListeners(l, 3), func(f *fleet) {
		f.grow(1, 1, "replicas=1")
		f.awaitRedisOn(2)
		c := f.redisAt(1)
		defer c.leave()
		f.await("rest", func() bool { return f.atRest(1, 2) })
		f.demand(1, http.MethodPost, commands+"pause", "")
		f.demand(1, http.MethodPost, commands+"drain?shard=2", "") // The keys come after its plan.
		const keys = 160                                           // 60 % of each shard
		for i := range keys {
			var reply string
			f.await("a master of the slot", func() bool { // The new shard has only just got its slots.
				reply = c.do("SET", fmt.Sprint("k", i), strings.Repeat("x", 16_000))
				return !strings.HasPrefix(reply, "-CLUSTERDOWN")
			})
			f.contains("a write", reply, "+OK")
		}
		complete := func() {
			f.t.Helper()
			for i := range keys {
				if got := c.do("STRLEN", fmt.Sprint("k", i)); got != ":16000" {
					f.t.Fatalf("key %d has the length %s", i, got)
				}
			}
		}
		f.demand(1, http.MethodPost, commands+"resume", "")
		f.awaitSummary(2, "the keys do not fit")
		complete()

		f.add("--cluster.spare")
		f.await("the end of the drain's samples", func() bool { return len(f.current().Holds) == 0 && f.current().Shard(2).Erasing.Empty() })
		f.grow(1, 1, "replicas=1")
		f.await("the end of the drain", func() bool { return f.current().Shard(2).State == placement.Ended })
		f.awaitKeysAtRest()
		f.await("rest", func() bool { return f.atRest(1, 2) })
		f.contains("a drain that cannot fit", f.ask(1, http.MethodPost, commands+"drain?shard=3", ""), "409", "the keys do not fit")
		c.leave()
		c.address = clusterAddress(1)
		complete()
	})
}
