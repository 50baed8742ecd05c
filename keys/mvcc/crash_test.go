package mvcc

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/varve-db/varve/internal/fault"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/kv/pebblekv"
)

// shown is the value of each revision that a writer, a reader or a watcher was told.
type shown struct {
	mu     sync.Mutex
	values map[int64]string
	cut    bool // what is told from now on is not in the crashed copy
}

func (s *shown) record(t *testing.T, revision int64, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if before, ok := s.values[revision]; ok && before != value {
		t.Errorf("revision %d was %s and is %s", revision, before, value)
	}
	if !s.cut {
		s.values[revision] = value
	}
}

// cutAt stops the recording once it has enough revisions.
func (s *shown) cutAt(enough int) {
	for done := false; !done; time.Sleep(time.Millisecond) {
		s.mu.Lock()
		s.cut = len(s.values) >= enough
		done = s.cut
		s.mu.Unlock()
	}
}

// slowSyncs widens the time in which a write is visible and not durable.
type slowSyncs struct{ vfs.FS }

type slowFile struct{ vfs.File }

func (f slowSyncs) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, category)
	return slowFile{file}, err
}

func (f slowFile) SyncData() error {
	time.Sleep(4 * time.Millisecond)
	return f.File.SyncData()
}

// load writes, reads and watches until the returned function is called.
func (s *shown) load(t *testing.T, store *Store, round int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	for writer := range 4 {
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				value := fmt.Sprint(round, writer, n)
				if revision, err := tryPut(ctx, store, fmt.Sprint(n%5), value, 0); err == nil {
					s.record(t, revision, value)
				}
			}
		})
	}
	clients.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
			entries, _, _ := list(ctx, store, everything, 0) // it fails only when ctx ends
			for _, e := range entries {
				s.record(t, e.Modified, string(e.Value))
			}
		}
	})
	stream := store.NewStream()
	watch(t, stream, Watch{Span: everything})
	clients.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(200 * time.Microsecond) {
			_, _ = stream.Deliver(ctx, func(d *Delivery) error {
				for _, e := range d.Events {
					s.record(t, e.Modified, string(e.Value))
				}
				return nil
			})
		}
	})
	return func() { cancel(); clients.Wait() }
}

// TestPowerCuts goes on from what each cut has left. VARVE_POWER_CUTS sets their number.
func TestPowerCuts(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.Of(t), 0))
	files, told := fault.NewCrashableFS(), &shown{values: map[int64]string{}}
	for round := range seeds.Count(t, "VARVE_POWER_CUTS", 8, 100) + 1 {
		rows, err := pebblekv.Open("store", pebblekv.Options{FS: slowSyncs{files}, Reserve: -1})
		must(t, err)
		s, stop := start(t, rows, Options{})
		kept := map[int64]string{}
		must(t, s.Read(t.Context(), func(v *View) error {
			return v.walkEvents(position{}, endOf(v.Revision()), func(e event) error {
				entry := Entry{Key: e.key, Modified: e.at.revision}
				_, err := v.Load(&entry)
				kept[e.at.revision] = string(entry.Value)
				return err
			})
		}))
		for revision, value := range told.values {
			if kept[revision] != value {
				t.Fatalf("cut %d: revision %d was %q and is %q", round, revision, value, kept[revision])
			}
		}
		told.cut = false
		enough := len(told.values) + 1 + random.IntN(20)
		stopLoad := told.load(t, s, round)
		told.cutAt(enough)
		files = &fault.CrashableFS{MemFS: files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * (round % 2), RNG: random})}
		stopLoad()
		stop()
		must(t, rows.Close())
	}
	t.Logf("%d revisions", len(told.values))
}
