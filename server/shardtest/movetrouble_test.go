package shardtest

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv/pebblekv"
)

// threeDays writes and flushes the history that these tests move, and returns a query of all of it.
func (f *fleet) threeDays() string {
	f.t.Helper()
	now := time.Now()
	for back := range 3 {
		f.write(1, gauges(40, now.Add(-time.Duration(back)*24*time.Hour)))
	}
	f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/flush", "")
	return instant("gauge[4d]", now.Add(time.Hour))
}

// fill restarts a node with its disk at the reserve, or with room again.
func (f *fleet) fill(i int, full bool) {
	f.t.Helper()
	n := f.nodes[i]
	free, err := pebblekv.FreeBytes(n.folder)
	f.must(err)
	if !full {
		free = 0
	}
	f.stop(i)
	n.flags = append(n.flags, fmt.Sprint("--storage.disk-reserve=", 2*free)) // Tables may use three quarters of it.
	f.start(i)
	f.await("the state of the disk", func() bool {
		m := f.member(i)
		return m != nil && m.Term() > 0 && m.OutOfSpace() == full
	})
}

func (f *fleet) awaitSummary(shard int, wanted string) {
	f.t.Helper()
	f.await(fmt.Sprintf("%q in the status of shard %d", wanted, shard), func() bool {
		s := f.sharding(1)
		return len(s.Shards) >= shard && strings.Contains(s.Shards[shard-1].Summary, wanted)
	})
}

func (f *fleet) awaitNoHolds() {
	f.t.Helper()
	f.await("the end of the moves", func() bool {
		m := f.current()
		return len(m.Holds) == 0 && !slices.ContainsFunc(m.Shards, func(s placement.Shard) bool { return !s.Erasing.Empty() })
	})
}

func TestHistoryLeavesAFullDiskAndWaitsForAnother(t *testing.T) {
	withFleet(t, layout{shards: []int{1}, reference: true, flags: []string{"--cluster.detour-after=0"}}, func(f *fleet) {
		all := f.threeDays()
		f.write(1, gauges(40, time.Now().Add(time.Second))) // which stays in memory
		f.fill(1, true)
		f.add("--cluster.spare")
		f.grow(1, 1, "replicas=1&history=all")
		f.awaitNoHolds()
		f.same(2, all)

		f.give(f.current().Shard(2).Slots, 1, true)
		f.awaitSummary(2, "gives history to 1: 0 of 3 days, waits: ")
		f.contains("the reason", f.sharding(1).Shards[1].Summary, "disk")
		f.same(2, all)
		f.fill(1, false)
		f.awaitNoHolds()
		f.same(1, all)
	})
}

// The member loses its disk between two days, and returns with a copy of a store that has yet to take the rest.
func TestAMemberIsReplacedDuringAMove(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 3}, reference: true, flagsOf: map[int][]string{1: {slowCopies}}}, func(f *fleet) {
		all := f.threeDays()
		f.change(func(next *placement.Map) error {
			return next.Switch(placement.Range(0, placement.Slots/2), 2, math.MinInt64)
		})
		f.awaitSummary(1, "1 of 3 days")
		victim := f.leader(2)
		f.empty(victim)
		f.awaitSummary(1, f.nodes[victim].name+" of shard 2 is down")
		f.same(1, all)
		f.start(victim)
		f.awaitReady(victim)
		f.awaitNoHolds()
		f.same(victim, all) // which reads its own replica
		moving{fleet: f}.replicasAgree(2)
	})
}

func TestANewShardWithAWrongClockDropsNoHistory(t *testing.T) {
	withFleet(t, layout{shards: []int{1, 1}, ahead: map[int]time.Duration{2: 365 * wholeDay}}, func(f *fleet) {
		f.write(1, gauges(40, time.Now().Add(-wholeDay)))
		f.share(true)
		f.awaitNoHolds()
		time.Sleep(time.Minute) // for a step of retention
		if f.daysAt(2) != 1 {
			f.t.Error("shard 2 has dropped the day that it got")
		}
		f.contains("the log", f.log.String(), "the clock of this node is ahead of shard 1's")
	})
}
