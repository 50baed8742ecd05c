package aside

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/du"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/terminal"
)

// Reason says why a store was set aside. It ends the name of the folder.
type Reason string

// The reasons.
const (
	GivenUp  Reason = "given-up" // Its shard has ended, and nothing proves that the data has moved.
	Replaced Reason = "replaced" // Another node has taken this one's place.
	Recopied Reason = "recopied" // A copy of another member's store has taken its place.
)

const (
	prefix     = "aside-"
	timeLayout = "20060102T150405.000Z"
	// goingFolder is a store that is being removed.
	goingFolder = "aside.removing"
	// lookPause lies between two looks at the disk, while there are stores.
	lookPause = time.Second
)

// Store is a store that is set aside.
type Store struct {
	Path   string `json:"path"`
	Reason Reason `json:"reason"`
	Bytes  int64  `json:"bytes"`
}

// Advice says how to read or remove the store.
func (s Store) Advice() string {
	return "To read it, run varve serve --read-only --http.listen=127.0.0.1:7490 --storage.path=" + terminal.ShellWord(s.Path) +
		". Delete the directory when you no longer need it. Unless you rename it, the node deletes it when the disk needs the space"
}

// String describes the store for a person.
func (s Store) String() string {
	return fmt.Sprintf("a store of %s is set aside (%s). %s", terminal.Bytes(uint64(s.Bytes)), s.Reason, s.Advice())
}

// Options say where a Shelf is.
type Options struct {
	Folder string // the data folder
	// Free returns the free bytes of the folder's disk. Without it, or after an error, no store is removed.
	Free func(folder string) (uint64, error)
	Now  func() time.Time
	Log  *slog.Logger
}

// Shelf has the stores that are set aside in one data folder.
type Shelf struct {
	o     Options
	added chan struct{}

	removing sync.Mutex

	mu     sync.Mutex
	stores []Store // oldest first; replaced, never changed
}

// Open finds the stores of a folder, which need not exist.
func Open(o Options) *Shelf {
	if whole, err := filepath.Abs(o.Folder); err == nil {
		o.Folder = whole
	}
	s := &Shelf{o: o, added: make(chan struct{}, 1)}
	for _, store := range s.look() {
		s.tell(store)
	}
	return s
}

func (s *Shelf) tell(store Store) {
	s.o.Log.Warn("a store is set aside", "folder", store.Path, "reason", store.Reason, "bytes", store.Bytes, "advice", store.Advice())
}

// Stores returns the stores as of the last look, oldest first.
func (s *Shelf) Stores() []Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stores
}

// Bytes returns the size of all stores.
func (s *Shelf) Bytes() (sum int64) {
	for _, store := range s.Stores() {
		sum += store.Bytes
	}
	return sum
}

// look lists the folder, and measures the stores that are new.
func (s *Shelf) look() (found []Store) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, _ := os.ReadDir(s.o.Folder) // Opening the store tells what is wrong with the folder.
	for _, entry := range entries {
		rest, named := strings.CutPrefix(entry.Name(), prefix)
		stamp, reason, _ := strings.Cut(rest, "-")
		if _, err := time.Parse(timeLayout, stamp); err != nil || !named || !entry.IsDir() {
			continue
		}
		store := Store{Path: filepath.Join(s.o.Folder, entry.Name()), Reason: Reason(reason)}
		if !slices.Contains([]Reason{GivenUp, Replaced, Recopied}, store.Reason) {
			continue // A person has renamed it, to keep it.
		}
		if i := slices.IndexFunc(s.stores, func(old Store) bool { return old.Path == store.Path }); i >= 0 {
			store.Bytes = s.stores[i].Bytes
		} else { // What cannot be measured counts as nothing.
			_ = new(du.Counter).Walk(os.DirFS(store.Path), ".", func(_ string, bytes int64) { store.Bytes += bytes })
		}
		found = append(found, store)
	}
	s.stores = found
	return found
}

// Put sets aside a store in the data folder that nobody has open. An empty or absent one just goes.
func (s *Shelf) Put(name string, why Reason) error {
	from := filepath.Join(s.o.Folder, name)
	if err := os.Remove(from); err == nil || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	to := ""
	for at := s.o.Now().UTC(); to == "" || exists(to); at = at.Add(time.Millisecond) {
		to = filepath.Join(s.o.Folder, prefix+at.Format(timeLayout)+"-"+string(why))
	}
	if err := errors.Join(os.Rename(from, to), platform.SyncFolder(s.o.Folder)); err != nil {
		return fmt.Errorf("set a store aside: %w", err)
	}
	for _, store := range s.look() {
		if store.Path == to {
			s.tell(store)
		}
	}
	sleep.Wake(s.added)
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// MakeRoom removes stores until the disk has so many free bytes, or none is left.
func (s *Shelf) MakeRoom(bytes int64, purpose string) {
	s.removing.Lock()
	defer s.removing.Unlock()
	for s.o.Free != nil && len(s.Stores()) > 0 {
		free, err := s.o.Free(s.o.Folder)
		if err != nil || free >= uint64(max(bytes, 0)) {
			return
		}
		stores := s.look()
		if len(stores) == 0 {
			return
		}
		oldest := stores[0]
		if err := s.remove(oldest); err != nil {
			s.o.Log.Error("a store that is set aside cannot be removed", "folder", oldest.Path, "error", err)
			return
		}
		s.o.Log.Warn("a store that was set aside is removed, as the disk needs the room",
			"folder", oldest.Path, "bytes", oldest.Bytes, "for", purpose, "free", free, "needed", bytes)
	}
}

func (s *Shelf) remove(store Store) error {
	defer s.look()
	going := filepath.Join(s.o.Folder, goingFolder)
	if err := os.RemoveAll(going); err != nil {
		return err
	}
	if err := os.Rename(store.Path, going); err != nil {
		return err
	}
	return errors.Join(platform.SyncFolder(s.o.Folder), os.RemoveAll(going))
}

// Run keeps as many bytes free as needed says, until ctx ends. It calls seen after each look. Without stores it sleeps.
func (s *Shelf) Run(ctx context.Context, needed func() int64, seen func([]Store)) {
	s.removing.Lock()
	_ = os.RemoveAll(filepath.Join(s.o.Folder, goingFolder)) // of a process that was killed; the next removal reports a failure
	s.removing.Unlock()
	for {
		s.MakeRoom(needed(), "writes")
		stores := s.look()
		seen(stores)
		var again <-chan time.Time
		if len(stores) > 0 {
			again = time.After(lookPause)
		}
		if !sleep.OnEither(ctx, again, s.added) {
			return
		}
	}
}
