package kvtest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

// RunWrapper runs the cases of Run on the store that wrap builds on an empty base. It also
// checks that the wrapper passes the calls of kv.Disk and kv.Snapshot on to the base.
func RunWrapper(t *testing.T, wrap func(t *testing.T, base kv.Store) kv.Store) {
	Run(t, func(t *testing.T) kv.Store {
		base := memkv.New(memkv.Options{})
		return owner{wrap(t, base), base}
	})
	t.Run("PassesOn", func(t *testing.T) {
		base := &probe{Store: memkv.New(memkv.Options{})}
		s := wrap(t, base)
		disk, snapshot := s.Disk(), s.Snapshot()
		disk.Garbage([]byte("key"), 7)
		used, _ := disk.Usage([]byte("a"), []byte("bc"))
		value, _ := snapshot.AppendImmutable(nil, nil, nil)
		got := fmt.Sprintln(disk.Room(), disk.Backlogged(), base.garbage, used, string(value))
		if want := fmt.Sprintln(kv.Low, true, "key 7", 3, "uncached"); got != want {
			t.Errorf("room, backlog, garbage, usage and value: got %swant %s", got, want)
		}
		synced, doubted := disk.SyncLog(), disk.Doubt(nil, errProbe)
		if !errors.Is(synced, errProbe) || !errors.Is(doubted, errProbe) {
			t.Errorf("SyncLog returns %v and Doubt %v, want the errors of the base", synced, doubted)
		}
		_ = snapshot.Close() // It is in memory.
	})
}

// owner closes the base too, which a wrapper may leave open.
type owner struct {
	kv.Store
	base kv.Store
}

func (o owner) Close() error { return errors.Join(o.Store.Close(), o.base.Close()) }

// probe gives answers that a wrapper cannot invent.
type probe struct {
	*memkv.Store
	garbage string
}

type probeSnapshot struct{ kv.Snapshot }

var errProbe = errors.New("the base was called")

func (p *probe) Disk() kv.Disk                           { return p }
func (*probe) Room() kv.Room                             { return kv.Low }
func (*probe) Backlogged() bool                          { return true }
func (*probe) SyncLog() error                            { return errProbe }
func (*probe) Doubt(_ []byte, cause error) error         { return cause }
func (*probe) Usage(lower, upper []byte) (uint64, error) { return uint64(len(lower) + len(upper)), nil }
func (p *probe) Garbage(key []byte, size int)            { p.garbage = fmt.Sprintf("%s %d", key, size) }
func (p *probe) Snapshot() kv.Snapshot                   { return probeSnapshot{p.Store.Snapshot()} }

func (probeSnapshot) AppendImmutable(_, _, _ []byte) ([]byte, error) { return []byte("uncached"), nil }

// RunReplicated checks r, the coordination of the empty store s, on a node that leads.
func RunReplicated(t *testing.T, s kv.Store, r kv.Replicated) {
	var seen []string
	look := func() {
		value, _ := s.Get([]byte("a"))
		seen = append(seen, string(value))
	}
	r.Observe(func(*kv.Batch) func() {
		look()
		return look
	})
	fenced := r.Fence()
	set(t, fenced, "a", "1")
	set(t, fenced) // An empty batch only checks the fence.
	set(t, s, "a", "2")
	r.Pace()()
	if got := fmt.Sprintf("%q", seen); !r.Leads() || got != `["" "1" "1" "2"]` {
		t.Errorf("leads: %t; the observer saw %s before and after two batches", r.Leads(), got)
	}
}

func testDisk(t *testing.T, s kv.Store) {
	set(t, s, "a", "1")
	disk := s.Disk()
	disk.Garbage([]byte("a"), 2) // It is a hint, and deletes nothing.
	err := errors.Join(disk.SyncLog(), disk.Doubt([]byte("a"), kv.ErrCorrupt))
	if err != nil || disk.Room() != kv.Plenty || disk.Backlogged() {
		t.Errorf("an idle store with the only copy: room %d, backlogged %t, %v", disk.Room(), disk.Backlogged(), err)
	}
	wantGet(t, s, "a", "1")
}

func testAppendImmutable(t *testing.T, s kv.Store) {
	set(t, s, "a", "1")
	snapshot := s.Snapshot()
	apply(t, s, kv.NoSync, func(b *kv.Batch) { b.Delete([]byte("a")) })
	got, err := snapshot.AppendImmutable([]byte("0"), []byte("a"), []byte("b"))
	if err = errors.Join(err, snapshot.Close()); err != nil || string(got) != "01" {
		t.Errorf("got %q, %v; want 01", got, err)
	}
}
