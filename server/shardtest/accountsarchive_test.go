package shardtest

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server/offline"
)

// This file adds an archive to the lived-in world and to the stories of shards. Each story demands that the old
// partitions have left all disks, and ends with an empty server that attaches the bucket.

// archiveFrom is the first seed of these stories. Of four seeds, the first has the world on one node, the second on
// three nodes, and the others have shards. The first two seeds take all of archiveSteps.
const archiveFrom = 900_001

const (
	storyPartition = 6 * time.Hour
	// The world's samples between these ages have to be archived. A partition stays while the edge of a retention lies in it.
	archivedFrom, archivedTo = worldKeeps - storyPartition - time.Hour, devKeeps + storyPartition

	// archiveRules read both the archive and the disks.
	archiveRules = `
- name: archive
  interval: 10s
  query_offset: 2s
  rules:
  - {record: 'world:history', expr: 'sum(sum_over_time(sales[40h]))'}
  - {alert: HistoryShort, expr: 'absent_over_time(meter[3h] offset 30h)'}
`
)

var archiveSteps = []storyMove{
	{"delete from the archive", 2, inWorld((*livedIn).deleteArchivedRange)},
	{"kill a deletion from the archive", 2, outage((*livedIn).killArchiveDeletion)},
	{"restore a backup from before a deletion, and attach", 2, outage((*livedIn).restoreAndAttach)},
	{"the bucket is away", 2, outage((*livedIn).loseBucket)},
	{"a clone shares the bucket", 2, inWorld((*livedIn).runClone)},
	{"rename beside the archive", 1, func(s *story) { s.world.renameLabel() }},
}

func playArchive(t *testing.T, s *story, writers []writer) {
	if (s.seed-archiveFrom)%4 < 2 {
		playWorld(t, s, writers)
	} else {
		playShards(t, s, s.seed)
	}
}

func (s *story) archives() bool { return s.seed >= archiveFrom }

// withArchive gives a layout an archive, if the story has one.
func (s *story) withArchive(l layout) layout {
	if !s.archives() {
		return l
	}
	return bucketed(l, partitionFlags(storyPartition)...)
}

// awaitArchive lets time pass until the samples between two ages have left all disks.
func (s *story) awaitArchive(oldest, newest time.Duration, wait func()) {
	from, to := s.began.Add(-oldest), s.began.Add(-newest)
	for until := time.Now().Add(10 * time.Minute); s.storesBetween(from, to, s.witnesses()...); wait() {
		if time.Now().After(until) {
			s.t.Fatalf("WRONG: old partitions stay on the disks: %s", s.get(1, "/api/v1/status/archive").body)
		}
	}
	for _, b := range s.books.entries {
		b.archived = !b.key && from.UnixMilli() < b.time && b.time < to.UnixMilli()
	}
	if len(s.bucket.Keys()) == 0 {
		s.t.Fatal("WRONG: the old partitions are gone, and the bucket is empty")
	}
	s.note("the archive has %d objects", len(s.bucket.Keys()))
	s.reached["archive: the old partitions have left all disks"]++
}

// archivedHistory archives at some point of a history of shards, and then grows or drains.
func (s *story) archivedHistory(history []storyMove) []storyMove {
	archive := storyMove{name: "archive", do: func(s *story) {
		s.rest()
		s.finishDays(s.witnesses()...)
		s.awaitArchive(3*aDay, 3*storyPartition, func() { s.pass(time.Second) })
	}}
	if s.random.IntN(4) == 0 {
		archive = storyMove{name: "archive during a move", do: (*story).archiveDuringMove}
	}
	// The history has at most one deletion before that point, so something is left to archive.
	history = slices.Insert(history, s.random.IntN(4), archive)
	return append(history, oneOf(s.random, storySteps[0], storySteps[1]))
}

// archiveDuringMove holds the uploads until a grow or a drain has begun.
func (s *story) archiveDuringMove() {
	s.rest()
	s.bucket.Set(s3test.Faults{Delay: 2 * time.Second})
	s.finishDays(s.witnesses()...)
	s.await("an upload", func() bool { return s.bucket.Count(http.MethodPut) > 0 })
	oneOf(s.random, (*story).growByOne, (*story).drainOne)(s)
	s.bucket.Set(s3test.Faults{})
	s.rest()
	s.finishDays(s.witnesses()...)
	// A few samples that have moved to a shard with a piece of their day stay on its disks.
	if !s.within(10*time.Minute, func() bool { return s.archiveDrops(1) > 0 }) {
		s.t.Fatalf("WRONG: no partition leaves a disk after a move: %s", s.get(1, "/api/v1/status/archive").body)
	}
	s.reached["archive: a partition has left a disk after a move"]++
}

