package strong

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
)

// Span is the keys in [Lower, Upper).
type Span struct {
	Lower []byte `json:"lower"`
	Upper []byte `json:"upper"`
}

// Overlaps reports whether s has a key in [lower, upper). A nil upper is the end of the keyspace.
func (s Span) Overlaps(lower, upper []byte) bool {
	return bytes.Compare(lower, s.Upper) < 0 && (upper == nil || bytes.Compare(s.Lower, upper) < 0)
}

// Has reports whether key is in s.
func (s Span) Has(key []byte) bool {
	return bytes.Compare(s.Lower, key) <= 0 && bytes.Compare(key, s.Upper) < 0
}

// Covers reports whether all keys of other are in s.
func (s Span) Covers(other Span) bool {
	return bytes.Compare(s.Lower, other.Lower) <= 0 && bytes.Compare(other.Upper, s.Upper) <= 0
}

// String implements fmt.Stringer.
func (s Span) String() string { return fmt.Sprintf("%.48q to %.48q", s.Lower, s.Upper) }

// DamagedError reports that this replica cannot answer, and that another one can. It is a
// kv.ErrNotLeader, so that doors forward the request or have it retried. It is no
// kv.ErrCorrupt, so that no data model skips the row.
type DamagedError struct{ why string }

// Error implements error.
func (e *DamagedError) Error() string {
	return "this node's copy of the keys needs a repair, so try again or use another node: " + e.why
}

// Unwrap returns kv.ErrNotLeader.
func (*DamagedError) Unwrap() error { return kv.ErrNotLeader }

// NeedsRepair marks the error for packages that cannot import this one.
func (*DamagedError) NeedsRepair() {}

var (
	errDistrusted = &DamagedError{"its rows may differ from those of the other nodes"}
	errReplaced   = &DamagedError{"rows were replaced during the request"}
)

// Guard is the store of a member, as its data models read it. A single node skips damaged rows
// and continues. A member must not: what it concludes from an absent row is written on all
// nodes. So each read that meets damage fails with a DamagedError. Writes go to this node only.
//
// The only member of a group has the last copy, and reads as a single node does.
type Guard struct {
	view
	base  kv.Store
	disk  kv.Disk
	alone func() bool

	// era rises before and after each replacement of rows, which invalidates snapshots.
	era       atomic.Uint64
	replacing sync.RWMutex // held for a replacement; shared by the writes of a Lease

	mu         sync.Mutex             // held to change distrusted
	distrusted atomic.Pointer[[]Span] // nil: none
	doubter    atomic.Pointer[func(key []byte, cause error) bool]
}

func newGuard(base kv.Store, alone func() bool) *Guard {
	g := &Guard{base: base, alone: alone}
	g.view = view{guard: g, rows: base}
	g.disk = guardedDisk{base.Disk(), g}
	return g
}

// Apply implements kv.Store.
func (g *Guard) Apply(b *kv.Batch, d kv.Durability) error { return g.base.Apply(b, d) }

// Snapshot implements kv.Store. Its reads fail after a replacement of rows.
func (g *Guard) Snapshot() kv.Snapshot {
	era := g.era.Load()
	rows := g.base.Snapshot()
	return &snapshot{view{guard: g, rows: rows, pinned: true, era: era}, rows}
}

// Close does nothing: the store below has other users.
func (*Guard) Close() error { return nil }

// OnDoubt has Doubt call distrusts, which reports whether it has called Distrust for the row.
func (g *Guard) OnDoubt(distrusts func(key []byte, cause error) bool) { g.doubter.Store(&distrusts) }

// guardedDisk is the disk below a Guard. It hands doubted rows to the function of OnDoubt.
type guardedDisk struct {
	kv.Disk
	guard *Guard
}

// Doubt implements kv.Disk.
func (d guardedDisk) Doubt(key []byte, cause error) error {
	if distrusts := d.guard.doubter.Load(); distrusts == nil || d.guard.alone() || !(*distrusts)(key, cause) {
		return d.Disk.Doubt(key, cause)
	}
	return &DamagedError{cause.Error()}
}

// trusted returns nil if all that was read since an era can be relied on.
func (g *Guard) trusted(era uint64) error {
	if g.distrusted.Load() != nil { // first: a replacement raises the era before it ends the distrust
		return errDistrusted
	}
	if era%2 != 0 || era != g.era.Load() {
		return errReplaced
	}
	return nil
}

// Distrust makes reads of a span fail until its rows are replaced. Meanwhile this node decides
// no write.
func (g *Guard) Distrust(s Span) {
	g.changeDistrusted(func(all []Span) []Span {
		if slices.ContainsFunc(all, func(other Span) bool { return other.Covers(s) }) {
			return all
		}
		return append(all, s)
	})
}

