package shardtest

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// This file has the archive of the stories with late samples: its corrections, and its life in a directory.

var archivedDaySteps = []storyMove{
	{"kill a rename of archived days, and repeat it", 2, inLateStory((*lateStory).renameArchived)},
	{"move the archive into a directory", 1, inLateStory((*lateStory).moveArchive)},
	{"replace archived values", 2, inLateStory((*lateStory).replaceArchived)},
	{"the mount is missing", 1, inLateStory((*lateStory).loseMount)},
}

const lateArchiveAfter = "--archive.after=6d"

func (l *lateStory) archiveDays() {
	flags := []string{lateArchiveAfter}
	if !l.tours() && l.random.IntN(3) == 0 {
		l.directory = l.t.TempDir()
		flags = append(flags, "--archive.to="+l.directory)
		l.reached["archive: it begins in a directory"]++
	}
	l.flushAll() // A start compacts flushed late samples at once, and others only after two hours.
	l.startAgain(l.stop, time.Second, flags...)
	for _, d := range l.days[:2] {
		l.awaitGone(d, "")
		d.archived = true
	}
}

// rewrites counts the pieces that deletions have replaced.
func (l *lateStory) rewrites() int {
	return strings.Count(l.log.String(), "series deleted from the archive")
}

// renameArchived kills the command once it has rewritten a piece.
func (l *lateStory) renameArchived() {
	days, group, before := l.rawDays(), fmt.Sprint("g", len(l.script)), l.rewrites()
	c := correction(fmt.Sprintf("--match={g=%q}", days[0].group), "--set=g="+group, "--start="+stamp(days[0].start))
	c.pace = 100 * time.Millisecond
	c.killIf = func() bool { return l.rewrites() > before }
	l.wantExit(killed, l.run(*c))
	if l.random.IntN(2) == 0 {
		l.startAgain(l.kill, time.Second)
	}
	c.killIf = nil
	l.wantExit(0, l.run(*c))
	renamed := map[storyPoint]int{}
	for p, value := range l.samples {
		if p.time >= days[0].start.UnixMilli() {
			p.group = group
		}
		renamed[p] = value
	}
	l.samples = renamed
	for _, d := range days {
		d.group = group
	}
	l.awaitCorrected()
}

// replaceArchived lowers the values of a series that gets late samples.
func (l *lateStory) replaceArchived() {
	fixed, name, before := map[storyPoint]int{}, fmt.Sprint(l.random.IntN(lateSeries)), l.rewrites()
	for p, value := range l.samples {
		if p.name == name && l.days[1].has(p.time) {
			fixed[p] = value - 1
		}
	}
	l.varve(0, "correct", "--kind=text", "--replace="+l.file("fixed.text", linesOf(fixed)), "--yes")
	if l.rewrites() == before {
		l.t.Fatal("WRONG: a replacement has rewritten no archived day")
	}
	maps.Copy(l.samples, fixed)
	l.awaitCorrected()
}

// awaitCorrected wants the corrected samples to return to the archive, however few they are.
func (l *lateStory) awaitCorrected() {
	l.judgeWindows(l.node())
	l.finishDays(l.witnesses()...)
	l.awaitGone(l.days[1], "")
}

// moveArchive follows ARCHIVE.md, and then destroys the old place.
func (l *lateStory) moveArchive() {
	l.startAgain(l.stop, time.Second, "--archive.after=never")
	to := filepath.Join(l.t.TempDir(), "archive")
	if l.directory != "" {
		l.must(os.Rename(l.directory, to))
	}
	for _, key := range l.bucket.Keys() {
		path := filepath.Join(to, strings.TrimPrefix(key, "varve/"))
		l.must(os.MkdirAll(filepath.Dir(path), 0o750))
		l.must(os.WriteFile(path, l.bucket.Read(key), 0o600))
		l.bucket.Remove(key)
	}
	l.directory = to
	l.startAgain(l.stop, time.Second, "--archive.to="+to, lateArchiveAfter)
	l.varve(0, "archive", "list")
}

// loseMount starts the nodes without the directory, and then gives them an empty one. Neither may pass for an archive.
func (l *lateStory) loseMount() {
	if l.directory == "" {
		l.moveArchive()
	}
	unmounted := filepath.Join(l.t.TempDir(), "unmounted")
	l.must(os.Rename(l.directory, unmounted))
	l.startAgain(l.stop, time.Second)
	l.wantOutage()
	l.must(os.Mkdir(l.directory, 0o750)) // It fails if a node has made the directory.
	l.wantOutage()
	l.must(os.Remove(l.directory)) // It fails if a node has written there.
	l.must(os.Rename(unmounted, l.directory))
	l.pass(storyRound)
	l.varve(0, "archive", "list")
}

func (l *lateStory) wantOutage() {
	l.pass(2 * archiveQuiet)
	if r := l.get(l.node(), l.rawPath()); r.code != http.StatusServiceUnavailable {
		l.t.Fatalf("WRONG: a query of archived days gets %.300s without the mount", r)
	}
	l.wantCount(fmt.Sprintf(`m{i="%d"}[5d]`, lateDaySeries-1), lateDaySamples)
	l.varve(1, "archive", "list")
	l.varve(1, "correct", "--match=m", "--set=g=never", "--start="+stamp(l.days[1].start), "--yes")
}

// checkArchiveAlone wants an empty server to find each regular sample of the second day, and no old labels.
// The archive may lack the last late samples, so its values may be lower.
func (l *lateStory) checkArchiveAlone() {
	flags := []string{"--retention.time=100d"}
	if l.directory != "" {
		flags = append(flags, "--archive.to="+l.directory)
	}
	reader := l.outsider(l.t.TempDir(), aDay, flags...)
	defer reader.stopAll()
	reader.demand(reference, http.MethodPost, archiveAttachPath, "")
	got := l.pointsAt(reader, reference, l.rawPath())
	for p, value := range got {
		if value > l.samples[p] {
			l.t.Fatalf("WRONG: attach brings back %v with %d, and the server has %d", p, value, l.samples[p])
		}
	}
	for n := range lateDaySeries * lateDaySamples {
		if p := l.days[1].regular(n%lateDaySeries, n/lateDaySeries); got[p] == 0 {
			l.t.Fatalf("WRONG: the archive alone lacks %v", p)
		}
	}
}