// drawArchiveSteps leaves out the two commands that expect to delete old samples with delete_series.
func (w *livedIn) drawArchiveSteps() []storyMove {
	if w.seed < archiveFrom+2 {
		return slices.Clone(archiveSteps)
	}
	commands := slices.DeleteFunc(slices.Clone(worldCommands), func(m storyMove) bool {
		return m.name == "delete a range" || m.name == "export, edit and replace"
	})
	return []storyMove{w.draw(archiveSteps), w.draw(archiveSteps), w.draw(commands), w.draw(worldFaults)}
}

// planDeletion deletes some hours of the shop at the twin. It returns the command that does so at the server, and the samples.
// Each of up to three calls takes other hours, which begin and end within archived partitions.
func (w *livedIn) planDeletion() (args []string, samples []*booking) {
	const match, length = `m{i="shop"}`, (archivedFrom - archivedTo) / 3
	to := w.began.Add(-archivedTo - time.Duration(w.archiveDeletions)*length)
	from := to.Add(-length)
	w.archiveDeletions++
	samples = slices.DeleteFunc(slices.Clone(w.books.entries), func(b *booking) bool {
		return b.name != "shop" || b.time < from.UnixMilli() || b.time > to.UnixMilli()
	})
	if r := w.ask(w.node(), http.MethodPost, deletionOf(match, from, to), ""); r.code != http.StatusConflict {
		w.t.Fatalf("WRONG: a plain deletion of archived samples gets %s", r)
	}
	w.post(reference, deletionOf(match, from, to), "")
	return []string{"archive", "delete", "--yes", "--match=" + match, "--start=" + stamp(from), "--end=" + stamp(to)}, samples
}

func (w *livedIn) deleteArchivedRange() {
	args, samples := w.planDeletion()
	w.varve(0, args...)
	w.used = append(w.used, archiveDeletePath+" POST")
	w.bookDeletion(samples)
	w.removeReplaced()
}

// removeReplaced does what the command leaves to the operator.
func (w *livedIn) removeReplaced() {
	r := w.run(invocation{args: []string{"archive", "list", "--replaced"}, pace: 200 * time.Millisecond})
	w.wantExit(0, r)
	w.contains("the replaced objects", r.Output, bucketURL)
	for word := range strings.FieldsSeq(r.Output) {
		if key, isObject := strings.CutPrefix(word, "s3://"+s3test.Bucket+"/"); isObject {
			w.bucket.Remove(key)
		}
	}
	w.varve(0, "archive", "list")
}

// removeCorrected removes the objects that corrections have replaced.
func (w *livedIn) removeCorrected() {
	if w.archives() && strings.Contains(w.demand(w.node(), http.MethodGet, archiveAuditPath, "").body, `"replaced":["`) {
		w.removeReplaced()
		w.reached["archive: a correction has replaced objects"]++
	}
}

// killArchiveDeletion kills the command and the leader at one of the uploads, and repeats the command.
func (w *livedIn) killArchiveDeletion() {
	args, samples := w.planDeletion()
	fatal := w.bucket.Count(http.MethodPut) + 1 + w.random.IntN(3)
	w.bucket.Set(s3test.Faults{Delay: 50 * time.Millisecond})
	w.wantExit(killed, w.run(invocation{args: args, pace: 30 * time.Millisecond, killIf: func() bool {
		return w.bucket.Count(http.MethodPut) >= fatal
	}}))
	w.killLeader()
	w.bucket.Set(s3test.Faults{})
	w.spend(storyRound)
	w.varve(0, args...)
	w.bookDeletion(samples)
	w.removeReplaced()
}

// restoreAndAttach has a restored catalog that lists replaced pieces.
func (w *livedIn) restoreAndAttach() {
	args, samples := w.planDeletion()
	w.restoreDisksAfter(func() { w.varve(0, args...) })
	w.varve(0, "archive", "attach", "--yes")
	w.used = append(w.used, archiveAttachPath+" POST")
	w.bookDeletion(samples)
	w.removeReplaced()
}

