package pebblekv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/varve-db/varve/internal/copied"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// Salvage brings back what can be read of a store that cannot be opened, or of which
// parts are damaged:
//
//  1. Examine reads every file, and finds the damaged places.
//  2. Build writes a new store beside the old one. Whole tables of partitions become
//     part of it by links; all other rows are merged, of each key the newest version.
//  3. Take gives the old folder another name, and the new one its name.
//
// Until the third step the old store is as it was, and whatever a crash leaves is
// removed by the next attempt. If a crash comes between the two renames, there is no
// store until the next attempt has ended the third step; Open refuses to make a new one.
type Salvage struct {
	dir     string
	files   vfs.FS
	options Options
	engine  *pebble.Options
	lock    *pebble.Lock

	inventory inventory
	tables    []*oldTable
	logged    loggedRows
	logBytes  int64
	lost      []Lost
}

// Lost is a damaged place.
type Lost struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Reason string `json:"reason"`
	// Acknowledged is set if writes that were acknowledged are gone with it.
	Acknowledged bool `json:"acknowledged"`
	// From and To bound the keys of the rows that are gone, and may be among them. Nil is no bound.
	From []byte `json:"-"`
	To   []byte `json:"-"`
}

const (
	repairSuffix = ".repair"  // of the folder in which the new store is made
	repairedFile = "REPAIRED" // is in it once it is whole
)

// Examine reads the store in dir, which nobody may have open. Close has to follow. If an
// earlier repair was interrupted when it had nothing left to do but to rename folders, it
// does that first.
func Examine(ctx context.Context, dir string, options Options) (*Salvage, error) {
	return examineExcept(ctx, dir, options, nil)
}

// examineExcept leaves out the tables that sound accepts, if it is set. Build must not follow then.
func examineExcept(ctx context.Context, dir string, options Options, sound func(table string) bool) (*Salvage, error) {
	options = options.withDefaults()
	s := &Salvage{dir: dir, files: options.FS, options: options, inventory: inventory{gone: map[uint64]bool{}, tables: map[uint64]shownTable{}}}
	s.engine = options.pebbleOptions()
	s.engine.FS = options.FS
	s.engine.EnsureDefaults()
	if err := s.resume(); err != nil {
		return nil, fmt.Errorf("end interrupted repair of %s: %w", dir, err)
	}
	var err error
	if s.lock, err = lockFolder(s.files, dir); err != nil {
		return nil, err
	}
	if err := s.Discard(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(fmt.Errorf("remove what an interrupted repair left: %w", err), s.Close())
	}
	if err := s.examineAll(ctx, sound); err != nil {
		return nil, errors.Join(fmt.Errorf("examine store in %s: %w", dir, err), s.Close())
	}
	return s, nil
}

// Close lets others open the folder.
func (s *Salvage) Close() error {
	lock := s.lock
	if lock == nil {
		return nil
	}
	s.lock = nil
	return lock.Close()
}

// Lost lists the damaged places.
func (s *Salvage) Lost() []Lost { return s.lost }

// Needs is how many bytes of disk Build takes, roughly.
func (s *Salvage) Needs() int64 {
	needs := s.logBytes + 2*memtableBytes + ballastBytesMax
	for _, t := range s.tables {
		if !t.kept {
			needs += t.size + t.size/4
		}
	}
	return needs
}

