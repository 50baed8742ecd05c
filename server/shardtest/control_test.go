package shardtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/tenant"
)

const commands = "/api/v1/admin/cluster/"

// sharding returns what a node says of the shards, or the zero value.
func (f *fleet) sharding(i int) server.Sharding {
	var status struct {
		Data struct{ Sharding server.Sharding }
	}
	_ = json.Unmarshal([]byte(f.get(i, "/api/v1/status/cluster").body), &status)
	return status.Data.Sharding
}

// grow runs the command at a node once it knows a number of spares, and waits until the new shards have slots.
func (f *fleet) grow(i, spares int, query string) {
	f.t.Helper()
	f.await("the spares", func() bool {
		return len(f.sharding(i).Spares) == spares && len(f.sharding(f.leader(1)).Spares) == spares
	})
	f.demand(i, http.MethodPost, commands+"grow?"+query, "")
	f.await("the slots of the new shards", f.formed)
	f.bring()
}

func (f *fleet) formed() bool {
	for _, s := range f.current().Shards {
		if s.State == placement.Forming || s.History != "" {
			return false
		}
	}
	return true
}

func TestCommandsAreCarriedOutOrRefusedWithTheReason(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 2}, func(f *fleet) {
		refused := func(i int, command string, wanted ...string) {
			f.t.Helper()
			f.contains(command, f.ask(i, http.MethodPost, commands+command, ""), wanted...)
		}
		f.await("the spares", func() bool { return len(f.sharding(1).Spares) == 2 })
		refused(1, "grow", "409", "shard 2 needs 3 spares, and has 2")
		refused(1, "grow?history=some", "400", "auto, all or none")
		refused(1, "grow?replicas=x", "400", "replicas cannot be")
		refused(1, "drain?shard=1", "400", "shard 1 cannot be drained")
		refused(1, "drain?shard=1&lose_data=true", "400", "shard 1 cannot be given up")
		refused(1, "drain?shard=2", "409", "there is no shard 2")
		refused(1, "drain?node=n2", "409", "a spare needs no drain")
		refused(1, "drain?node=n1&shard=2", "400", "either a node or a shard")
		f.contains("plan", f.get(1, commands+"plan?nodes=10&price=500"), `"slots":12288`, `"monthlyCost":5000`)
		f.contains("dry run", f.demand(1, http.MethodPost, commands+"grow?replicas=1&dry_run=true", ""), `"shard":3`, "has one node")
		if revision := f.current().Revision; revision != 0 {
			f.t.Fatalf("the map has the revision %d before any command was carried out", revision)
		}

		f.grow(1, 2, "replicas=1&spares=n2")
		f.awaitReady(2)
		f.demand(2, http.MethodPost, commands+"pause", "")
		s := f.sharding(2)
		if !s.Paused || s.Shard != 2 || len(s.Spares) != 1 || len(s.Shards) != 2 || s.Shards[1].Slots != 8192 || !s.Shards[0].Nodes[0].Leads {
			f.t.Errorf("status after grow and pause: %+v", s)
		}
		refused(2, "drain?shard=2&lose_data=true", "409", "has a majority")
		f.contains("metrics", f.get(1, "/metrics"), `varve_cluster_shard_slots{shard="2"} 8192`, `varve_cluster_shard_leaderless{shard="2"} 0`)
	})
}

// gauges returns one sample for each of some series.
func gauges(count int, at time.Time) string {
	var lines strings.Builder
	for i := range count {
		fmt.Fprintf(&lines, "gauge{i=\"%d\"} %d %d\n", i, at.Unix()%1000+int64(i), at.UnixMilli())
	}
	return lines.String()
}

// insist repeats a write at some nodes in turn until one takes it, as a sender does.
func (f *fleet) insist(lines string, nodes ...int) {
	f.t.Helper()
	turn := 0
	f.await("a write", func() bool {
		turn++
		return f.ask(nodes[turn%len(nodes)], http.MethodPost, "/api/v1/import/prometheus", lines).code/100 == 2
	})
	f.demand(reference, http.MethodPost, "/api/v1/import/prometheus", lines)
}

// atRest reports whether a node finds a number of serving shards, all with nothing to do.
func (f *fleet) atRest(i, shards int) bool {
	for _, s := range f.sharding(i).Shards {
		switch {
		case s.Summary == "ok":
			shards--
		case s.State != placement.Ended:
			return false
		}
	}
	return shards == 0
}

//test:raced
func TestGrowEvensOutSamplesAndDisks(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, spares: 1, reference: true}, func(f *fleet) {
		const series = 1000
		begin := time.Now()
		for back := range 10 {
			f.write(1, gauges(series, begin.Add(-time.Duration(back)*24*time.Hour)))
		}
		f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
		f.grow(1, 1, "replicas=1")
		f.write(2, gauges(series, time.Now()))
		if has := f.sharding(1).Shards[1].Series; has*100 < series*45 || has*100 > series*55 {
			f.t.Errorf("shard 2 takes %d of %d series", has, series)
		}
		f.await("the moves", func() bool { return f.atRest(2, 2) })
		var samples [3]int
		for i := 1; i <= 2; i++ {
			f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
			var blocks struct {
				Data struct {
					Blocks []struct{ Stats struct{ NumSamples int } }
				}
			}
			f.must(json.Unmarshal([]byte(f.get(i, "/api/v1/status/tsdb/blocks").body), &blocks))
			for _, b := range blocks.Data.Blocks {
				samples[i] += b.Stats.NumSamples
			}
		}
		if all := samples[1] + samples[2]; all != 11*series || max(samples[1], samples[2])*20 > all*12 {
			f.t.Errorf("the shards have %v of %d samples on disk", samples[1:], 11*series)
		}
		f.same(2, instant("gauge[11d]", time.Now()))
	})
}

