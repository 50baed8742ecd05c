package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// ErrVoid means that a change was not made, because its condition does not hold any more.
var ErrVoid = errors.New("a deletion or another change of the archive came first")

// Change is made whole or not at all. Its JSON is the body of an entry of a cluster's log.
type Change struct {
	// Add overwrites rows that exist.
	Add []Piece `json:"add,omitempty"`
	// Remove comes before Add, and needs only tenant, start and fingerprint. The change is void if one of them is not listed.
	Remove []Piece `json:"remove,omitempty"`
	// IfRevision makes the change void unless the catalog has this revision.
	IfRevision *uint64 `json:"ifRevision,omitempty"`
	// IfDeleted makes the change void unless the log's last deletion has this index. The log checks it.
	IfDeleted *uint64 `json:"ifDeleted,omitempty"`
	// Revision is the one that a copy of another catalog takes. With 0 the revision rises by one.
	Revision uint64 `json:"revision,omitempty"`
}

// Snapshot is the catalog at one moment. Callers must not change the lists that it returns.
type Snapshot struct {
	Revision uint64 // 0: the catalog has never had a row
	pieces   []Piece
}

// All returns the pieces in the order of Compare.
func (s *Snapshot) All() []Piece { return slices.Clip(s.pieces) }

// Between returns a tenant's pieces that overlap [mint, maxt], in the order of Compare. All pieces have one width.
func (s *Snapshot) Between(tenant string, mint, maxt int64) []Piece {
	rest := s.pieces[sort.Search(len(s.pieces), func(i int) bool {
		p := &s.pieces[i]
		return p.Tenant > tenant || p.Tenant == tenant && p.Start+p.Width > mint
	}):]
	return slices.Clip(rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Tenant != tenant || rest[i].Start > maxt })])
}

// Compare orders pieces by tenant, start and fingerprint, which name a row.
func Compare(a, b Piece) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Start, b.Start), cmp.Compare(a.Fingerprint, b.Fingerprint))
}

// Catalog keeps the rows of a store in memory too.
type Catalog struct {
	store   kv.Store
	current atomic.Pointer[Snapshot]

	mu       sync.Mutex // held during a change
	watchers []func(Change)
}

// witness is a store that knows without its rows whether it has a catalog, as pebblekv.Store does.
type witness interface {
	MayHaveArchive() bool
	NoteArchive(has bool) error
}

// Open reads all rows. With an error it returns an empty catalog. Damage is no error in a store that has no catalog:
// it is that of neighbouring rows.
func Open(store kv.Store) (*Catalog, error) {
	c := &Catalog{store: store}
	c.current.Store(new(Snapshot))
	var stored Snapshot
	w, witnessed := store.(witness)
	if err := kv.Each(store, []byte{keyspace.Archive}, []byte{keyspace.Archive + 1}, stored.addRow); err != nil {
		if witnessed && !w.MayHaveArchive() {
			return c, nil
		}
		return c, fmt.Errorf("read the catalog of the archive: %w", err)
	}
	if witnessed {
		// A repair, or a copy by release 0.9.0, may have lost the fact. A full disk must not stop the start.
		_ = w.NoteArchive(stored.Revision > 0)
	}
	slices.SortFunc(stored.pieces, Compare)
	c.current.Store(&stored)
	return c, nil
}

// Snapshot takes no lock.
func (c *Catalog) Snapshot() *Snapshot { return c.current.Load() }

// Watch has f called after each change, once Snapshot shows it. It must not block.
func (c *Catalog) Watch(f func(Change)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchers = append(c.watchers, f)
}

// Apply stores a change durably, together with what batch has.
func (c *Catalog) Apply(change Change, batch *kv.Batch) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.Snapshot()
	if change.IfRevision != nil && *change.IfRevision != old.Revision {
		return ErrVoid
	}
	next := &Snapshot{Revision: cmp.Or(change.Revision, old.Revision+1), pieces: slices.Clone(old.pieces)}
	for _, p := range change.Remove {
		i, found := slices.BinarySearchFunc(next.pieces, p, Compare)
		if !found {
			return ErrVoid
		}
		next.pieces = slices.Delete(next.pieces, i, i+1)
		batch.Delete(rowKey(p))
	}
	for _, p := range change.Add {
		row, err := json.Marshal(p)
		if err != nil {
			return err
		}
		batch.Set(rowKey(p), row)
		if i, found := slices.BinarySearchFunc(next.pieces, p, Compare); found {
			next.pieces[i] = p
		} else {
			next.pieces = slices.Insert(next.pieces, i, p)
		}
	}
	if w, witnessed := c.store.(witness); witnessed {
		if err := w.NoteArchive(true); err != nil {
			return fmt.Errorf("begin the catalog of the archive: %w", err)
		}
	}
	batch.Set([]byte(keyspace.ArchivedKey), binary.BigEndian.AppendUint64(nil, next.Revision))
	batch.UseReserve() // A row lets a day leave the disk.
	if err := c.store.Apply(batch, kv.Sync); err != nil {
		return fmt.Errorf("change the catalog of the archive: %w", err)
	}
	c.current.Store(next)
	for _, f := range c.watchers {
		f(change)
	}
	return nil
}

func rowKey(p Piece) []byte {
	key := keyspace.AppendString([]byte{keyspace.Archive, 'p'}, p.Tenant)
	return append(keyspace.AppendInt64(key, p.Start), p.Fingerprint...)
}

func (s *Snapshot) addRow(key, value []byte) error {
	if string(key) == keyspace.ArchivedKey && len(value) == 8 {
		s.Revision = binary.BigEndian.Uint64(value)
		return nil
	}
	var p Piece
	if err := json.Unmarshal(value, &p); err != nil {
		return fmt.Errorf("%w: a piece of the archive: %w", kv.ErrCorrupt, err)
	}
	if !bytes.Equal(key, rowKey(p)) {
		return fmt.Errorf("%w: a piece of the archive does not match its key", kv.ErrCorrupt)
	}
	s.pieces = append(s.pieces, p)
	return nil
}

// CheckRow returns an error if a row of keyspace.Archive is damaged.
func CheckRow(key, value []byte) error { return new(Snapshot).addRow(key, value) }
