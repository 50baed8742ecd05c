package join_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/replica/join"
)

const tableBytes = 20 << 10

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startThree starts a cluster whose founder, the first node, has tables and leads.
func startThree(t *testing.T, all []*place) []*process {
	t.Helper()
	all[0].tables(t, 2, tableBytes)
	running := startAll(all)
	for _, x := range running {
		x.voting(t, 3, 0)
	}
	write(t, running, "one")
	return running
}

// flip changes a bit in the middle of the store's largest file with this pattern, in place.
func (p *place) flip(pattern string) {
	p.t.Helper()
	paths, err := filepath.Glob(filepath.Join(p.folder, "store", pattern))
	must(p.t, err)
	var path string
	var largest []byte
	for _, one := range paths {
		text, err := os.ReadFile(one)
		must(p.t, err)
		if len(text) > len(largest) {
			path, largest = one, text
		}
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(p.t, err)
	at := len(largest) / 2
	_, err = file.WriteAt([]byte{largest[at] ^ 1}, int64(at))
	must(p.t, errors.Join(err, file.Close()))
}

// replace stops a process and starts another one with an empty folder.
func (x *process) replace() *process {
	x.t.Helper()
	must(x.t, errors.Join(x.stop(), os.RemoveAll(x.folder)))
	return x.start()
}

// disown stops the process, and takes the vote from its store.
func (x *process) disown() {
	must(x.t, x.stop())
	_, err := join.Disown(x.folder)
	must(x.t, err)
}

// whole stops the process and verifies its store.
func (x *process) whole() error {
	must(x.t, x.stop())
	return pebblekv.Verify(x.t.Context(), filepath.Join(x.folder, "store"))
}

func (p *place) learnsOfDamage() {
	p.t.Helper()
	eventually(p.t, p.name+" knows of its damage", func() error {
		if p.damaged() == nil {
			return errors.New("it does not")
		}
		return nil
	})
}

func TestDamagedCopyIsDropped(t *testing.T) {
	for _, pattern := range []string{"*.sst", "*.log", "MANIFEST-*"} {
		t.Run(pattern, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				all := virtual(t, "a", "b", "c")
				running := startThree(t, all)
				for range 5 {
					write(t, running, "two")
				}
				all[1].flip(pattern) // the follower is asked first
				running[2] = running[2].replace()
				running[2].holds(t, "old", "one", "two")
				all[1].learnsOfDamage()
				must(t, running[2].whole())
			})
		})
	}
}

// A fault of the copier's disk must not make the source replace its store.
func TestSourceVerifiesWhatItIsTold(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := virtual(t, "a", "b", "c")
		running := startThree(t, all)
		verified := 0
		all[2].options = func(o *join.Options) {
			o.Verify = func(ctx context.Context, folder string, sound func(string) bool) error {
				if verified++; verified == 1 {
					return kv.ErrCorrupt
				}
				return pebblekv.VerifyExcept(ctx, folder, sound)
			}
		}
		running[2].replace().holds(t, "one")
		time.Sleep(time.Second)
		if damage := all[1].damaged(); verified != 2 || damage != nil {
			t.Errorf("%d copies, and the source has the damage %v", verified, damage)
		}
	})
}

func TestDamagedStoreIsTheLastResort(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := virtual(t, "a", "b", "c")
		running := startThree(t, all)
		must(t, running[2].stop())
		if err := running[2].node.Renounce("it is behind"); !errors.Is(err, join.ErrAnew) {
			t.Fatal(err)
		}
		all[0].flip("*.sst")
		all[1].flip("*.sst")
		running[2] = all[2].start()
		time.Sleep(50 * time.Second)
		if p := running[2].member().Progress(); !strings.Contains(p.Waiting, "is damaged") {
			t.Fatalf("%+v", p)
		}
		running[2].holds(t, "one")
		running[2].voting(t, 3, 0)
		kept, _ := filepath.Glob(filepath.Join(all[2].folder, "kept-*"))
		if len(kept) != 1 {
			t.Fatalf("kept stores: %v", kept)
		}
		must(t, pebblekv.Verify(t.Context(), kept[0]))
	})
}

// keepsItsStore expects that the node still waits when the last resort is due.
func (x *process) keepsItsStore() {
	x.t.Helper()
	time.Sleep(80 * time.Second)
	if p := x.member().Progress(); !strings.Contains(p.Waiting, "keeps its own store") {
		x.t.Fatalf("%+v", p)
	}
}

func TestCorrectedStoreVotesAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := virtual(t, "a", "b", "c")
		running := startThree(t, all)
		id := running[2].member().ID()
		must(t, running[2].stop())
		all[0].flip("*.sst") // Neither source knows of its damage.
		all[1].flip("*.sst")
		format := filepath.Join(all[2].folder, "store", "FORMAT")
		whole, err := os.ReadFile(format)
		must(t, errors.Join(err, os.WriteFile(format, []byte("damaged"), 0o600)))
		c := all[2].start()
		c.keepsItsStore()
		running[0].voting(t, 3, 0)
		write(t, running, "two")
		must(t, errors.Join(c.stop(), os.WriteFile(format, whole, 0o600), join.Reinstate(c.folder)))
		c = c.start()
		c.holds(t, "one", "two")
		if c.member().ID() != id {
			t.Error("the node has another id")
		}
		must(t, c.whole())
	})
}

func TestRepairedStoreOutlastsDamagedSources(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := virtual(t, "a", "b", "c")
		startThree(t, all)[2].disown()
		must(t, join.Reinstate(all[2].folder)) // A store with a loss gets no vote.
		all[0].known.Store(new("a block"))
		all[1].known.Store(new("a block"))
		c := all[2].start()
		c.keepsItsStore()
		all[1].known.Store(nil)
		c.holds(t, "one")
	})
}

func TestOlderVersionIsNotAdmitted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := virtual(t, "a", "b")
		all[0].options = func(o *join.Options) { o.Level = 5 }
		running := startAll(all)
		time.Sleep(10 * time.Second)
		if p := running[1].member().Progress(); !strings.Contains(p.Waiting, "upgrade it") {
			t.Fatalf("%+v", p)
		}
		all[1].options = func(o *join.Options) { o.Level = 5 }
		running[1].replace().voting(t, 1, 1)
	})
}
