package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/quicksum"
	"github.com/varve-db/varve/kv"
)

// A backup does not read a table that the repository has, and yet saves no damaged table as sound:
//
//  1. Tables.Verify finds a table's sum, and then checks its blocks. So each sum that it keeps is of sound content.
//  2. It skips a table with such a sum only while the repository holds that content.
//  3. The snapshot gets the sums, and Save names each table by its sum. A table that has rotted on disk
//     meanwhile is so restored whole. The scrubber finds the damage on disk.
//  4. An upload fails if what it reads has another sum.
//
// SHA-256 is most of a backup's CPU time, and a new table gets it twice: for its name, and when its object is read back.
// Only the second pass proves that a restore will accept the object. So the upload between them compares a quick sum.

const (
	// sumsFile has the sums of the verified tables. It lies in the data folder, and in a snapshot, but in no backup.
	sumsFile = "backups.sums"
	// heldDigits of a sum tell objects apart. A mistake costs an upload, which compares the whole sum.
	heldDigits = 16
	// HeldBytesMax bounds the text of Held. It is enough for 120,000 files.
	HeldBytesMax = 2 << 20
)

// Held names the objects that a repository can give back, by the first digits of their sums.
type Held map[string]bool

// ListHeld returns the objects of the newest backup that are neither lost, archived nor known to be damaged.
// It leaves out what it cannot find out: the backup then reads those tables, and reports the repository's fault.
func ListHeld(ctx context.Context, in Repository) Held {
	c, err := listCatalog(ctx, in)
	if err != nil || len(c.names) == 0 {
		return nil
	}
	m, err := Load(ctx, in, c.names[len(c.names)-1])
	if err != nil {
		return nil
	}
	objects, err := listHoldings(ctx, in, c.marks)
	held := Held{}
	for i := 0; err == nil && i < len(m.Files); i++ {
		var found availability
		if found, err = objects.find(ctx, m.Files[i]); err == nil && found == available {
			held[m.Files[i].SHA256[:heldDigits]] = true
		}
	}
	return held
}

// Held is ListHeld for the repository at l.
func (l Location) Held(ctx context.Context) Held {
	if l.Where == "" {
		return nil
	}
	in, done, err := l.Open(false)
	if err != nil {
		return nil
	}
	defer func() { _ = done() }()
	return ListHeld(ctx, in)
}

// Text has a line for each object, up to HeldBytesMax.
func (h Held) Text() string {
	sums := slices.Sorted(maps.Keys(h))
	return strings.Join(sums[:min(len(sums), HeldBytesMax/(heldDigits+1))], "\n")
}

// ParseHeld reads Text. It passes over all else, since a request that names no object is answered as well.
func ParseHeld(text string) Held {
	held := Held{}
	for sum := range strings.FieldsSeq(text) {
		if len(sum) == heldDigits {
			held[sum] = true
		}
	}
	return held
}

// TableStore is an open store whose tables never change.
type TableStore interface {
	TableFiles() ([]kv.File, error)
	VerifyTable(ctx context.Context, file string, pace func(bytes int) error) ([]kv.Flaw, error)
}

// Tables verifies the tables of a store for its backups. It may be used together.
type Tables struct {
	store  TableStore
	folder string // the store's

	mu    sync.Mutex
	sound map[string]soundTable // by path in a snapshot; nil before the first Verify. It is replaced, never changed.
}

// soundTable is a table as it was when it was verified.
type soundTable struct {
	File
	Changed int64 `json:"changed"` // Unix nanoseconds
	// Quick is the quicksum of the bytes that have the SHA-256, in hexadecimal. Older versions write none.
	Quick string `json:"xxh128,omitempty"`
}

// NewTables returns the Tables of the store that is open in a folder.
func NewTables(store TableStore, folder string) *Tables { return &Tables{store: store, folder: folder} }