// loseBucket restarts the nodes, so that their caches are empty. Only reads of archived days may fail.
func (w *livedIn) loseBucket() {
	w.bucket.Set(s3test.Faults{Away: true})
	w.restartAll()
	w.spend(storyRound)
	if r := w.get(w.node(), instant("m[2d]", w.now())); r.code != http.StatusServiceUnavailable {
		w.t.Fatalf("WRONG: a query of archived days gets %.300s without the bucket", r)
	}
	w.glance()
	w.wantCount("count(count_over_time(meter[3h]))", 1)
	w.varve(0, "backup")
	w.demandPage()
	w.bucket.Set(s3test.Faults{})
	w.spend(storyRound)
}

// runClone has a restored copy with a short retention delete the ledger's samples from its archive.
func (w *livedIn) runClone() {
	w.varve(0, "backup")
	folder := w.t.TempDir()
	restore := offline.Restore{Repository: w.place, Console: noConsole, Name: backup.Latest, Path: folder, Random: seeds.Global, Now: w.now}
	w.must(restore.Run(w.t.Context()))
	var mu sync.Mutex
	var written []string
	before := w.bucket.Keys()
	w.bucket.Set(s3test.Faults{Before: func(r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodPut && strings.HasPrefix(r.RemoteAddr, outsiderAddress+":") {
			written = append(written, strings.TrimPrefix(r.URL.Path, "/"+s3test.Bucket+"/"))
		}
	}})
	clone := w.outsider(folder, storyPartition, "--retention.time=30h")
	defer clone.stopAll()
	if r := clone.deleteArchived(reference, url.Values{"match[]": {"m"}}.Encode()); r.code != http.StatusNoContent {
		w.t.Fatalf("WRONG: the clone cannot delete: %s", r)
	}
	w.spend(3 * storyRound)
	clone.stopAll()
	w.bucket.Set(s3test.Faults{})
	w.review()
	w.demand(w.node(), http.MethodGet, archiveAuditPath, "")
	w.await("the finding about the clone's pieces", func() bool { return strings.Contains(w.findings(w.node()), "archive-unlisted") })
	mu.Lock()
	defer mu.Unlock()
	for _, key := range w.bucket.Keys() {
		if slices.Contains(written, key) && !slices.Contains(before, key) {
			w.bucket.Remove(key)
		}
	}
	w.demand(w.node(), http.MethodGet, archiveAuditPath, "")
}

var listedStore = regexp.MustCompile(`"store":"([^"]+)"`)

// checkBucket wants an empty server to find each archived sample, and none that is deleted.
func (s *story) checkBucket() {
	if !s.archives() {
		return
	}
	s.note("an empty server attaches the bucket")
	reader := s.outsider(s.t.TempDir(), storyPartition)
	defer reader.stopAll()
	if r := reader.ask(reference, http.MethodPost, archiveAttachPath, ""); r.code == http.StatusConflict {
		// A reset or a restore has renamed the store between two pieces of a day. The manual says to attach each store.
		for _, store := range listedStore.FindAllStringSubmatch(reader.get(reference, archiveAuditPath).body, -1) {
			reader.demand(reference, http.MethodPost, archiveAttachPath+"?store="+store[1], "")
		}
	}
	reader.demand(reference, http.MethodPost, archiveAttachPath, "")
	a := &account{what: "the bucket alone", response: reader.demand(reference, http.MethodGet, instant("m[10d]", s.now()), "")}
	got := reading{}
	for p, value := range s.points(a) {
		got.add(p.group, p.name, p.time, float64(value))
	}
	for _, b := range s.books.entries {
		switch values := got[b.id()]; {
		case b.expired(s.now()):
		case b.gone() && values != nil:
			s.t.Fatalf("WRONG: attach brings back the deleted %s", b.id())
		case b.archived && b.accountable() && !slices.Equal(values, []string{b.value}):
			s.t.Fatalf("WRONG: the bucket alone has %q for %s, want %s", values, b.id(), b.value)
		case values != nil:
			s.reached["archive: the bucket alone has a sample"]++
		}
	}
	if n := s.bucket.Count(http.MethodDelete); n > 0 {
		s.t.Fatalf("WRONG: the nodes have removed %d objects", n)
	}
}
