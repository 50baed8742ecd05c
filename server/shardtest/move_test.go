package shardtest

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/compare"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/shard/move"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb/block"
)

// moving is a fleet with three days of three tenants. The samples of the oldest day expire a minute
// after midnight, when the clock starts, and its windows stay.
type moving struct {
	*fleet
	midnight time.Time
}

const movingFile = `
downsample: {widths: 1h}
retention:
  time: 48h1m
  policies:
    - {resolution: 1h, keep: 30d}
`

var movingTenants = []string{tenant.Default, "red", "blue"}

// put writes a sample of eight series for each tenant and each time from midnight.
func (f moving) put(node int, offsets ...time.Duration) {
	f.t.Helper()
	for k, name := range movingTenants {
		var lines strings.Builder
		lines.WriteString("# HELP m What moves.\n# TYPE m gauge\n")
		for i := range 8 {
			for _, offset := range offsets {
				fmt.Fprintf(&lines, "m{i=\"%d\"} %d %d\n", i, 100*k+i+int(offset/time.Second), f.midnight.Add(offset).UnixMilli())
			}
		}
		f.write(node, lines.String(), "X-Scope-OrgID", name)
	}
}

// unchanged expects a node to answer as the reference does.
func (f moving) unchanged(node int) {
	f.t.Helper()
	for _, name := range movingTenants {
		f.same(node, instant("m[47h]", f.midnight), "X-Scope-OrgID", name)
		// The infos name the resolutions. The reference keeps its windows beside late samples, and a moved day gets new ones later.
		path := ranged("sum_over_time(m[1h])", f.midnight.Add(-49*time.Hour), f.midnight, time.Hour)
		want := withoutInfos(f.demand(reference, http.MethodGet, path, "", "X-Scope-OrgID", name))
		if got := withoutInfos(f.get(node, path, "X-Scope-OrgID", name)); got != want {
			f.t.Errorf("%s at n%d:\n got %s\nwant %s", path, node, got, want)
		}
	}
}

// slowCopies has a move take seconds, so that kills fall into it.
const slowCopies = "--cluster.copy-rate=1KiB"

// throttle slows down nodes that have copied their stores.
func (f moving) throttle() {
	f.t.Helper()
	var all []int
	for i, n := range f.nodes[1:] {
		n.flags = append(n.flags, slowCopies)
		all = append(all, i+1)
	}
	f.restart(all...)
}

// progress asks the leader of a shard. The list is empty while the first shard's job starts.
func (f moving) progress(shard placement.Number) []move.Progress {
	f.t.Helper()
	list, _ := f.member(f.leader(shard)).Moves(f.t.Context())
	return list
}

// awaitMoved waits until no shard holds or erases anything, and compares queries meanwhile.
func (f moving) awaitMoved() {
	f.t.Helper()
	last := f.current()
	f.await("the end of the moves", func() bool {
		m := f.current()
		if m.Revision != last.Revision {
			f.unchanged(1)
		}
		last = m
		return len(m.Holds) == 0 && m.Shard(1).Erasing.Empty() && m.Shard(2).Erasing.Empty()
	})
}

// storedSlots returns the slots of all series in the partitions of a stopped node.
func (f moving) storedSlots(node int) (slots placement.Set) {
	f.t.Helper()
	store, err := pebblekv.Open(filepath.Join(f.nodes[node].folder, config.StoreFolder), pebblekv.Options{})
	f.must(err)
	defer func() { f.must(store.Close()) }()
	known, err := tenant.Open(f.t.Context(), store, tenant.Options{})
	f.must(err)
	listed, err := block.List(f.t.Context(), store, func([]byte, error) {})
	f.must(err)
	for _, g := range listed.Readable {
		r := block.NewReader(store, g)
		hasher := placement.NewHasher(known.ByID(g.ID.Tenant).Name)
		for ordinal := range r.Series() {
			f.must(r.Labels([]uint32{ordinal}, func(_ int, ls series.Labels) error {
				slots.Add(hasher.Encoded(ls))
				return nil
			}))
		}
	}
	return slots
}

// replicasAgree seals a shard's partitions, and expects equal digests of all.
func (f moving) replicasAgree(shard placement.Number) {
	f.t.Helper()
	leader := f.leader(shard)
	if len(f.members(shard)) == 1 {
		return
	}
	var r compare.Report
	f.await("a comparison of all partitions", func() bool {
		for _, i := range append([]int{leader}, f.members(shard)...) {
			f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
		}
		var err error
		r, err = f.member(leader).Compare(f.t.Context())
		f.must(err)
		return r.Waiting == 0
	})
	if r.Compared == 0 || len(r.Differences)+len(r.Damaged)+len(r.Missing) > 0 {
		f.t.Errorf("shard %d compares as %+v", shard, r)
	}
}

