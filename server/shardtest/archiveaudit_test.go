package shardtest

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/seeds"
)

// auditedDays is how many days a store lives in these tests.
func auditedDays() int {
	if seeds.Long() {
		return 60
	}
	return 3
}

// nextDay lets a day pass while some nodes are off, which costs no CPU time.
func (f *fleet) nextDay(nodes ...int) {
	for _, i := range nodes {
		f.demand(i, http.MethodPost, "/api/v1/import/prometheus", "alive 1\n") // Without it, retention doubts the clock.
	}
	f.finishDays(nodes...)
	f.stop(nodes...)
	time.Sleep(24 * time.Hour)
	f.startAndAwait(nodes...)
}

func (f *fleet) awaitArchiveFinding(i int, kind string) {
	f.t.Helper()
	f.await(kind, func() bool {
		time.Sleep(time.Second)
		return strings.Contains(f.findings(i), kind)
	})
}

// sameHistory compares the samples and windows of the metric old with the reference's.
func (f *fleet) sameHistory(i int, headers ...string) {
	f.t.Helper()
	f.contains("the history", f.same(i, instant("old[90d]", pastDay(1)), headers...), `"values"`)
	windows := ranged("sum_over_time(old[6h])", pastDay(90), pastDay(1), 6*time.Hour) + "&max_source_resolution=1h"
	want, _, _ := strings.Cut(f.demand(reference, http.MethodGet, windows, "", headers...).body, `,"infos"`) // They name local days too.
	f.contains("the windows", f.get(i, windows, headers...), want)
}

func TestAttachBringsTheArchiveToRestoredAndEmptyStores(t *testing.T) {
	place := backup.Location{Where: t.TempDir()}
	l := layout{reference: true, startAfter: 12 * time.Hour, flags: []string{"--downsample.widths=1h"}}
	l.flagsOf = map[int][]string{1: {"--backup.to=" + place.Where, "--backup.schedule=none"}}
	withArchive(t, l, func(f *fleet, _ *s3test.Server) {
		team := []string{"X-Scope-OrgID", "team"}
		folders := []string{f.t.TempDir()}
		for day := range auditedDays() {
			f.write(1, hourlyLines("old", 1, pastDay(5)))
			if day == 0 || day == auditedDays()-1 { // The backup has a part of the day.
				f.backUp(1, place)
				folder, _ := f.restoredFolder(place)
				folders = append(folders, folder)
			}
			f.write(1, hourlyLines("old", 3, pastDay(5)))
			f.write(1, hourlyLines("old", 2, pastDay(5)), team...)
			f.finishDays(reference, 1)
			time.Sleep(4 * archiveQuiet)
			f.lacksFindings(1, "archive-")
			f.nextDay(reference, 1)
		}
		for _, folder := range folders {
			f.stop(1)
			f.nodes[1].folder = folder
			f.startAndAwait(1)
			f.awaitArchiveFinding(1, "archive-unlisted")
			f.demand(1, http.MethodPost, archiveAttachPath+"?dry_run=true", "")
			f.contains("a dry run in the body", f.ask(1, http.MethodPost, archiveAttachPath, "dry_run=true"), "400")
			f.awaitArchiveFinding(1, "archive-unlisted")
			f.demand(1, http.MethodPost, archiveAttachPath, "")
			f.lacksFindings(1, "archive-")
			f.sameHistory(1)
			f.sameHistory(1, team...)
		}
	})
}

func TestACloneOnThePrefixHarmsNothing(t *testing.T) {
	l := layout{reference: true, startAfter: 12 * time.Hour, flags: []string{"--downsample.widths=1h"}}
	withArchive(t, l, func(f *fleet, s3 *s3test.Server) {
		f.write(1, hourlyLines("old", 2, pastDay(5))+hourlyLines("old", 2, pastDay(6)))
		f.finishDays(reference, 1)
		f.awaitDrops(2, 1)
		clone := f.add()
		f.awaitReady(clone)
		f.empty(clone)
		f.stop(1)
		f.must(os.CopyFS(f.nodes[clone].folder, os.DirFS(f.nodes[1].folder)))
		f.startAndAwait(1, clone)
		f.write(1, hourlyLines("old", 2, pastDay(4)))
		f.demand(clone, http.MethodPost, "/api/v1/import/prometheus", hourlyLines("old", 5, pastDay(4))+hourlyLines("old", 5, pastDay(7)))
		f.finishDays(reference, 1, clone)
		f.awaitDrops(3, 1)
		f.awaitDrops(2, clone)
		f.nodes[clone].flags = []string{"--retention.time=1d", "--retention.grace=0"} // One partition is the shortest.
		for range auditedDays() {
			f.nextDay(reference, 1, clone)
			time.Sleep(2 * archiveQuiet)
			f.sameHistory(1)
			f.awaitArchiveFinding(1, "archive-unlisted The bucket has pieces of 2 days")
		}
		f.contains("attach", f.ask(1, http.MethodPost, archiveAttachPath, ""), "409", "--store")
		if s3.Count(http.MethodDelete) > 0 {
			f.t.Error("an object was removed")
		}
		f.empty(1)
		f.startAndAwait(1)
		first := regexp.MustCompile(fmt.Sprintf(`"start":%d,[^}]*"store":"([^"]+)"`, pastDay(6+auditedDays()).UnixMilli()))
		f.demand(1, http.MethodPost, archiveAttachPath+"?store="+first.FindStringSubmatch(f.get(1, archiveAuditPath).body)[1], "")
		f.sameHistory(1)
	})
}