// Verify returns the damage of the tables, but for those whose sound content the repository holds.
// It calls list at most once.
func (t *Tables) Verify(ctx context.Context, list func(context.Context) Held) (all []kv.Flaw, err error) {
	files, err := t.store.TableFiles()
	if err != nil {
		return nil, err
	}
	before := t.known()
	if before == nil {
		before, _ = readSums(os.DirFS(filepath.Dir(t.folder))) // Without them all tables are read.
	}
	held := sync.OnceValue(func() Held { return list(ctx) })
	sound := map[string]soundTable{}
	for _, f := range files {
		name := path.Join(filepath.Base(t.folder), f.Name)
		if old, known := before[name]; known && t.unchanged(old) && held()[old.SHA256[:heldDigits]] {
			sound[name] = old
			continue
		}
		table, unread := t.sum(ctx, name) // VerifyTable judges a table that cannot be read.
		flaws, err := t.store.VerifyTable(ctx, f.Name, func(int) error { return ctx.Err() })
		all = append(all, flaws...)
		if err != nil {
			return all, err
		}
		if unread == nil && len(flaws) == 0 {
			sound[name] = table
		}
		health.Progress(ctx)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sound = sound
	if !maps.Equal(before, sound) {
		_ = writeSums(filepath.Dir(t.folder), sound) // Else the first backup after a restart reads more.
	}
	return all, nil
}

// Describe gives a snapshot that was taken after Verify the sums of its tables.
func (t *Tables) Describe(snapshot string) error { return writeSums(snapshot, t.known()) }

func (t *Tables) known() map[string]soundTable {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sound
}

// unchanged tells a table from one of its name in a store that a restore, a copy or a repair has put there.
func (t *Tables) unchanged(table soundTable) bool {
	info, err := os.Stat(filepath.Join(t.folder, path.Base(table.Path)))
	return err == nil && info.Size() == table.Size && info.ModTime().UnixNano() == table.Changed
}

func (t *Tables) sum(ctx context.Context, name string) (soundTable, error) {
	in, err := os.Open(filepath.Join(t.folder, path.Base(name)))
	if err != nil {
		return soundTable{}, err
	}
	defer func() { _ = in.Close() }()
	info, err := in.Stat()
	if err != nil {
		return soundTable{}, err
	}
	quick := quicksum.New()
	sum, err := sumOf(ctx, io.TeeReader(in, quick), info.Size())
	return soundTable{File{name, info.Size(), sum}, info.ModTime().UnixNano(), sumText(quick)}, err
}

func writeSums(folder string, sound map[string]soundTable) error {
	text, err := json.Marshal(slices.Collect(maps.Values(sound)))
	if err != nil {
		return err
	}
	text = fmt.Appendf(text, "\n%x\n", sha256.Sum256(text))
	return platform.ReplaceFile(filepath.Join(folder, sumsFile), text, 0o640)
}

// readSums returns nothing for a folder without the file.
func readSums(folder fs.FS) (map[string]soundTable, error) {
	text, err := fs.ReadFile(folder, sumsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var tables []soundTable
	line, seal, _ := bytes.Cut(text, []byte("\n"))
	if err == nil && string(seal) != fmt.Sprintf("%x\n", sha256.Sum256(line)) {
		err = fmt.Errorf("%w: it does not have the checksum that it states", ErrCorrupt)
	}
	if err == nil {
		err = json.Unmarshal(line, &tables)
	}
	sound := map[string]soundTable{}
	for i := 0; err == nil && i < len(tables); i++ {
		sound[tables[i].Path] = tables[i]
		err = checkFiles([]File{tables[i].File})
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", sumsFile, err)
	}
	return sound, nil
}

// checkedFile reads a file, and holds back its last bytes unless it has its sum. So no object gets a wrong content.
type checkedFile struct {
	in   io.Reader
	size int64
	want string
	sum  hash.Hash
	read int64
}

// checked returns the content of f for its upload.
func (s *saving) checked(in io.Reader, f File) *checkedFile {
	table := s.sound[f.Path]
	hasQuick := table.File == f && table.Quick != ""
	if hasQuick && !s.options.Trust {
		return &checkedFile{in: in, size: f.Size, want: table.Quick, sum: quicksum.New()}
	}
	return &checkedFile{in: in, size: f.Size, want: f.SHA256, sum: sha256.New()}
}

func (c *checkedFile) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	c.sum.Write(p[:n])
	c.read += int64(n)
	if c.read >= c.size && sumText(c.sum) != c.want {
		return 0, fmt.Errorf("%w: the file has changed on disk since it was verified, and the next backup verifies it again", ErrCorrupt)
	}
	return n, err
}