func (s *Salvage) exists(path string) (bool, error) {
	_, err := s.files.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// resume ends a repair that was interrupted between its renames.
func (s *Salvage) resume() error {
	made := s.dir + repairSuffix
	there, err := s.exists(s.dir)
	if err != nil || there {
		return err
	}
	whole, err := s.exists(s.files.PathJoin(made, repairedFile))
	if err != nil || !whole {
		return err
	}
	return s.take(made)
}

// take gives the new store the old one's name.
func (s *Salvage) take(made string) error {
	if err := s.files.Rename(made, s.dir); err != nil {
		return err
	}
	if err := syncDir(s.files, s.files.PathDir(s.dir)); err != nil {
		return err
	}
	return s.files.Remove(s.files.PathJoin(s.dir, repairedFile))
}

// interrupted refuses to make a new store in the place of one that a repair has yet to
// put there.
func interrupted(files vfs.FS, dir string) error {
	if _, err := files.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if _, err := files.Stat(files.PathJoin(dir+repairSuffix, repairedFile)); err != nil {
		return nil
	}
	return fmt.Errorf("a repair of the folder was interrupted: %w (run varve check --repair again, which ends it)", kv.ErrCorrupt)
}

func (s *Salvage) lose(l Lost) { s.lost = append(s.lost, l) }

func (s *Salvage) examineAll(ctx context.Context, sound func(table string) bool) error {
	if _, err := checkFormat(s.files, s.dir); errors.Is(err, kv.ErrNewerFormat) {
		return err
	} else if err != nil {
		s.lose(Lost{File: formatFile, Reason: firstLine(err)})
	}
	names, err := s.files.List(s.dir)
	if err != nil {
		return err
	}
	if err := s.readManifest(names); err != nil {
		return err
	}
	if err := s.readLogs(names); err != nil {
		return err
	}
	shown := map[uint64][]shownTable{}
	for _, t := range s.inventory.tables {
		shown[t.file] = append(shown[t.file], t)
	}
	for _, t := range s.logged.tables {
		shown[t.file] = append(shown[t.file], t)
	}
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		number, ok := fileNumber(name, ".sst")
		if !ok || s.inventory.gone[number] || !s.inventory.damaged && shown[number] == nil {
			continue
		}
		if sound != nil && sound(name) {
			continue
		}
		t := &oldTable{name: name}
		s.place(t, shown[number])
		if info, err := s.files.Stat(s.files.PathJoin(s.dir, name)); err == nil {
			t.size = info.Size()
		}
		if err := s.examine(ctx, t); err != nil {
			s.lose(Lost{File: name, Reason: "no row can be found in it: " + firstLine(err), Acknowledged: true, From: t.since, To: t.until})
			continue
		}
		s.tables = append(s.tables, t)
	}
	for _, number := range slices.Sorted(maps.Keys(shown)) {
		if s.inventory.damaged || slices.Contains(names, fmt.Sprintf("%06d.sst", number)) {
			continue // they may have been removed since
		}
		t := &oldTable{name: fmt.Sprintf("%06d.sst", number)}
		s.place(t, shown[number])
		s.lose(Lost{File: t.name, Reason: "it is missing", Acknowledged: true, From: t.since, To: t.until})
	}
	for i, l := range s.lost {
		s.lost[i].Acknowledged = l.Acknowledged && !s.unused(l)
	}
	s.doubtOrder()
	return nil
}

// doubtOrder finds the tables of which only a lost record of the MANIFEST told how new their rows
// are. They count as the oldest, so another version of a key wins, be it older.
func (s *Salvage) doubtOrder() {
	for _, t := range s.tables {
		if !s.inventory.damaged || t.until != nil || t.fixed || t.numbered || t.first == nil || t.last == nil || !rewritten(t.first[0]) {
			continue
		}
		meets := func(first, last []byte) bool {
			return slices.Compare(first, t.last) <= 0 && slices.Compare(t.first, last) <= 0
		}
		other := func(o *oldTable) bool { return o != t && (meets(o.first, o.last) || meets(o.since, o.until)) }
		if slices.ContainsFunc(s.tables, other) ||
			slices.ContainsFunc(s.logged.rows, func(r row) bool { return meets(r.key, r.key) }) ||
			slices.ContainsFunc(s.logged.deleted, func(d deletedSpan) bool { return meets(d.from, d.to) }) {
			s.lose(Lost{File: t.name, Reason: "the age of its rows is lost", Acknowledged: true, From: t.first, To: t.last})
		}
	}
}

// DoubtReplaced adds all rows of some families to Lost if the MANIFEST is damaged. Replace leaves the old rows
// in their files, and only the MANIFEST tells them from those in use.
func (s *Salvage) DoubtReplaced(families []byte) {
	i := slices.IndexFunc(s.lost, func(l Lost) bool { return strings.HasPrefix(l.File, "MANIFEST") })
	if i < 0 || !s.inventory.damaged {
		return
	}
	var keys [][]byte
	for _, t := range s.tables {
		keys = append(keys, t.first, t.last)
		for k := 0; t.crippled && k < len(t.runs); k++ {
			keys = append(keys, t.runs[k].after, t.runs[k].until)
		}
	}
	for _, r := range s.logged.rows { // A log may be older than a replacement.
		keys = append(keys, r.key)
	}
	slices.SortFunc(keys, slices.Compare)
	for _, prefix := range families {
		from, _ := slices.BinarySearchFunc(keys, []byte{prefix}, slices.Compare)
		if to, _ := slices.BinarySearchFunc(keys, []byte{prefix + 1}, slices.Compare); from < to {
			reason := fmt.Sprintf("rows of the family %c that a replica had replaced may be back", prefix)
			s.lose(Lost{File: s.lost[i].File, Reason: reason, Acknowledged: true, From: keys[from], To: keys[to-1]})
		}
	}
}

