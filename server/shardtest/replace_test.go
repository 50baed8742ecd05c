package shardtest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
)

// roles returns the members of a node's shard in capitals if they vote, and in small letters if not.
func (f *fleet) roles(i int) string {
	var names []string
	for _, n := range f.member(i).Status().Nodes {
		if n.Role == "voter" {
			n.Name = strings.ToUpper(n.Name)
		}
		names = append(names, n.Name)
	}
	return strings.Join(names, " ")
}

// awaitReplaced waits until a node finds some members in its shard, and no replacement.
func (f *fleet) awaitReplaced(i int, roles string) {
	f.t.Helper()
	f.await(roles, func() bool {
		if f.member(i) == nil || f.roles(i) != roles {
			return false
		}
		s := f.sharding(i)
		return len(s.Shards) > 0 && len(s.Replacements) == 0
	})
}

// awaitSpare waits until a node says that it is a spare, and expects it to have no store.
func (f *fleet) awaitSpare(i int) {
	f.t.Helper()
	f.awaitStatus(i, `"spare":true`)
	if _, err := os.Stat(filepath.Join(f.nodes[i].folder, "store")); err == nil {
		f.t.Errorf("the spare n%d has a store", i)
	}
}

// ballast returns a value that makes the copy of a store take seconds.
func ballast() string {
	value := make([]byte, 256<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // It never fails.
	return string(value)
}

func TestASpareReplacesAKilledNodeOfThree(t *testing.T) {
	l := layout{shards: []int{3}, spares: 2, zones: 3, reference: true}
	l.flags = []string{"--cluster.replace-after=10s", "--cluster.copy-rate=32KiB"}
	withFleet(t, l, func(f *fleet) {
		f.insist(gauges(200, time.Now()), 1)
		f.demand(1, http.MethodPut, "/kv/v1/default/before", "one")
		f.demand(1, http.MethodPut, "/kv/v1/default/ballast", ballast())
		f.kill(2)
		killed := time.Now()
		f.await("the plan", func() bool {
			return strings.Contains(fmt.Sprint(f.sharding(1).Replacements), "cluster.replace-after ends in")
		})
		f.await("the copy", func() bool { return strings.Contains(fmt.Sprint(f.sharding(3).Replacements), "n5 replaces n2: ") })
		if roles := f.roles(1); roles != "N1 N2 N3 n5" || time.Since(killed) < 10*time.Second {
			f.t.Errorf("during the copy, after %s, the members are %s", time.Since(killed), roles)
		}
		f.contains("metrics", f.get(f.leader(1), "/metrics"), `varve_cluster_replacements{state="running"} 1`)
		f.insist(gauges(200, time.Now()), 1, 3)
		f.demand(3, http.MethodPut, "/kv/v1/default/during", "two")
		f.awaitReplaced(1, "N1 N3 N5")
		if f.t.Log("three voters after", time.Since(killed)); time.Since(killed) > time.Minute {
			f.t.Error("that is more than a minute")
		}

		f.start(2)
		f.awaitSpare(2)
		f.restart(5)
		f.kill(1) // The successor's vote and copy are needed from here on.
		f.insist(gauges(200, time.Now()), 5)
		f.same(5, instant("gauge[1h]", time.Now()))
		f.contains("keys", f.get(5, "/kv/v1/default/before").body+f.get(5, "/kv/v1/default/during").body, "onetwo")
		f.empty(2) // It is among the named nodes, and has no cluster.spare.
		f.start(2)
		f.awaitSpare(2)
		f.awaitReplaced(3, "N3 N4 N5")
		f.await("no problems", func() bool { return len(f.member(3).Status().Problems) == 0 })
	})
}

// Each shard has one node, so the drained one leads. In the end cluster.join names no member.
func TestDrainedNodesHandOverAndBecomeSpares(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, spares: 1, reference: true}, func(f *fleet) {
		f.share(false)
		f.insist(gauges(20, time.Now()), 1)
		drain := func(at int, node string, to int) {
			f.t.Helper()
			f.await("a spare", func() bool { return f.ask(at, http.MethodPost, commands+"drain?node="+node, "").code == http.StatusOK })
			f.await("the successor", func() bool {
				time.Sleep(400 * time.Millisecond)
				f.insist(gauges(20, time.Now()), at)
				return f.member(to) != nil && f.current().Replaced(node) != nil
			})
		}
		drain(1, "n2", 3)
		f.awaitSpare(2)
		drain(3, "n1", 2)
		f.awaitSpare(1)
		f.same(2, instant("gauge[1h]", time.Now()))

		f.stop(1, 2, 3)
		f.start(1)
		time.Sleep(5 * time.Second)
		f.awaitSpare(1) // It founds no cluster.
		f.stop(1)
		f.start(2, 3)
		f.awaitReady(2, 3)
		f.insist(gauges(20, time.Now()), 3)
		f.same(3, instant("gauge[1h]", time.Now()))
		f.start(1)
		f.await("the spare", func() bool { return len(f.sharding(3).Spares) == 1 })
	})
}

