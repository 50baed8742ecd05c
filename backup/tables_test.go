package backup

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/kv"
)

// textStore is a data folder whose tables are damaged if they have an X. It is its own snapshot.
type textStore struct {
	t        *testing.T
	data     string
	to       Repository
	now      time.Time
	verified []string
	opened   []string // by Save
}

func newTextStore(t *testing.T) *textStore {
	s := &textStore{t: t, data: t.TempDir(), to: NewFolder(openRoot(t, t.TempDir())), now: time.Unix(1e9, 0)}
	s.must(os.Mkdir(s.path(""), 0o750))
	s.write("1.sst", "one", 1)
	s.write("2.sst", "two", 1)
	s.backUp("1.sst 2.sst", 0)
	return s
}

func (s *textStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *textStore) path(name string) string { return filepath.Join(s.data, "store", name) }

func (s *textStore) write(name, text string, second int64) {
	s.must(errors.Join(os.WriteFile(s.path(name), []byte(text), 0o600), os.Chtimes(s.path(name), time.Time{}, time.Unix(second, 0))))
}

func (s *textStore) TableFiles() (files []kv.File, err error) {
	entries, err := os.ReadDir(s.path(""))
	for _, e := range entries {
		files = append(files, kv.File{Name: e.Name()})
	}
	return files, err
}

func (s *textStore) VerifyTable(_ context.Context, name string, _ func(int) error) ([]kv.Flaw, error) {
	s.verified = append(s.verified, name)
	text, err := os.ReadFile(s.path(name))
	if slices.Contains(text, 'X') {
		return []kv.Flaw{{File: name}}, nil
	}
	return nil, err
}

func (s *textStore) Open(name string) (fs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		s.opened = append(s.opened, filepath.Base(name))
	}
	return os.DirFS(s.data).Open(name)
}

// verify acts as a new process.
func (s *textStore) verify() []kv.Flaw {
	s.verified = nil
	s.opened = nil
	tables := NewTables(s, s.path(""))
	flaws, err := tables.Verify(s.t.Context(), func(ctx context.Context) Held { return ParseHeld(ListHeld(ctx, s.to).Text()) })
	s.must(errors.Join(err, tables.Describe(s.data)))
	return flaws
}

func (s *textStore) save() error {
	s.now = s.now.Add(time.Hour)
	o := options(s.now)
	o.Parallel = 1
	_, err := Save(s.t.Context(), s, s.to, o)
	return err
}

// backUp expects that it verifies just these tables, and reads no others.
func (s *textStore) backUp(verified string, damaged int) {
	s.t.Helper()
	flaws := s.verify()
	s.must(s.save())
	other := func(name string) bool { return !slices.Contains(s.verified, name) }
	if strings.Join(s.verified, " ") != verified || len(flaws) != damaged || slices.ContainsFunc(s.opened, other) {
		s.t.Errorf("verified %v, want %q; read %v; damage %v", s.verified, verified, s.opened, flaws)
	}
}

func (s *textStore) first() File {
	m, err := Load(s.t.Context(), s.to, Latest)
	s.must(err)
	return m.Files[0]
}

func TestBackupReadsOnlyNewTables(t *testing.T) {
	s := newTextStore(t)
	s.backUp("", 0)
	s.write("3.sst", "new", 2)
	s.write("2.sst", "TWO", 2) // of another store
	s.backUp("2.sst 3.sst", 0)
	s.must(os.WriteFile(filepath.Join(s.data, sumsFile), []byte("[]\n"), 0o600))
	s.backUp("1.sst 2.sst 3.sst", 0)
	s.write("1.sst", "oXe", 1) // It rots, and the repository has it whole.
	s.backUp("", 0)
	got, _ := restoreInto(t, s.to, Latest)
	equal(t, got, map[string]string{"store/1.sst": "one", "store/2.sst": "TWO", "store/3.sst": "new"})
}

func TestBackupVerifiesWhatTheRepositoryLacks(t *testing.T) {
	for name, harm := range map[string]func(*textStore, File) error{
		"lost":   func(s *textStore, f File) error { return s.to.Remove(t.Context(), f.object()) },
		"cut":    func(s *textStore, f File) error { return s.to.Put(t.Context(), f.object(), strings.NewReader("o"), 1) },
		"marked": func(s *textStore, f File) error { return s.to.Put(t.Context(), f.mark(), strings.NewReader("x"), 1) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTextStore(t)
			s.must(harm(s, s.first()))
			s.backUp("1.sst", 0)
			s.backUp("", 0)
			s.must(harm(s, s.first()))
			s.write("1.sst", "oXe", 1)
			s.backUp("1.sst", 1)
			s.backUp("1.sst", 1) // The repository has the damaged content now.
		})
	}
}

func TestRottenTableIsNotUploadedUnderItsOldSum(t *testing.T) {
	s := newTextStore(t)
	s.write("1.sst", "oXe", 1)
	s.verify()
	object := s.first().object()
	s.must(s.to.Remove(t.Context(), object))
	if err := s.save(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the backup ends with %v", err)
	}
	if _, err := s.to.Get(t.Context(), object); !errors.Is(err, ErrNotFound) {
		t.Errorf("its object: %v", err)
	}
	s.backUp("1.sst", 1)
}

// changeSums changes what the snapshot says of a table.
func (s *textStore) changeSums(name string, change func(*soundTable)) {
	sums, err := readSums(s)
	s.must(err)
	table := sums["store/"+name]
	change(&table)
	sums[table.Path] = table
	s.must(writeSums(s.data, sums))
}

func TestUploadChecksATableOfAnOlderServer(t *testing.T) {
	for content, want := range map[string]error{"new": nil, "nXw": ErrCorrupt} {
		s := newTextStore(t)
		s.write("3.sst", "new", 2)
		s.verify()
		s.changeSums("3.sst", func(table *soundTable) { table.Quick = "" })
		s.write("3.sst", content, 2)
		if err := s.save(); !errors.Is(err, want) {
			t.Errorf("the backup of %q ends with %v", content, err)
		}
	}
}

func TestQuickSumDoesNotVouchForAWrongName(t *testing.T) {
	for _, trust := range []bool{false, true} {
		s := newTextStore(t)
		s.write("3.sst", "new", 2)
		s.verify()
		s.changeSums("3.sst", func(table *soundTable) {
			if table.Quick == "" {
				t.Error("a verified table has no quick sum")
			}
			table.SHA256 = strings.Repeat("0", len(table.SHA256))
		})
		o := options(s.now.Add(time.Minute))
		o.Trust = trust
		if _, err := Save(t.Context(), os.DirFS(s.data), s.to, o); !errors.Is(err, ErrCorrupt) {
			t.Errorf("with trust %t the backup ends with %v", trust, err)
		}
		s.backUp("3.sst", 0)
	}
}

func FuzzHeld(f *testing.F) {
	f.Add("0123456789abcdef\r\nshort\n")
	f.Fuzz(func(t *testing.T, text string) {
		if held := ParseHeld(text); len(text) < HeldBytesMax && !maps.Equal(ParseHeld(held.Text()), held) {
			t.Errorf("%v does not come back", held)
		}
	})
}
