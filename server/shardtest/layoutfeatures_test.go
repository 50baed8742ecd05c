package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/gap"
)

func TestPairsScrapesRulesAndRegionsFollowALayout(t *testing.T) {
	for _, choice := range [][2]string{{"whole", "split&by=i"}, {"split&by=i", "whole"}} {
		work := workload{targets: 4, groups: 2, interval: 2 * time.Second, folder: t.TempDir()}
		l := work.layout(t, 1, 1)
		l.file += pairFile + "\n" + allTenants
		sites := []site{{name: "eu", layout: l}, {name: "us", layout: layout{shards: []int{1, 1}, file: allTenants}}}
		withRegions(t, atlas{sites: sites}, func(w *globe) {
			eu, us := w.region("eu"), w.region("us")
			_, stop := serveWorld(eu)
			defer stop()
			for i, f := range []*fleet{eu, us} {
				f.chooseLayout(1, "tenant="+pairTenant+"&layout="+choice[i])
				f.chooseLayout(1, "tenant=anonymous&layout="+strings.Replace(choice[i], "=i", "=instance", 1))
				f.share(true)
			}
			p := newPair(eu, 1, 2)
			p.expect(p.run(2, "a", "b"), 204, 202)
			p.run(5, "b")
			p.expect(p.run(1, "a", "b"), 202, 204)
			time.Sleep(2 * time.Second)
			for _, p.fleet = range []*fleet{eu, us} {
				p.check(2, 7.5)
				for i := range work.targets {
					p.wantValue(2, fmt.Sprintf(`count(c{i="%d"})`, i), 1, asTenant(pairTenant)...)
					p.wantValue(2, fmt.Sprintf(`sum(count_over_time(m{instance="t%d"}[4s] offset 3s))`, i), 8)
				}
			}
			eu.wantValue(1, "sum(r)", 4*work.groups)
		})
	}
}

func TestALostShardIsNoGapOfWholeTenantsElsewhere(t *testing.T) {
	l, place := backedUp(t, 1, 1, 1, 1)
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.awaitMoves()
		now := time.Now()
		first, second, third := f.tenantOn(1), f.tenantOn(2), f.tenantOn(3)
		f.chooseLayout(1, "new_tenants=true&layout=whole")
		f.chooseLayout(1, "tenant=big&layout=split&by=job")
		for _, name := range []string{first, second, third, "big"} {
			f.write(1, jobSeries(now), asTenant(name)...)
		}
		f.backUp(1, place)
		f.chooseLayout(1, "tenant=late&layout=split")
		names := func(i int, name string, want ...gap.Cause) {
			f.t.Helper()
			f.causesNamed(f.firstAnswerOf(i, instant("m", now), name), want...)
		}
		f.kill(2)
		f.orderRestore(1, "?shard=2")
		f.awaitReady(4)
		time.Sleep(5 * time.Second)
		for _, name := range []string{second, "big", "late", first + "|" + second} {
			names(1, name, gap.Restore)
		}
		names(4, first)
		names(3, third)
		f.wantValue(1, "count(m)", 27, asTenant(second)...)
		for job := range 8 {
			f.wantValue(1, fmt.Sprintf(`count(m{job="j%d"})`, job), 3, asTenant("big")...)
		}

		f.kill(3)
		f.awaitCommand(1, "drain?shard=3&lose_data=true")
		f.restart(1)
		names(4, first)
		names(1, second, gap.Restore)
		names(1, third, gap.GivenUp)
		f.contains("the list", f.get(1, "/api/v1/gaps", asTenant(first)...), `"gaps":[]`)
		if listed := f.get(1, "/api/v1/gaps", asTenant(third)...).body; strings.Contains(listed, `"big"`) {
			f.t.Errorf("a tenant learns the name of another: %s", listed)
		}
	})
}

func TestABackupOfAllShardsKeepsTheLayouts(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.awaitMoves()
		now, tenants := time.Now(), []string{f.tenantOn(1), f.tenantOn(2), "big"}
		f.chooseLayout(1, "new_tenants=true&layout=whole")
		f.chooseLayout(1, "tenant=big&layout=split&by=job")
		for _, name := range tenants {
			f.write(1, jobSeries(now), asTenant(name)...)
		}
		f.backUp(1, place)
		f.kill(1, 2)
		folder, _ := f.restoredFolder(place)
		i := f.addRestored(folder, 1, 1)
		f.orderRestore(i, "?replicas=1")
		time.Sleep(5 * time.Second)
		for _, name := range tenants {
			f.contains(name, f.firstAnswerOf(i, instant("count(m)", now), name), `,"27"]`, "a store was restored")
			f.write(i, jobSeries(time.Now()), asTenant(name)...)
			for job := range 8 {
				f.wantValue(i, fmt.Sprintf(`sum(count_over_time(m{job="j%d"}[1h]))`, job), 6, asTenant(name)...)
			}
		}
	})
}

func TestANodeListsAndEndsTheQueriesOfATenantThatItsShardLacks(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, reference: true}, func(f *fleet) {
		const active, ledger = "/api/v1/status/active_queries", "/api/v1/status/query_ledger"
		f.share(false)
		f.awaitMoves()
		shop, other := asTenant(f.tenantOn(1)), asTenant("other")
		f.chooseLayout(1, "new_tenants=true&layout=whole")
		f.write(1, jobSeries(time.Now()), shop...)
		f.cut(1, 2, true) // The query waits.
		answer := make(chan response, 1)
		go func() { answer <- f.get(2, instant("sum(m)", time.Now()), shop...) }()
		f.awaitText(2, active, "sum(m)", shop...)
		var list struct {
			Data struct{ Queries []struct{ ID int } }
		}
		if err := json.Unmarshal([]byte(f.get(2, active, shop...).body), &list); err != nil || len(list.Data.Queries) != 1 {
			f.t.Fatalf("the node lists %+v: %v", list, err)
		}
		end := fmt.Sprint(active, "?id=", list.Data.Queries[0].ID)
		f.contains("another list", f.get(2, active, other...), `"queries":[]`)
		f.contains("another tenant", f.ask(2, http.MethodDelete, end, "", other...), "404")
		f.demand(2, http.MethodDelete, end, "", shop...)
		f.cut(1, 2, false)
		f.contains("the ended query", <-answer, "ended by an operator")
		f.contains("another ledger", f.get(2, ledger, other...), `"total":0`)
		f.write(2, jobSeries(time.Now()), shop...) // The shard learns the tenant.
		f.contains("the ledger", f.get(2, ledger, shop...), "sum(m)")
	})
}

func TestARestoredShard1LearnsTheTenantsOfOtherShards(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.awaitMoves()
		now, shop := time.Now(), f.tenantOn(2)
		f.chooseLayout(1, "new_tenants=true&layout=whole")
		back := comeback{shard: 1, how: byRestore}.keep(f, place)
		f.write(2, jobSeries(now), asTenant(shop)...)
		back()
		f.contains("all tenants", f.firstAnswerOf(2, instant("count(m)", now), "*"), `,"27"]`)
		time.Sleep(8 * time.Second)
		f.causesNamed(f.get(2, instant("m", now), asTenant(shop)...))
		f.causesNamed(f.get(2, instant("m", now), asTenant(f.tenantOn(1))...), gap.Restore)
	})
}
