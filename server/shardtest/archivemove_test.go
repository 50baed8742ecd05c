package shardtest

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/server/member"
)

// seriesOfAPiece make late samples large enough for a further piece.
const seriesOfAPiece = 9000

func lateLines(series int, day time.Time) string {
	var lines strings.Builder
	for s := range series {
		fmt.Fprintf(&lines, "old{s=\"%d\"} 7 %d\n", s, day.Add(90*time.Minute).UnixMilli())
	}
	return lines.String()
}

// blocksOnDisk counts a node's generations of past days.
func (f *fleet) blocksOnDisk(i int) (count int) {
	f.t.Helper()
	var reply struct {
		Data struct{ Blocks []struct{ MinTime int64 } }
	}
	f.must(json.Unmarshal([]byte(f.demand(i, http.MethodGet, "/api/v1/status/tsdb/blocks", "").body), &reply))
	for _, b := range reply.Data.Blocks {
		if b.MinTime < pastDay(0).UnixMilli() {
			count++
		}
	}
	return count
}

// presentLine lets retention believe the clock after a restart.
func presentLine() string { return fmt.Sprintf("present 1 %d\n", time.Now().UnixMilli()) }

func (f *fleet) awaitEmptyDisks(nodes ...int) {
	f.t.Helper()
	for _, i := range nodes {
		f.await("an empty disk at "+f.nodes[i].name, func() bool { return f.blocksOnDisk(i) == 0 })
	}
}

func (f *fleet) awaitLogged(text string) {
	f.t.Helper()
	f.await("a log line with "+text, func() bool { return strings.Contains(f.log.String(), text) })
}

// sameOld compares the metric old with the reference's.
func (f *fleet) sameOld(nodes ...int) {
	f.t.Helper()
	for _, i := range nodes {
		f.contains("the sum", f.same(i, instant("sum(sum_over_time(old[90d]))", pastDay(0))), `"value"`)
		f.same(i, ranged("sum(count_over_time(old[1d]))", pastDay(20), pastDay(0), 24*time.Hour))
	}
}

// duringUpload finishes the days of n1, and calls do while the bucket holds the next upload back.
func (f *fleet) duringUpload(s3 *s3test.Server, do func()) {
	var held atomic.Bool
	done := make(chan struct{})
	defer close(done)
	s3.Set(s3test.Faults{Before: func(r *http.Request) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/raw/") && !held.Swap(true) {
			<-done
		}
	}})
	f.finishDays(1)
	f.await("an upload", held.Load)
	do()
}

func TestLateSamplesSurviveAnUpload(t *testing.T) {
	withArchive(t, layout{reference: true, flags: []string{"--downsample.widths=1h"}}, func(f *fleet, s3 *s3test.Server) {
		for i, step := range []string{"clean_tombstones", "flush", "seal"} { // They stay in memory, are flushed, or are sealed.
			day := pastDay(10 - i)
			f.write(1, hourlyLines("old", 3, day))
			f.duringUpload(s3, func() {
				f.write(1, lateLines(5, day))
				f.demand(1, http.MethodPost, "/api/v1/admin/tsdb/"+step, "")
			})
			f.awaitDrops(i+1, 1)
			f.finishDays(1, reference)
			f.sameOld(1)
		}
		time.Sleep(4 * archiveQuiet)
		if drops := f.archiveDrops(1); drops != 3 {
			f.t.Errorf("%d drops, want 3: a few late samples make no piece", drops)
		}
		f.restart(1)
		f.sameOld(1)
	})
}