// Shard 2 loses two of three nodes, or its only node is cut off with a sender. Its slots return after five
// minutes, which only the cheaper case waits for in the short form.
func TestWritesGoOnAroundAShardThatIsAway(t *testing.T) {
	for _, nodes := range []int{3, 1} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			withFleet(t, layout{shards: []int{1}, spares: nodes, reference: true}, func(f *fleet) {
				f.grow(1, nodes, fmt.Sprint("replicas=", nodes))
				f.insist(gauges(20, time.Now()), 1)
				time.Sleep(time.Second)
				failed := time.Now()
				if nodes == 3 {
					f.kill(2, 3)
				} else {
					f.isolate(true, 2)
				}
				f.insist(gauges(20, failed), 1)
				if waited := time.Since(failed); waited < 30*time.Second || waited > 45*time.Second {
					f.t.Errorf("writes went on after %s", waited)
				}
				f.contains("status", f.sharding(1).Shards[1].Summary, "no majority", "detour since")
				time.Sleep(10 * time.Second)
				f.write(1, gauges(20, time.Now()))
				f.contains("query", f.get(1, instant("count(last_over_time(gauge[5s]))", time.Now())), "200", `"20"`, "warnings")
				if nodes == 3 {
					f.start(2, 3)
				} else {
					f.write(2, f.ownedBy(2))
					f.isolate(false, 2)
				}
				f.await("a query of all", func() bool { return f.get(1, instant("gauge[1h]", time.Now())).code == http.StatusOK })
				f.same(1, instant("gauge[1h]", time.Now()))
				if nodes == 3 && !seeds.Long() {
					return
				}
				time.Sleep(5 * time.Minute)
				f.await("the return", func() bool { return f.atRest(1, 2) })
				f.write(1, gauges(20, time.Now()))
				f.same(2, instant("gauge[1h]", time.Now()))
				if m := f.current(); m.Shard(2).Slots.Len() != placement.Slots/2 || len(m.Holds) > 0 {
					f.t.Errorf("the map is %s", m.Encode())
				}
			})
		})
	}
}

// ownedBy returns a sample of a series that a node takes for its own shard's.
func (f *fleet) ownedBy(i int) string {
	shards := f.member(i).Shards()
	for n := 0; ; n++ {
		slot := placement.NewHasher(tenant.Default).Labels(labels.FromStrings("i", fmt.Sprint(n)))
		if shards.Logged().Owners()[slot] == shards.Shard() {
			return fmt.Sprintf("gauge{i=\"%d\"} 7 %d\n", n, time.Now().UnixMilli()+1)
		}
	}
}

func TestGrowAndDrainBackUnderWritesAndKills(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	withFleet(t, layout{shards: []int{3}, spares: 3, reference: true}, func(f *fleet) {
		begin := time.Now()
		for back := range 3 {
			f.insist(gauges(30, begin.Add(-time.Duration(back)*24*time.Hour)), 1, 2, 3)
		}
		fixed := instant("gauge[3d]", begin)
		want := f.same(1, fixed)
		// live writes and queries until a condition holds, and kills a node in the first round and in every tenth.
		live := func(victims []int, done func() bool) {
			f.t.Helper()
			for round := 0; round == 0 || !done(); round++ {
				if round == 100 {
					f.t.Fatalf("the shards do not come to rest: %+v", f.sharding(1))
				}
				time.Sleep(time.Second)
				victim := victims[random.IntN(len(victims))]
				if round%10 == 0 {
					f.kill(victim)
				}
				f.insist(gauges(30, time.Now()), 1, 2, 3)
				if round%10 == 0 {
					f.start(victim)
				}
				if got := f.get(1+round%3, fixed); got.code == http.StatusOK && got.body != want {
					f.t.Fatalf("the fixed query has changed:\n got %.900s\nwant %.900s", got.body, want)
				}
			}
		}
		f.await("the spares", func() bool { return len(f.sharding(f.leader(1)).Spares) == 3 })
		f.demand(2, http.MethodPost, commands+"grow", "")
		live([]int{f.leader(1)}, func() bool { return f.formed() && len(f.sharding(1).Shards) == 2 })
		live([]int{1, 2, 3, 4, 5, 6}, func() bool { return f.atRest(1, 2) })
		f.demand(5, http.MethodPost, commands+"drain?shard=2", "")
		live([]int{f.leader(2), f.leader(1)}, func() bool { return f.atRest(1, 1) })
		f.await("three spares", func() bool { return len(f.sharding(1).Spares) == 3 })
		f.same(3, instant("gauge[4d]", time.Now()))
		if m := f.current(); !m.Single() || !slices.Equal(m.Serving(), []placement.Number{1}) {
			f.t.Errorf("the map is %s", m.Encode())
		}
	})
}