func TestADrainedLeaderOfThreeFailsNoWrite(t *testing.T) {
	withFleet(t, layout{shards: []int{3}, spares: 1, reference: true}, func(f *fleet) {
		old := f.leader(placement.First)
		stay := slices.DeleteFunc([]int{1, 2, 3}, func(i int) bool { return i == old })
		f.await("the spare", func() bool { return f.ask(stay[0], http.MethodPost, commands+"pause", "").code == http.StatusOK })
		drain := fmt.Sprint(commands, "drain?node=n", old)
		f.await("the refusal", func() bool { return strings.Contains(f.ask(stay[0], http.MethodPost, drain, "").body, "are paused") })
		f.demand(stay[0], http.MethodPost, commands+"resume", "")
		f.contains("drain", f.demand(stay[0], http.MethodPost, drain, ""), fmt.Sprint("n4 replaces n", old))
		f.await("the replacement", func() bool {
			f.write(stay[0], gauges(5, time.Now()))
			f.demand(stay[1], http.MethodPut, "/kv/v1/default/key", "value")
			return f.server(old) != nil && strings.Contains(f.get(old, "/api/v1/status/cluster").body, `"spare":true`)
		})
		f.awaitReplaced(4, fmt.Sprintf("N%d N%d N4", stay[0], stay[1]))
		f.same(4, instant("gauge[1h]", time.Now()))
	})
}

func TestANodeThatCopiesUnderItsOwnNameIsNotReplaced(t *testing.T) {
	l := layout{shards: []int{3}, spares: 1, flags: []string{"--cluster.replace-after=5s", "--cluster.copy-rate=16KiB"}}
	withFleet(t, l, func(f *fleet) {
		f.demand(1, http.MethodPut, "/kv/v1/default/ballast", ballast())
		f.empty(3)
		emptied := time.Now()
		f.start(3)
		f.awaitReady(3)
		if took := time.Since(emptied); took < 12*time.Second || f.current().Revision > 0 {
			f.t.Errorf("the copy has taken %s, and the map is %s", took, f.current().Encode())
		}
	})
}

// shard/control has this case for 33 nodes and an hour, against model shards.
func TestAZoneThatIsCutOffIsNotReplaced(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it runs with VARVE_LONG=1")
	}
	l := layout{shards: []int{3, 3, 3}, spares: 1, zones: 3, apart: 35 * time.Millisecond, reference: true}
	l.flags = []string{"--cluster.replace-after=30s"}
	withFleet(t, l, func(f *fleet) {
		f.share(false)
		f.isolate(true, 2, 5, 8)
		for range 18 {
			f.insist(gauges(20, time.Now()), 1, 3)
			time.Sleep(10 * time.Second)
		}
		f.contains("status", f.sharding(1).Replacements, "3 of 9 nodes are down")
		f.isolate(false, 2, 5, 8)
		f.await("the zone", func() bool { return f.atRest(2, 3) })
		f.awaitReady(5)
		f.same(5, instant("gauge[1h]", time.Now()))
		if m := f.current(); slices.ContainsFunc(m.Shards, func(s placement.Shard) bool { return s.Replaces() || s.Detour != nil }) {
			f.t.Errorf("the map is %s", m.Encode())
		}
	})
}