// NoteMissing adds rows to Lost that no file has any more.
func (s *Salvage) NoteMissing(from, to []byte) {
	s.lose(Lost{File: s.files.PathBase(s.dir), Reason: "rows are missing or make no sense", Acknowledged: true, From: from, To: to})
}

// rewritten reports whether it matters which version of a family's row wins.
func rewritten(family byte) bool {
	return !slices.Contains([]byte{keyspace.Partitions, keyspace.Generations, keyspace.FlushedEpochs, keyspace.MetricMetadata}, family)
}

// place tells a table how the engine used its file.
func (s *Salvage) place(t *oldTable, shown []shownTable) {
	if len(shown) == 0 {
		return
	}
	t.sequence, t.fixed, t.since = shown[0].sequence, shown[0].fixed, shown[0].from
	for _, part := range shown {
		if slices.Compare(part.from, t.since) < 0 {
			t.since = part.from
		}
		if slices.Compare(part.to, t.until) > 0 {
			t.until = part.to
		}
	}
	if shown[0].part && !s.inventory.damaged { // else there may be more parts than are known
		t.parts = shown
	}
}

func firstLine(err error) string {
	text, _, _ := strings.Cut(err.Error(), "\n")
	return text
}

func fileNumber(name, extension string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, extension)
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, ok && err == nil
}

// readManifest reads what is readable of the list of files. Without it, all count.
func (s *Salvage) readManifest(names []string) error {
	name, err := atomicfs.ReadMarker(s.files, s.dir, "manifest")
	if err != nil || !slices.Contains(names, name) {
		s.lose(Lost{File: "MANIFEST", Reason: "it is missing"})
		s.inventory.damaged = true
		return nil
	}
	kind, lost := logKind{manifest: true}, false
	_, err = s.readLog(name, kind, s.inventory.read, func(from, to int64) {
		s.lose(Lost{File: name, Offset: from, Reason: damagedBytes(from, to)})
		lost = lost || from < to
	})
	if err == nil && s.inventory.damaged {
		s.lose(Lost{File: name, Reason: "a record makes no sense"})
	}
	// A record that is torn may be the last one, or the first of all.
	s.inventory.damaged = s.inventory.damaged || lost || len(s.inventory.tables) == 0
	return err
}

const mendedReason = "one changed byte was put right"

func damagedBytes(from, to int64) string {
	if from == to {
		return mendedReason
	}
	return fmt.Sprintf("records in %d bytes are damaged", to-from)
}

// readLog reads the whole records of a log or MANIFEST.
func (s *Salvage) readLog(name string, kind logKind, visit func([]byte), lost func(from, to int64)) (proven bool, err error) {
	path := s.files.PathJoin(s.dir, name)
	if err := readFile(s.files, path, func(r io.Reader) error { return kind.readRecords(r, visit, lost) }); err != nil {
		return false, err
	}
	err = readFile(s.files, path, func(r io.Reader) error {
		at, err := kind.findDamage(r)
		proven = at >= 0
		return err
	})
	return proven, err
}

// readLogs reads the writes that are not in tables yet. Nothing but the newest log may
// have an end that a crash tore.
func (s *Salvage) readLogs(names []string) error {
	if lacksLog(names, s.inventory.oldestLog) && !wasFlushed(s.files, s.dir, names) {
		s.lose(Lost{File: "*.log", Reason: missingLogReason, Acknowledged: true})
	}
	var numbers []uint64
	for _, name := range names {
		if n, ok := fileNumber(name, ".log"); ok && n >= s.inventory.oldestLog {
			numbers = append(numbers, n)
		}
	}
	slices.Sort(numbers)
	for i, n := range numbers {
		name := fmt.Sprintf("%06d.log", n)
		first := len(s.lost)
		proven, err := s.readLog(name, logKind{number: uint32(n)}, func(batch []byte) {
			s.logBytes += int64(len(batch))
			s.logged.add(batch)
		}, func(from, to int64) {
			s.lose(Lost{File: name, Offset: from, Reason: damagedBytes(from, to), Acknowledged: from < to})
		})
		if err != nil {
			return err
		}
		for k := first; k < len(s.lost); k++ {
			s.lost[k].Acknowledged = s.lost[k].Acknowledged && (proven || i < len(numbers)-1)
		}
	}
	if s.logged.bad > 0 {
		s.lose(Lost{File: "log", Reason: fmt.Sprintf("%d batches make no sense", s.logged.bad), Acknowledged: true})
	}
	return nil
}

