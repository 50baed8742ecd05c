package shardtest

import (
	"bytes"
	"testing"
	"time"

	"github.com/varve-db/varve/region"
)

func TestRegionsSeeEachOtherThroughFailures(t *testing.T) {
	a := atlas{tap: true, sites: []site{
		{name: "eu", layout: layout{ahead: map[int]time.Duration{1: 2 * time.Second}}},
		{name: "us", layout: layout{shards: []int{3}}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		time.Sleep(2 * time.Second)
		if p := us.peer(3, "eu"); p.RTTSeconds != 0.07 || p.ClockOffsetSeconds != 2 {
			t.Errorf("a follower sees %+v", p)
		}
		eu.contains("metrics", eu.get(1, "/metrics"), `varve_region_up{peer="us"} 1`, `varve_region_clock_offset_seconds{peer="us"} -2`)
		if !bytes.Contains(w.crossed(eu, us), []byte(`"route":"hello"`)) {
			t.Error("the tap has seen no hello")
		}

		us.kill(1)
		eu.await("another address", func() bool { p := eu.peer(1, "us"); return p.State == region.StateUp && p.Address != "127.0.2.1:7483" })
		w.cut(eu, us, true)
		eu.await("the cut", func() bool { return eu.peer(1, "us").State == region.StateUnreachable })
		us.kill(2)
		us.await("a status without a leader", func() bool { s := us.regions(3); return len(s.Peers) == 1 && len(s.Warnings) == 1 })
		us.start(1, 2)
		us.awaitReady(1, 2)
		w.cut(eu, us, false)
		w.awaitLinks()
	})
}

func TestPeersFollowAReload(t *testing.T) {
	a := atlas{sites: []site{
		{name: "eu", peers: []string{}, layout: layout{file: "{}"}},
		{name: "us", layout: layout{shards: []int{1, 1}}},
	}}
	withRegions(t, a, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		us.await("the refusal", func() bool { return us.peer(2, "eu").State == region.StateRefused })
		us.contains("the error", us.peer(2, "eu").LastError, "region.peers of eu does not name us")
		eu.layout.file = "region: {peers: '" + w.peers("us") + "'}"
		eu.must(eu.server(1).Reload())
		eu.await("the link", func() bool {
			return eu.peer(1, "us").State == region.StateUp && us.peer(2, "eu").State == region.StateUp
		})
		us.await("the first answer of eu", func() bool { return len(us.regions(1).Details[region.DetailAwaited]) == 0 })
		if first, second := us.regions(1), us.regions(2); first.ID != second.ID || len(second.Warnings) > 0 {
			t.Errorf("the shards say %+v and %+v", first, second)
		}
		twin := w.clone(eu, eu.copyFolder(1))
		twin.await("the pings of a copy", func() bool { return twin.peer(1, "us").State == region.StateUp })
	})
}
