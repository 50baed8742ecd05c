package shardtest

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/server"
)

func (f *fleet) awaitHealthyArchive(i int) {
	f.t.Helper()
	f.await("a healthy archive", func() bool {
		time.Sleep(5 * time.Second)
		return !strings.Contains(f.findings(i), "archive-")
	})
}

func TestACopyOfTheBucketIsAnArchive(t *testing.T) {
	l := layout{reference: true, startAfter: 12 * time.Hour, flags: []string{"--downsample.widths=1h"}}
	withArchive(t, l, func(f *fleet, s3 *s3test.Server) {
		f.write(1, hourlyLines("old", 2, pastDay(5))+"alive 1\n")
		readFixture{f, pastDay(5)}.send(1, 0, 1, 2, 70, 130)
		f.finishDays(reference, 1)
		f.awaitDrops(1, 1)
		disk := f.t.TempDir()
		for _, key := range s3.Keys() {
			f.must(os.MkdirAll(filepath.Dir(filepath.Join(disk, key)), 0o750))
			f.must(os.WriteFile(filepath.Join(disk, key), s3.Read(key), 0o600))
		}
		s3.Set(s3test.Faults{Away: true})
		compare := func() {
			f.sameHistory(1)
			f.contains("the histograms", f.same(1, instant("h[9d]", pastDay(1))), `"histograms"`)
		}

		mount := f.t.TempDir()
		f.nodes[1].flags = []string{"--archive.to=" + mount}
		f.restart(1)
		f.awaitArchiveFinding(1, "archive-away")
		f.write(1, hourlyLines("old", 2, pastDay(4)))
		f.finishDays(reference, 1)
		time.Sleep(4 * archiveQuiet)
		f.contains("a query", f.get(1, instant("old[9d]", pastDay(1))), "503", "holds no archive")
		f.contains("the metrics", f.get(1, "/metrics"), "varve_archive_unreachable 1", `varve_archive_days{state="lost"} 0`)
		f.must(os.Remove(mount)) // It is still empty.
		f.must(os.Rename(filepath.Join(disk, "varve"), mount))
		f.awaitDrops(2, 1)
		f.awaitHealthyArchive(1)
		compare()

		f.empty(1)
		f.startAndAwait(1)
		f.demand(1, http.MethodPost, archiveAttachPath, "")
		compare()
		f.write(1, hourlyLines("late", 1, pastDay(5))+"alive 1\n")
		f.finishDays(1)
		var list struct{ Data server.ArchiveReport }
		f.must(json.Unmarshal([]byte(f.get(1, archiveAuditPath).body), &list))
		if r := list.Data; !r.Directory || r.LateDays != 1 || len(r.Lifecycle.Rules) > 0 {
			f.t.Errorf("the list is %+v", r)
		}
	})
}

// finishOldDayOnThree makes a day due on three replicas, and returns a query that counts its 48 samples.
func (f *fleet) finishOldDayOnThree() string {
	f.demand(1, http.MethodPost, "/api/v1/import/prometheus", hourlyLines("old", 2, pastDay(5))+"alive 1\n")
	count := instant("sum(count_over_time(old[9d]))", pastDay(0)) + "&max_source_resolution=raw&nocache=1"
	for i := 1; i <= 3; i++ {
		f.awaitText(i, count, `"48"`)
	}
	f.finishDays(1, 2, 3)
	return count
}

func TestANodeWithoutTheSharedDirectoryKeepsItsDays(t *testing.T) {
	shared, own := t.TempDir(), t.TempDir()
	flags := []string{"--retention.time=1y", "--archive.after=2d", "--downsample.widths=1h", "--archive.to=" + shared}
	withFleet(t, bucketed(layout{shards: []int{3}}, flags...), func(f *fleet) {
		leader := f.leader(1)
		astray := leader%3 + 1
		f.nodes[astray].flags = []string{"--archive.to=" + own}
		f.restart(astray)
		f.finishOldDayOnThree()
		f.awaitDrops(1, leader)
		f.awaitArchiveFinding(leader, "the same one on all nodes")
		f.lacksFindings(leader, "archive-lost")
		if f.archiveDrops(astray) > 0 {
			f.t.Error("a node has dropped a day that it cannot read")
		}
		f.must(os.Remove(own))
		f.must(os.Symlink(shared, own))
		f.awaitDrops(1, astray)
		f.awaitHealthyArchive(leader)
	})
}

func TestAFollowersQueryFindsACorruptObject(t *testing.T) {
	withArchive(t, layout{shards: []int{3}, flags: []string{"--downsample.widths=1h"}}, func(f *fleet, s3 *s3test.Server) {
		count := f.finishOldDayOnThree()
		f.awaitDrops(1, 1, 2, 3)
		follower, key := f.leader(1)%3+1, s3.Keys()[1]
		intact, changed := s3.Read(key), s3.Read(key)
		changed[len(changed)-10] ^= 1
		s3.Write(key, changed)
		f.restart(follower) // This empties its cache.
		f.awaitText(follower, count, "corrupt object")
		f.contains("the findings", f.findings(follower), "archive-", "corrupt object")
		f.awaitArchiveFinding(follower, "archive-lost")
		f.contains("the list", f.get(follower, archiveAuditPath), `"state":"lost"`, key)
		f.awaitText(f.leader(1), "/metrics", `varve_archive_days{state="lost"} 1`)
		s3.Write(key, intact)
		f.contains("a query", f.get(follower, count), `"48"`)
		f.awaitHealthyArchive(follower)
	})
}