// Build writes a new store with all that can be read beside the old one. Settle gets it
// and may change it. Take or Discard has to follow.
func (s *Salvage) Build(ctx context.Context, settle func(*Store) error) error {
	free, err := freeBytes(s.files, s.dir)
	if needs := s.Needs(); err == nil && free < uint64(needs) {
		return fmt.Errorf("repair %s: it needs %d MiB of free disk, and there are %d: %w", s.dir, needs>>20, free>>20, kv.ErrFull)
	}
	made := s.dir + repairSuffix
	if err := s.build(ctx, made, settle); err != nil {
		return errors.Join(fmt.Errorf("write new store: %w", err), s.Discard())
	}
	return nil
}

// Discard removes the new store.
func (s *Salvage) Discard() error { return s.files.RemoveAll(s.dir + repairSuffix) }

// Take puts the new store in the place of the old one, whose folder is kept under the
// name that Take returns.
func (s *Salvage) Take() (kept string, err error) {
	made := s.dir + repairSuffix
	if err := writeWhole(s.files, s.files.PathJoin(made, repairedFile), nil); err != nil {
		return "", err
	}
	parent := s.files.PathDir(s.dir)
	kept = s.files.PathJoin(parent, "damaged-"+s.options.Now().UTC().Format("20060102T150405.000Z"))
	if platform.OpenFilesPinFolders { // If a server takes the lock now, the rename fails.
		if err := s.Close(); err != nil {
			return "", err
		}
	}
	if err := s.files.Rename(s.dir, kept); err != nil {
		return "", err
	}
	if err := syncDir(s.files, parent); err != nil {
		return "", err
	}
	return kept, s.take(made)
}

func (s *Salvage) build(ctx context.Context, made string, settle func(*Store) error) (err error) {
	o := s.options
	o.Reserve, o.ReadOnly, o.Registerer, o.SyncInterval = -1, false, nil, time.Duration(0)
	into, err := Open(made, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, into.Close()) }()
	if err := s.merge(ctx, into); err != nil {
		return err
	}
	if err := s.link(ctx, into); err != nil {
		return err
	}
	// The rows are those of the old store, and so is what FORMAT says of them.
	stated := cmp.Or(readFormat(s.files, s.dir), formatRecord{Format: Format})
	if err := into.editFormat(func(r *formatRecord) { *r = stated }); err != nil {
		return err
	}
	restored, err := isRestored(s.files, s.dir)
	if err == nil && restored {
		err = into.MarkRestored()
	}
	if err != nil {
		return err
	}
	// A link keeps the file's time of birth, so the next start still knows whether the folder is a copy.
	err = vfs.LinkOrCopy(s.files, s.files.PathJoin(s.dir, copied.File), s.files.PathJoin(made, copied.File))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := syncDir(s.files, made); err != nil {
		return err
	}
	return settle(into)
}

// link makes the tables that are kept part of the new store, as many at a time as do not
// overlap.
func (s *Salvage) link(ctx context.Context, into *Store) error {
	var left []*oldTable
	for _, t := range s.tables {
		if t.kept {
			left = append(left, t)
		}
	}
	slices.SortFunc(left, func(a, b *oldTable) int { return slices.Compare(a.first, b.first) })
	for len(left) > 0 {
		var paths []string
		var last []byte
		var overlapping []*oldTable
		for _, t := range left {
			if last != nil && slices.Compare(t.first, last) <= 0 {
				overlapping = append(overlapping, t)
				continue
			}
			last = t.last
			path := s.files.PathJoin(into.dir, tableDir, t.name)
			if err := vfs.LinkOrCopy(s.files, s.files.PathJoin(s.dir, t.name), path); err != nil {
				return err
			}
			paths = append(paths, path)
		}
		if err := into.db.Ingest(ctx, paths); err != nil {
			return fmt.Errorf("take over tables: %w", err)
		}
		left = overlapping
	}
	return nil
}
