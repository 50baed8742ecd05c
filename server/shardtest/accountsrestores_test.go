package shardtest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// restoresFrom is the first seed of the stories in which one node or three follow BACKUP.md. The first two take all steps.
const restoresFrom = 700_001

// restoreSteps each end with a store that lacks some writes. So a later step meets the backups of all earlier stores.
var restoreSteps = []storyMove{
	{"restore the newest backup", 1, (*story).restoreNewest},
	{"start on empty disks, and restore", 2, (*story).restoreAfterEmptyStart},
	{"restore beside a staging copy", 2, (*story).restoreBesideStaging},
	{"restore, and go back to the old folder", 1, (*story).restoreAndGoBack},
	{"return to a disk snapshot", 1, (*story).returnToSnapshot},
}

var noConsole = offline.Console{Out: io.Discard, Progress: io.Discard}

func playRestores(t *testing.T, s *story) {
	l, place := backedUp(t, 0, 3)
	s.place = place
	l.reference = false
	l.options = cacheAll
	if s.seed%2 == 1 {
		l.shards = nil
	}
	steps := restoreSteps
	if s.seed > restoresFrom+1 {
		steps = []storyMove{s.draw(steps), s.draw(steps), s.draw(steps)}
	}
	withFleet(t, s.paging(t, l, canaryRules()), func(f *fleet) {
		defer s.open(f)()
		s.mayLose(gap.Restore)
		for _, step := range steps {
			s.writeAt(1)
			s.take("step", step)
			s.everywhere(func(i int) { s.await("a right answer", func() bool { return s.check(i) == nil }) })
			s.backUp(1, place)
			if findings := s.findings(1); strings.Contains(findings, "other-store") {
				s.t.Fatalf("WRONG: a restored store has the findings\n%s", findings)
			}
		}
	})
}

// backUpAndWrite returns the name of a backup that lacks the newest writes.
func (s *story) backUpAndWrite() string {
	s.pass(time.Second)
	name := s.backUp(1, s.place).Name
	s.backedUp = time.Now()
	s.writeAt(1)
	s.pass(time.Second)
	return name
}

func (s *story) runRestore(name string) (folder string, err error) {
	folder = s.t.TempDir()
	err = offline.Restore{Repository: s.place, Console: noConsole, Name: name, Path: folder, Random: seeds.Global}.Run(s.t.Context())
	s.note("varve restore --backup=%s: %v", name, err)
	return folder, err
}

// serveFolder starts n1 on a folder, and the other nodes empty.
func (s *story) serveFolder(folder string) {
	nodes := []int{1, 2, 3}[:len(s.nodes)-1]
	s.empty(nodes...)
	s.nodes[1].folder = folder
	time.Sleep(time.Second)
	s.start(nodes...)
	s.awaitReady(nodes...)
	s.pass(5 * time.Second)
}

func (s *story) loseSince(at time.Time) {
	s.books.loseAny("the store has returned to an earlier time", func(b *booking) bool { return b.sent.After(at) })
}

func (s *story) serveBackup(name string) {
	folder, err := s.runRestore(name)
	s.must(err)
	s.loseSince(s.backedUp)
	s.serveFolder(folder)
}

// demandChoice fails unless a restore without a name refuses, and offers a backup with its series.
func (s *story) demandChoice(name string) {
	_, err := s.runRestore(backup.Latest)
	offered := regexp.MustCompile(name + `.* store \w+.* on .*, [1-9]\d+ series from \S+ to \S+`)
	if !errors.Is(err, backup.ErrSeveralStores) || !offered.MatchString(err.Error()) {
		s.t.Fatalf("WRONG: a restore without a name does not offer %s: %v", name, err)
	}
}

func (s *story) restoreNewest() {
	s.backUpAndWrite()
	s.serveBackup(backup.Latest)
}

func (s *story) restoreAfterEmptyStart() {
	name := s.backUpAndWrite()
	s.serveFolder(s.t.TempDir())
	s.backUp(1, s.place)
	for _, i := range s.witnesses() {
		s.await("the command of the restore in the status", func() bool {
			status := s.demand(i, http.MethodGet, "/api/v1/status/health", "").body
			return strings.Contains(s.findings(i), "backup problem other-store") && strings.Contains(status, "--backup="+name)
		})
	}
	s.demandChoice(name)
	s.serveBackup(name)
}

// restoreBesideStaging uses the machine of the reference, which has production's settings and no cluster.
func (s *story) restoreBesideStaging() {
	s.backUpAndWrite()
	s.nodes[reference].folder, _ = s.restoredFolder(s.place)
	s.start(reference)
	s.awaitReady(reference)
	name := s.backUpAndWrite()
	staged := s.backUp(reference, s.place).Name
	s.stop(reference)
	s.demandChoice(name)
	if s.random.IntN(2) == 0 {
		s.retire(staged)
		name = backup.Latest
	}
	s.serveBackup(name)
}

func (s *story) retire(name string) {
	s.must(offline.Backups{Repository: s.place, Console: noConsole}.Retire(s.t.Context(), name))
}

func (s *story) restoreAndGoBack() {
	s.backUpAndWrite()
	old, left := s.nodes[1].folder, time.Now()
	folder, _ := s.restoredFolder(s.place)
	s.serveFolder(folder)
	s.writeAt(1)
	s.retire(s.backUp(1, s.place).Name)
	s.serveOlder(old, left)
}

func (s *story) returnToSnapshot() {
	s.pass(time.Second)
	snapshot, taken := s.copyFolder(1), time.Now()
	s.backUpAndWrite()
	s.serveOlder(snapshot, taken)
}

// serveOlder returns to a folder of n1 as the manual says, so that the store lists its gap.
func (s *story) serveOlder(folder string, of time.Time) {
	s.stop(s.witnesses()...)
	s.nodes[1].folder = folder
	if len(s.layout.shards) == 0 {
		s.must(os.Remove(filepath.Join(folder, config.StoreFolder, "LOCK")))
	} else {
		s.must(s.reset(1, false))
	}
	s.loseSince(of)
	s.serveFolder(folder)
}

func TestGapOfAResetGrowsWhileTheOldClusterRuns(t *testing.T) {
	withFleet(t, layout{shards: []int{3}}, func(f *fleet) {
		time.Sleep(5 * time.Second)
		f.stop(3)
		f.isolate(true, 3)
		f.must(f.reset(3, false))
		f.start(3)
		f.awaitReady(3)
		first := time.Now().UnixMilli()
		time.Sleep(time.Minute)
		f.isolate(false, 3)
		f.await("the report of the split", func() bool { return strings.Contains(f.findings(3), "Export those") })
		time.Sleep(25 * time.Second)
		last := time.Now().UnixMilli()
		f.stop(1, 2)
		time.Sleep(30 * time.Second)
		var list struct{ Data struct{ Gaps []gap.Gap } }
		f.must(json.Unmarshal([]byte(f.demand(3, http.MethodGet, gapsPath, "").body), &list))
		for _, g := range list.Data.Gaps {
			if g.Min <= first && last <= g.Max && g.State == gap.Lost {
				return
			}
		}
		f.t.Errorf("no gap covers the time from %d to %d: %+v", first, last, list.Data.Gaps)
	})
}