func TestAClusterReportsAndForgetsALostDay(t *testing.T) {
	withArchive(t, layout{shards: []int{3}, flags: []string{"--downsample.widths=1h"}}, func(f *fleet, s3 *s3test.Server) {
		s3.Set(s3test.Faults{Lag: time.Hour})
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", hourlyLines("old", 2, pastDay(5))+"alive 1\n")
		count := instant("sum(count_over_time(old[9d]))", pastDay(0)) + "&max_source_resolution=raw&nocache=1"
		for i := 1; i <= 3; i++ {
			f.awaitText(i, count, `"48"`)
		}
		f.finishDays(1, 2, 3)
		f.awaitDrops(1, 1, 2, 3)
		f.contains("the list", f.get(2, archiveAuditPath), `"state":"archived"`)
		f.lacksFindings(3, "archive-")
		preview := f.ask(1, http.MethodPost, "/api/v1/admin/retention/dry_run", `{"retention.time":"3d"}`)
		f.contains("the preview of a retention", preview, `"archivedDays":1`)

		s3.Set(s3test.Faults{})
		putBack := s3.Remove(s3.Keys()[1])
		old := f.leader(1)
		f.restart(old)
		f.awaitArchiveFinding(old, "archive-lost")
		f.awaitText(f.leader(1), "/metrics", `varve_archive_days{state="lost"} 1`)
		f.contains("a query", f.get(old, count), "503")
		forget := "/api/v1/admin/archive/forget?start=" + pastDay(9).Format(time.RFC3339)
		f.contains("forget without an end", f.ask(old, http.MethodPost, forget, ""), "400")
		f.demand(old, http.MethodPost, forget+"&end="+pastDay(0).Format(time.RFC3339), "")
		f.contains("a query", f.get(old, count), `"result":[]`, "varve archive forget")
		f.lacksFindings(old, "archive-")
		putBack()
		f.demand(old, http.MethodPost, archiveAttachPath, "")
		f.contains("a query", f.get(old, count), `"48"`)
	})
}

func TestArchivedDaysRefuseASizeAndRegions(t *testing.T) {
	withArchive(t, layout{flags: []string{"--downsample.widths=1h"}, file: "{}"}, func(f *fleet, _ *s3test.Server) {
		f.demand(1, http.MethodPost, "/api/v1/import/prometheus", hourlyLines("old", 2, pastDay(5))+"alive 1\n")
		f.finishDays(1)
		f.awaitDrops(1, 1)
		f.stop(1)
		for _, flag := range []string{"--retention.size=1GiB", "--region.name=eu"} {
			f.nodes[1].flags = []string{"--archive.to=", "--region.listen=127.0.0.1:7482", flag}
			f.start(1)
			f.contains(flag, f.failure(1), "the store has archived days", "cannot be combined")
		}
		f.nodes[1].flags = []string{"--archive.to="}
		f.startAndAwait(1)
		f.contains("the findings", f.findings(1), "archive-lost", "without archive.to")
		f.layout.file = "retention: {size: 1GiB}"
		f.contains("a reload", f.server(1).Reload(), "cannot be combined")
	})
}

func TestTheSizeOfAClusterAndTheArchiveExcludeEachOther(t *testing.T) {
	sized := []string{"--archive.to=", "--retention.size=1GiB"}
	withArchive(t, layout{shards: []int{1}, flagsOf: map[int][]string{1: sized}}, func(f *fleet, _ *s3test.Server) {
		f.stop(1)
		delete(f.layout.flagsOf, 1)
		f.start(1)
		f.contains("the start", f.failure(1), "cannot be combined", "varve cluster settings --apply")
	})
	withArchive(t, layout{shards: []int{1, 1}, flagsOf: map[int][]string{2: sized}}, func(f *fleet, _ *s3test.Server) {
		f.contains("the change", f.ask(2, http.MethodPost, "/api/v1/admin/cluster/settings", ""), "400", "cannot be combined")
	})
}