// Trust undoes Distrust for all keys within a span.
func (g *Guard) Trust(s Span) {
	g.changeDistrusted(func(all []Span) []Span { return slices.DeleteFunc(all, s.Covers) })
}

// Distrusted returns the spans that await their replacement. Callers must not change them.
func (g *Guard) Distrusted() []Span {
	if all := g.distrusted.Load(); all != nil {
		return *all
	}
	return nil
}

// Distrusts reports whether Distrust has named a key in [lower, upper).
func (g *Guard) Distrusts(lower, upper []byte) bool {
	return slices.ContainsFunc(g.Distrusted(), func(s Span) bool { return s.Overlaps(lower, upper) })
}

func (g *Guard) changeDistrusted(change func([]Span) []Span) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if all := change(slices.Clone(g.Distrusted())); len(all) == 0 {
		g.distrusted.Store(nil)
	} else {
		g.distrusted.Store(&all)
	}
}

// explain turns damage into a DamagedError.
func (g *Guard) explain(err error) error {
	if err == nil || !errors.Is(err, kv.ErrCorrupt) || g.alone() {
		return err
	}
	return &DamagedError{err.Error()}
}

// alone reports whether no other node has a copy.
func (m *machine) alone() bool {
	g := m.group.Load()
	return g != nil && len(g.Status().Members) == 1
}

// view reads rows for a Guard.
type view struct {
	guard  *Guard
	rows   kv.Reader
	pinned bool // to era
	era    uint64
}

// current is asked after a read: only then does it prove that no replacement came before it.
func (v *view) current() bool { return !v.pinned || v.era%2 == 0 && v.era == v.guard.era.Load() }

// Disk implements kv.Store.
func (v *view) Disk() kv.Disk { return v.guard.disk }

// Get implements kv.Reader.
func (v *view) Get(key []byte) ([]byte, error) {
	return v.read(key, func() ([]byte, error) { return v.rows.Get(key) })
}

func (v *view) read(key []byte, get func() ([]byte, error)) ([]byte, error) {
	if slices.ContainsFunc(v.guard.Distrusted(), func(s Span) bool { return s.Has(key) }) {
		return nil, errDistrusted
	}
	value, err := get()
	if !v.current() {
		return nil, errReplaced
	}
	return value, v.guard.explain(err)
}

// Scan implements kv.Reader.
func (v *view) Scan(lower, upper []byte) (kv.Iterator, error) {
	if v.guard.Distrusts(lower, upper) {
		return nil, errDistrusted
	}
	it, err := v.rows.Scan(lower, upper)
	if err != nil {
		return nil, v.guard.explain(err)
	}
	if !v.current() {
		_ = it.Close() // nothing was read
		return nil, errReplaced
	}
	return &iterator{it, v.guard}, nil
}

type snapshot struct {
	view
	pin kv.Snapshot
}

// AppendImmutable implements kv.Snapshot.
func (s *snapshot) AppendImmutable(dst, key, upper []byte) ([]byte, error) {
	return s.read(key, func() ([]byte, error) { return s.pin.AppendImmutable(dst, key, upper) })
}

// Close implements kv.Snapshot.
func (s *snapshot) Close() error { return s.pin.Close() }

type iterator struct {
	kv.Iterator
	guard *Guard
}

// Err implements kv.Iterator.
func (it *iterator) Err() error { return it.guard.explain(it.Iterator.Err()) }

// Lease is a Guard until the next replacement of rows. From then on all its calls fail. It serves
// a writer of this node's own rows, whose batches must not land on rows that it has not read.
type Lease struct{ view }

// Lease returns a Lease of the present rows.
func (g *Guard) Lease() *Lease {
	return &Lease{view{guard: g, rows: g.base, pinned: true, era: g.era.Load()}}
}

// Check returns an error if the Lease has ended, or a key in one of the spans is distrusted.
func (l *Lease) Check(spans ...Span) error {
	switch {
	case !l.current():
		return errReplaced
	case slices.ContainsFunc(spans, func(s Span) bool { return l.guard.Distrusts(s.Lower, s.Upper) }):
		return errDistrusted
	}
	return nil
}

// Apply implements kv.Store.
func (l *Lease) Apply(b *kv.Batch, d kv.Durability) error {
	l.guard.replacing.RLock()
	defer l.guard.replacing.RUnlock()
	if err := l.guard.trusted(l.era); err != nil {
		return err
	}
	return l.guard.base.Apply(b, d)
}

// Snapshot implements kv.Store.
func (l *Lease) Snapshot() kv.Snapshot {
	rows := l.guard.base.Snapshot()
	return &snapshot{view{guard: l.guard, rows: rows, pinned: true, era: l.era}, rows}
}

// Close does nothing: the store below has other users.
func (*Lease) Close() error { return nil }