func TestAFollowerKeepsWhatItCannotFindInTheArchive(t *testing.T) {
	withArchive(t, layout{shards: []int{3}, reference: true}, func(f *fleet, _ *s3test.Server) {
		f.nodes[3].flags = []string{"--archive.to=s3://" + s3test.Bucket + "/wrong"}
		f.restart(3)
		f.write(1, hourlyLines("old", 3, pastDay(9))+hourlyLines("old", 3, pastDay(8))+presentLine())
		f.finishDays(1, 2, 3)
		f.awaitEmptyDisks(1, 2)
		f.awaitLogged("cannot read its copy")
		f.contains("the comparison", f.demand(3, http.MethodPost, "/api/v1/admin/cluster/compare", ""), `"waiting":0,"differences":[]`)
		if blocks := f.blocksOnDisk(3); blocks != 2 {
			f.t.Fatalf("the node with the wrong prefix has %d days, want 2", blocks)
		}

		f.write(1, lateLines(seriesOfAPiece, pastDay(9))+lateLines(5, pastDay(8)))
		f.finishDays(1, 2, 3)
		f.awaitDrops(3, 1, 2)
		f.nodes[3].flags = nil
		f.restart(3)
		f.sameOld(3)
		f.awaitDrops(1, 3) // No piece equals its larger day, so it uploads that itself.
		f.sameOld(1, 2, 3)
	})
}

func TestNoDayLeavesForAnUnsafeBucket(t *testing.T) {
	withArchive(t, layout{reference: true}, func(f *fleet, s3 *s3test.Server) {
		archived := func() bool { return !strings.Contains(f.fileOf(1, "store/FORMAT"), "no_archive") }
		stays := func(why string, wait time.Duration) {
			time.Sleep(wait)
			if f.archiveDrops(1) > 0 || archived() {
				f.t.Fatalf("a day was archived though %s", why)
			}
			f.write(1, presentLine())
			f.sameOld(1)
		}
		s3.Set(s3test.Faults{Expire: 30 * 24 * time.Hour})
		f.write(1, hourlyLines("old", 3, pastDay(30)))
		f.finishDays(1)
		stays("a lifecycle rule removes it", time.Minute)
		if puts := s3.Count(http.MethodPut); puts != 1 {
			f.t.Errorf("%d uploads under the rule, want 1", puts)
		}
		s3.Set(s3test.Faults{Away: true})
		stays("the bucket is away", 10*time.Minute)
		s3.Remove(s3.Keys()[0])
		s3.Set(s3test.Faults{Spoil: 1})
		stays("the bucket spoils uploads", time.Minute)

		s3.Set(s3test.Faults{Seed: 1, Fail: .04, SlowDown: .04, Cut: .06, Change: .06, Spoil: .2, Expire: 365 * 24 * time.Hour})
		for ago := range 15 {
			f.write(1, hourlyLines("old", 3, pastDay(ago+4)))
		}
		f.finishDays(1)
		for drops := range 16 {
			f.awaitDrops(drops+1, 1)
		}
		s3.Set(s3test.Faults{})
		f.sameOld(1)
		if left, _ := filepath.Glob(filepath.Join(f.nodes[1].folder, "spill", "archive", "archive-*")); len(left) > 0 || !archived() {
			f.t.Errorf("the folder knows of its archive: %t, and has the temporary files %q", archived(), left)
		}

		f.nodes[1].flags = []string{"--archive.to=s3://" + s3test.Bucket + "/wrong"}
		f.restart(1)
		f.write(1, hourlyLines("old", 3, pastDay(3)))
		f.finishDays(1)
		f.awaitLogged("a place without the last archived days")
	})
}

