package shardtest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/replica"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// shelved is a cluster with shards and an archive, and a reference without either.
type shelved struct {
	*fleet
	s3    *s3test.Server
	today time.Time
}

func withShelved(t *testing.T, l layout, test func(s shelved)) {
	l.reference = true
	l.flags = append(l.flags, "--downsample.widths=1h", "--cluster.detour-after=0")
	withArchive(t, l, func(f *fleet, s3 *s3test.Server) { test(shelved{f, s3, pastDay(0)}) })
}

func (s shelved) running() (nodes []int) {
	for i := range s.nodes {
		if s.member(i) != nil {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// fill writes and finishes a past day of forty series, which lie on all shards.
func (s shelved) fill(ago int, headers ...string) {
	s.t.Helper()
	s.write(s.running()[0], hourlyLines("m", 40, pastDay(ago)), headers...)
	s.finishDays(append(s.running(), reference)...)
}

// awaitLevel waits until no node has a day on its disk.
func (s shelved) awaitLevel() {
	s.t.Helper()
	for _, i := range s.running() {
		s.await("an empty disk at "+s.nodes[i].name, func() bool {
			r := s.get(i, "/api/v1/status/tsdb/blocks")
			return r.code == http.StatusOK && !strings.Contains(r.body, "minTime")
		})
	}
}

func (s shelved) reads() []string {
	start := s.today.AddDate(0, 0, -300)
	within := fmt.Sprintf("start=%d&end=%d", start.Unix(), s.today.Unix())
	return []string{
		instant(`sum_over_time(m[300d])`, s.today), ranged("sum(count_over_time(m[1d]))", start, s.today, 24*time.Hour),
		"/api/v1/series?match[]=m&" + within, "/api/v1/label/s/values?" + within, instant(`m{s=~"[1-4]"}[300d]`, s.today),
	}
}

// unchanged expects all nodes to answer as the reference does.
func (s shelved) unchanged(headers ...string) {
	s.t.Helper()
	for _, i := range s.running() {
		for _, path := range s.reads() {
			want := withoutInfos(s.demand(reference, http.MethodGet, path, "", headers...))
			if got := withoutInfos(s.get(i, path, headers...)); got != want {
				s.t.Fatalf("%s at n%d:\n got %s\nwant %s", path, i, got, want)
			}
		}
	}
}

// withoutInfos cuts off the infos, which name the gaps of restores.
func withoutInfos(r response) string {
	text, _, _ := strings.Cut(strings.TrimSuffix(strings.TrimSpace(r.String()), "}"), `,"infos":`)
	return text
}

func (s shelved) listed(i int) *catalog.Snapshot {
	return member.ArchiveOf(s.member(i)).Catalog().Snapshot()
}

func (s shelved) awaitPieces(count int) {
	s.t.Helper()
	for _, i := range s.running() {
		s.await(fmt.Sprint(count, " pieces at n", i), func() bool { return len(s.listed(i).All()) == count })
	}
}

func TestAnArchivingClusterGrowsAndDrains(t *testing.T) {
	l := layout{shards: []int{1}, spares: 1, file: "retention: {policies: [{tenant: team, keep: 100d}]}"}
	l.flags = []string{"--retention.time=30d"}
	withShelved(t, l, func(s shelved) {
		team := []string{"X-Scope-OrgID", "team"}
		s.fill(9)
		s.fill(50, team...) // It lives by a policy that a new shard has to find.
		s.awaitLevel()
		s.write(1, hourlyLines("m", 40, pastDay(8)))
		s.change(func(next *placement.Map) error { next.Paused = true; return nil })
		s.grow(1, 1, "replicas=1")
		s.finishDays(1, reference)
		time.Sleep(5 * archiveQuiet)
		s.contains("a day that has yet to move", s.get(2, "/api/v1/status/archive"), "moving between shards")
		s.unchanged()
		s.unchanged(team...)
		s.change(func(next *placement.Map) error { next.Paused = false; return nil })
		s.awaitMoves()
		s.fill(7)
		s.awaitLevel()
		s.awaitPieces(6)
		s.unchanged()
		s.unchanged("X-Scope-OrgID", tenant.Default+"|team")

		s.demand(1, http.MethodPost, commands+"drain?shard=2", "")
		s.await("the end of shard 2", func() bool { return s.current().Shard(2).State == placement.Ended })
		s.stop(2)
		s.unchanged()
	})
}

// Shard 2 has no slots and no majority, so its node answers with an old catalog.
func TestACoordinatorWithAnOldCatalogIsNotShort(t *testing.T) {
	withShelved(t, layout{shards: []int{1, 3}}, func(s shelved) {
		s.fill(9)
		s.awaitPieces(1)
		s.unchanged()
		s.stop(3, 4)
		s.write(1, hourlyLines("m", 50, pastDay(8)))
		s.finishDays(1, reference)
		s.awaitDrops(2, 1)
		s.unchanged()
		if got := len(s.listed(2).All()); got != 1 {
			t.Errorf("a node without a majority lists %d pieces", got)
		}
		s.contains("the lookups", s.get(2, "/metrics"), `varve_spread_restarts_total{reason="archive"} 2`)
	})
}

func TestShardsReadTheArchiveWithoutEachOther(t *testing.T) {
	withShelved(t, layout{shards: []int{1, 1}}, func(s shelved) {
		s.share(false)
		s.awaitMoves()
		s.fill(9)
		s.awaitLevel()
		count := instant("sum(count_over_time(m[30d]))", s.today)
		s.stop(2)
		s.contains("without shard 2", s.get(1, count), "503", "shard 2")
		s.contains("a partial answer", s.get(1, count+"&partial=allow"), `"960"`, "shard 2 is unavailable")
		s.start(2)
		s.awaitReady(2)
		s.give(placement.Range(0, placement.Slots), 2, true)
		s.awaitMoves()
		s.write(2, fortySeries("fresh", time.Now()))
		s.awaitPieces(2)
		s.stop(1, 2)
		s.s3.Set(s3test.Faults{Away: true})
		s.start(2)
		s.await("a local day", func() bool { return strings.Contains(s.get(2, instant("count(fresh)", time.Now())).body, `"40"`) })
		s.contains("without the bucket", s.get(2, count), "503")
		s.s3.Set(s3test.Faults{})
		s.await("an archived day", func() bool { return strings.Contains(s.get(2, count).body, `"960"`) })
	})
}

func TestADeletionVoidsTheUploadOfAShardThatLacksIt(t *testing.T) {
	withShelved(t, layout{shards: []int{1, 1}}, func(s shelved) {
		s.give(placement.Range(0, placement.Slots), 2, false)
		s.awaitMoves()
		var held atomic.Bool
		release := make(chan struct{})
		s.s3.Set(s3test.Faults{Before: func(r *http.Request) {
			if r.Method == http.MethodPut && !held.Swap(true) {
				<-release
			}
		}})
		s.fill(9)
		s.await("an upload", held.Load)
		// The job of the deletions brings this one to shard 2 only at its next look.
		late := replica.NewDeletion(tsdb.Deletion{
			Selectors: [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "s", "1")}}, Max: s.today.UnixMilli(),
		})
		late.Numbering = replica.Numbering{Number: 1, TenantName: tenant.Default}
		s.must(s.member(1).Replica().LogDeletion(s.t.Context(), late))
		s.member(1).Replica().AwaitDeletion(s.t.Context(), 1)
		close(release)
		s.demand(reference, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]="+url.QueryEscape(`{s="1"}`), "")
		s.member(2).Replica().AwaitDeletion(s.t.Context(), 1)
		s.finishDays(2)
		s.awaitLevel()
		s.unchanged()

		second := "match[]=" + url.QueryEscape(`{s="2"}`)
		s.contains("a plain deletion", s.ask(2, http.MethodPost, "/api/v1/admin/tsdb/delete_series?"+second, ""), "409")
		s.contains("a deletion from the archive", s.deleteArchived(2, second), "204 ")
		s.demand(reference, http.MethodPost, "/api/v1/admin/tsdb/delete_series?"+second, "")
		s.unchanged()
		s.await("the replacement at shard 2", func() bool {
			all := s.listed(2).All()
			return len(all) == 1 && len(all[0].Replaces) == 1 && all[0].Shard == 2
		})
	})
}

func TestShardsOfThePastMeetTheArchive(t *testing.T) {
	l, place := backedUp(t, 0, 1, 1)
	withShelved(t, l, func(s shelved) {
		s.share(false)
		s.awaitMoves()
		done, err := s.member(1).Shards().Turn(s.t.Context())
		s.must(err)
		s.fill(9)
		time.Sleep(5 * archiveQuiet)
		if s.listed(1).Revision != 0 {
			t.Error("the catalog has changed during the turn of a backup")
		}
		done()
		s.awaitLevel()
		s.backUp(1, place)
		s.stop(1)
		old := s.t.TempDir()
		s.must(os.CopyFS(old, os.DirFS(s.nodes[1].folder)))
		s.start(1)
		s.awaitReady(1)
		s.fill(8)
		s.awaitLevel()
		s.awaitPieces(4)

		s.stop(1)
		s.nodes[1].folder = old
		s.must(s.reset(1, false))
		s.start(1)
		s.awaitReady(1)
		s.await("the say of shard 1", func() bool { return s.member(1) != nil && !s.member(1).Shards().Unsure() })
		if got := len(s.listed(1).All()); got != 4 {
			t.Errorf("shard 1 has regained its say with %d pieces", got)
		}
		s.bring()
		s.unchanged()

		s.empty(2)
		s.start(2)
		s.orderRestore(1, "?shard=2")
		s.awaitReady(2)
		s.unchanged()

		s.stop(1, 2)
		folder, _ := s.restoredFolder(place)
		first := s.addRestored(folder, 1, 1)
		s.orderRestore(first, "")
		s.awaitReady(first + 1)
		s.await("the finding", func() bool { return strings.Contains(s.findings(first+1), "archive-unlisted") })
		s.demand(first+1, http.MethodPost, "/api/v1/admin/archive/attach", "")
		s.unchanged()
		s.awaitPieces(4)
	})
}

func TestALargeCatalogReachesANewShard(t *testing.T) {
	withArchive(t, layout{shards: []int{1}, spares: 1}, func(f *fleet, _ *s3test.Server) {
		const rows = 50 // more than an entry of a log takes
		for i := range rows {
			p := catalog.Piece{Tenant: "other", Start: pastDay(i).UnixMilli(), Width: 1, Replaces: []string{strings.Repeat("f", 100<<10)}}
			p.Objects = []catalog.Object{{Name: "raw/other"}}
			f.must(member.ArchiveOf(f.member(1)).Publish(f.t.Context(), catalog.Change{Add: []catalog.Piece{p}, Revision: 1}))
		}
		f.form(2, 2)
		s := shelved{fleet: f}
		s.awaitPieces(rows)
		if got := s.listed(2).Revision; got != 2 {
			t.Errorf("the whole copy has revision %d, and its first part had 1", got)
		}
	})
}

// VARVE_ARCHIVE_SHARD_KILLS sets the number of kills.
func TestDaysLeaveAllShardsThroughKillsAndMoves(t *testing.T) {
	kills := seeds.Count(t, "VARVE_ARCHIVE_SHARD_KILLS", 3, 200)
	shards := []int{1, 1}
	if kills > 3 {
		shards = []int{3, 3}
	}
	withShelved(t, layout{shards: shards}, func(s shelved) {
		random := rand.New(rand.NewPCG(1, 2))
		s.share(false)
		// A sample that comes before the hold has ended would keep the hold until that sample expires.
		s.awaitMoves()
		s.write(1, fortySeries("fresh", time.Now())) // A node that starts with only old days does not believe its clock.
		for round := range kills {
			if round%3 == 0 {
				lines := hourlyLines("m", 40, pastDay(3+round/3))
				s.insist(lines, s.running()...)
				s.finishDays(append(s.running(), reference)...)
			}
			s.neverShort(random)
			if m := s.current(); round%6 == 0 && len(m.Holds) == 0 && m.Shard(1).Erasing.Empty() && m.Shard(2).Erasing.Empty() {
				s.give(placement.Range(0, placement.Slots/4), 3-m.Owners()[0], true)
			}
			victim := s.leader(placement.Number(1 + random.IntN(2)))
			s.kill(victim)
			s.start(victim)
			s.awaitReady(victim)
			s.await("the member", func() bool { return s.member(victim) != nil })
		}
		s.awaitMoves()
		s.finishDays(s.running()...)
		s.await("a piece of each shard and day", func() bool {
			found := map[[2]int64]bool{}
			for _, p := range s.listed(s.leader(1)).All() {
				found[[2]int64{p.Start, int64(p.Shard)}] = true
			}
			return len(found) == 2*((kills+2)/3)
		})
		s.unchanged()
		if got := s.s3.Count(http.MethodDelete); got > 0 {
			t.Errorf("%d objects were deleted", got)
		}
	})
}

// neverShort asks any nodes for some seconds. It accepts the reference's answer and 503.
func (s shelved) neverShort(random *rand.Rand) {
	s.t.Helper()
	nodes, path := s.running(), s.reads()[random.IntN(2)]
	want := withoutInfos(s.demand(reference, http.MethodGet, path, ""))
	for range 1 + random.IntN(12) {
		time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
		got := s.get(nodes[random.IntN(len(nodes))], path)
		if got.code != http.StatusServiceUnavailable && !strings.HasPrefix(got.String(), want) {
			s.t.Fatalf("%s:\n got %.1500s\nwant %.1500s", path, got, want)
		}
	}
}