// The zones are apart, so that queries fall between an adoption and the map that lowers the hold.
func TestMovingWindowsStayExact(t *testing.T) {
	l := layout{shards: []int{1, 1}, reference: true, file: movingFile, zones: 2, apart: 20 * time.Millisecond}
	withFleet(t, l, func(all *fleet) {
		f := moving{all, time.Now().Truncate(24 * time.Hour)}
		f.put(1, -48*time.Hour-2*time.Second, -48*time.Hour-time.Second, -48*time.Hour, -47*time.Hour)
		f.both(1, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
		f.both(1, http.MethodPost, "/api/v1/admin/tsdb/downsample", "")
		time.Sleep(time.Until(f.midnight.Add(62 * time.Second)))
		f.share(true)
		f.await("the end of the moves", func() bool {
			f.same(1, ranged("sum_over_time(m[1h])", f.midnight.Add(-49*time.Hour), f.midnight.Add(-47*time.Hour), time.Hour))
			return len(f.current().Holds) == 0
		})
	})
}

func TestHistoryMovesThereAndBack(t *testing.T) {
	l := layout{shards: []int{1}, reference: true, file: movingFile, flags: []string{"--cluster.detour-after=0"}}
	if seeds.Long() {
		l.shards = []int{3}
	} else {
		l.flagsOf = map[int][]string{1: {slowCopies}, 2: {slowCopies}}
	}
	withFleet(t, l, func(all *fleet) {
		f := moving{all, time.Now().Truncate(24 * time.Hour)}
		f.put(1, -48*time.Hour-2*time.Second, -48*time.Hour-time.Second, -30*time.Hour, -29*time.Hour, -2*time.Hour)
		for _, i := range append([]int{f.leader(1), reference}, f.members(1)...) {
			f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/seal", "")
			f.demand(i, http.MethodPost, "/api/v1/admin/tsdb/downsample", "")
		}
		f.put(1, -time.Hour) // which stays in memory
		time.Sleep(time.Until(f.midnight.Add(62 * time.Second)))
		var spares []int
		for range l.shards[0] {
			spares = append(spares, f.add("--cluster.spare"))
		}
		f.form(2, spares...)
		if l.flagsOf == nil {
			f.throttle()
		}

		half := placement.Range(0, placement.Slots/2)
		f.change(func(next *placement.Map) error {
			next.Paused = true
			return next.Switch(half, 2, math.MinInt64)
		})
		f.await("a plan", func() bool {
			return slices.ContainsFunc(f.progress(2), func(p move.Progress) bool { return p.Days == 3 })
		})
		f.put(1, -30*time.Hour+time.Minute) // late, beside a sample at the holder
		f.unchanged(1)
		f.change(func(next *placement.Map) error { next.Paused = false; return nil })
		time.Sleep(time.Second)
		victim := f.leader(2)
		f.kill(victim)
		f.await("a reason", func() bool {
			return strings.Contains(fmt.Sprint(f.progress(1)), f.nodes[victim].name+" of shard 2 is down")
		})
		deletion := "/api/v1/admin/tsdb/delete_series?match[]=" + url.QueryEscape(`m{i=~"[0-4]"}`)
		f.both(1, http.MethodPost, deletion, "", "X-Scope-OrgID", "blue")
		f.start(victim)
		f.awaitReady(victim)
		f.await("the deletion on all nodes", func() bool {
			lacks := func(i int) bool { return f.member(i).Replica().Deletions().Done == 0 }
			return !slices.ContainsFunc(append(f.members(1), f.members(2)...), lacks)
		})
		f.awaitMoved()
		f.unchanged(victim)
		f.replicasAgree(2)
		f.stop(1, victim)
		for node, own := range map[int]placement.Set{1: placement.Range(placement.Slots/2, placement.Slots), victim: half} {
			if stored := f.storedSlots(node); stored.Empty() || !stored.Without(own).Empty() {
				t.Errorf("%s stores the slots %s", f.nodes[node].name, stored)
			}
		}
		f.start(1, victim)
		f.awaitReady(1, victim)

		f.give(half, 1, true)
		f.await("a day on its way back", func() bool {
			return slices.ContainsFunc(f.progress(2), func(p move.Progress) bool { return p.To == 1 && p.BytesDone > 0 })
		})
		victim = f.leader(1)
		f.kill(victim)
		f.start(victim)
		f.awaitReady(victim)
		f.awaitMoved()
		f.unchanged(1)
		f.same(1, "/api/v1/metadata", "X-Scope-OrgID", "red")
		f.replicasAgree(1)
		victim = f.leader(2)
		f.stop(victim)
		if stored := f.storedSlots(victim); !stored.Empty() || !f.current().Single() {
			t.Errorf("shard 2 keeps the slots %s", stored)
		}
	})
}