// The long form, with real processes, is TestArchiveThroughKills in e2e.
func TestDaysLeaveAllReplicasThroughKills(t *testing.T) {
	withArchive(t, layout{shards: []int{3}, reference: true, flags: []string{"--downsample.widths=1h"}}, func(f *fleet, s3 *s3test.Server) {
		s3.Set(s3test.Faults{Before: func(r *http.Request) {
			if r.Method == http.MethodPut { // A query may hold a mutex during a GET, which would stop virtual time.
				time.Sleep(300 * time.Millisecond)
			}
		}})
		random := rand.New(rand.NewPCG(1, 2))
		for round := range 4 {
			puts := s3.Count(http.MethodPut)
			f.write(f.leader(1), hourlyLines("old", 3, pastDay(10-round))+presentLine())
			f.finishDays(1, 2, 3, reference)
			path := instant("sum(sum_over_time(old[90d]))", pastDay(0))
			want := f.get(reference, path).body
			var asking sync.WaitGroup
			asking.Go(func() {
				for i := range 40 {
					if got := f.get(1+i%3, path); got.code == http.StatusOK && got.body != want {
						f.t.Errorf("round %d: got %s, want %s", round, got, want)
					}
					time.Sleep(300 * time.Millisecond)
				}
			})
			f.await("an upload", func() bool { return s3.Count(http.MethodPut) > puts })
			time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
			victim := f.leader(1)
			f.kill(victim)
			f.start(victim)
			f.awaitReady(victim)
			f.awaitEmptyDisks(1, 2, 3)
			asking.Wait()
		}
		added := f.add()
		f.awaitReady(added)
		f.sameOld(1, 2, 3, added)
		if blocks, deletes := f.blocksOnDisk(added), s3.Count(http.MethodDelete); blocks+deletes > 0 {
			f.t.Errorf("a new member has copied %d generations, and the bucket got %d DELETEs", blocks, deletes)
		}
		f.lacksFindings(1, "archive-", "samples may be missing")
	})
}

func TestThinnedDaysLeaveAndExpire(t *testing.T) {
	l := layout{shards: []int{3}, reference: true, file: "downsample: {widths: 1h}"}
	withArchive(t, l, func(f *fleet, s3 *s3test.Server) {
		retain := func(policies string) {
			f.layout.file = l.file + "\nretention: {grace: 0s, policies: [" + policies + "]}"
			for i := range f.nodes {
				f.must(f.server(i).Reload())
			}
			f.demand(f.leader(1), http.MethodPost, settingsPath, "")
		}
		f.nodes[3].flags = []string{"--archive.after=never"} // It will have windows of a day whose samples the archive has.
		f.restart(3)
		f.write(1, hourlyLines("old", 30, pastDay(9))+presentLine())
		f.finishDays(1, 2, 3)
		f.awaitEmptyDisks(1, 2)
		s3.Set(s3test.Faults{Expire: time.Hour})
		f.write(1, hourlyLines("old", 30, pastDay(8)))
		f.finishDays(1, 2, 3, reference)
		retain("{resolution: raw, keep: 4d}")
		for i, days := range []int{2, 1, 1, 2} {
			f.await("only windows", func() bool { return f.blocksOnDisk(i) == days })
		}
		s3.Set(s3test.Faults{})
		f.awaitEmptyDisks(1, 2)
		f.sameOld(1, 2, 3)

		rows := func() int { return len(member.ArchiveOf(f.member(2)).Catalog().Snapshot().All()) }
		retain("{resolution: raw, keep: 4d}, {resolution: 1h, keep: 5d}")
		if time.Sleep(4 * archiveQuiet); rows() != 2 {
			f.t.Errorf("%d rows while the expired objects exist, want 2", rows())
		}
		for _, key := range s3.Keys() {
			s3.Remove(key)
		}
		f.await("the end of the rows", func() bool { return rows() == 0 })
	})
}

func TestTheLogVoidsAnUploadFromBeforeADeletion(t *testing.T) {
	withArchive(t, layout{shards: []int{1}, reference: true}, func(f *fleet, s3 *s3test.Server) {
		f.write(1, hourlyLines("old", 3, pastDay(9)))
		f.duringUpload(s3, func() { f.both(1, http.MethodPost, `/api/v1/admin/tsdb/delete_series?match[]=old{s="1"}`, "") })
		f.awaitEmptyDisks(1)
		for range 2 {
			f.sameOld(1)
			err := member.ArchiveOf(f.member(f.leader(1))).Publish(f.t.Context(), catalog.Change{IfDeleted: new(uint64)})
			if !errors.Is(err, catalog.ErrVoid) {
				f.t.Errorf("a change from before the deletion returns %v", err)
			}
			f.restart(1)
		}
	})
}
