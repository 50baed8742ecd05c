package tsdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/block"
)

// Some series of a partition move from one shard, the holder, to another, the owner. The caller
// says which, and has its log order the steps:
//
//  1. A replica of the holder writes them as new generations (Export).
//  2. Each replica of the owner stores and verifies these (Stage). Nobody reads them yet.
//  3. The owner's log adopts the stage (Adopt). That only sets a flag, so the log waits for no seal.
//  4. Each replica makes the stage readable, and merges its windows (FinishAdoption). A deletion
//     does that first. Until all have, queries read these samples at the holder.
//  5. Each replica reports its count (Settled). If all have that of the export, each replica of the holder
//     rewrites the partition without them (EraseSeries).
//
// Samples are a set, so a step that is repeated changes nothing.

// errAwaitsRepair means that a step of a move would read or replace rows that cannot be trusted.
var errAwaitsRepair = errors.New("the partition awaits repair")

// movesKey is that of the row G | s, which has a moveRecord in JSON.
var movesKey = []byte{keyspace.Shards, 's'}

// moveRecord is what a replica has taken from other shards.
type moveRecord struct {
	Adopted uint64 `json:"adopted,omitempty"` // the place in the shared log of the last adoption
	Stage   *stage `json:"stage,omitempty"`
}

// moves is the state of moves between shards.
type moves struct {
	mu      sync.Mutex // held while the record is stored
	record  moveRecord // replaced, never changed in place
	erasing Erasing
	missed  uint64 // the place of the last adoption that this process has missed or given up
	showing bool   // the record may be ahead of the view
	// finished is the last stage that this process has made readable, or has dropped for its age.
	finished finishedStage
	// floor is the newest horizon of the other shards. It needs no lock.
	floor atomic.Int64
}

// Erasing says which partitions have series that other shards have taken.
type Erasing struct {
	// Revision is that of the last map that took series away. It is the same on replicas that have
	// applied the same entries.
	Revision uint64
	// Pending are those that this replica has yet to erase.
	Pending []Leaving
}

// Leaving says that a share of the series leaves the partitions that start in [From, Until).
type Leaving struct {
	From  int64   `json:"from"`
	Until int64   `json:"until"`
	Share float64 `json:"share,omitempty"`
}

// Covers reports whether the partitions with a start are among them.
func (l Leaving) Covers(start int64) bool { return l.From <= start && start < l.Until }

// SetErasing tells repairs, comparisons and retention what awaits EraseSeries.
func (u *upkeep) SetErasing(e Erasing) {
	u.moves.mu.Lock()
	defer u.moves.mu.Unlock()
	u.moves.erasing = e
}

// Moved says which moves a replica has behind it. Two replicas have the same samples only if that is equal.
type Moved struct {
	Adopted uint64 `json:"adopted,omitempty"` // the place in the shared log of the last adoption
	Erased  uint64 `json:"erased,omitempty"`  // see Erasing.Revision
}

// position returns the moves that the log has brought, and the partitions in which they have yet to show.
func (m *moves) position() (Moved, []Leaving) {
	m.mu.Lock()
	defer m.mu.Unlock()
	pending := slices.Clone(m.erasing.Pending)
	if s := m.record.Stage; s != nil && s.Adopted {
		pending = append(pending, Leaving{From: s.Partition.Start, Until: s.Partition.Start + 1})
	}
	return Moved{m.record.Adopted, m.erasing.Revision}, pending
}

func (m *moves) stage() *stage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.record.Stage
}

// adopting reports whether readers may lack an adoption.
func (m *moves) adopting() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.showing || m.record.Stage != nil && m.record.Stage.Adopted
}

func (m *moves) setShowing(showing bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.showing = showing
}

func (m *moves) finish(attempt uint64, shown Tally) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.finished = finishedStage{attempt, shown}
}

func (m *moves) load(store kv.Reader) error {
	row, err := store.Get(movesKey)
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the staged partition: %w", err)
	}
	return m.record.decode(row)
}

// CheckStageRow returns why the row G | s is damaged, or nil.
func CheckStageRow(_, row []byte) error { return new(moveRecord).decode(row) }

func (r *moveRecord) decode(row []byte) error {
	if err := json.Unmarshal(row, r); err != nil {
		return fmt.Errorf("read the staged partition: %w: %w", kv.ErrCorrupt, err)
	}
	return nil
}

// storeLocked applies batch together with the next record.
func (m *moves) storeLocked(store kv.Store, next moveRecord, batch *kv.Batch, d kv.Durability) error {
	row, err := json.Marshal(next)
	if err != nil {
		return err
	}
	batch.Set(movesKey, row)
	if err := store.Apply(batch, d); err != nil {
		return err
	}
	m.record = next
	return nil
}

// Partitions lists the partitions that are on disk, by tenant, resolution and start.
func (db *DB) Partitions() ([]Partition, error) {
	parts, err := db.catalog.Partitions()
	_, pending := db.moves.position()
	for _, l := range pending {
		for i := range parts {
			if p := &parts[i]; l.Covers(p.Start) {
				p.Leaving += uint64(l.Share * float64(p.Bytes-p.Leaving))
			}
		}
	}
	return parts, err
}

// Newest returns a time that no sample, exemplar or window lies after, memory included. It is
// math.MinInt64 if there are none.
func (u *upkeep) Newest(ctx context.Context) (int64, error) {
	if err := u.epochs.Recovered(ctx); err != nil {
		return 0, err
	}
	// The stage and the marks come first: what leaves them enters the view.
	var unread []PartitionKey
	if s := u.moves.stage(); s != nil && s.Adopted {
		unread = append(unread, s.Partition)
	}
	unread = append(unread, u.unread()...)
	u.dropMu.Lock() // a switch stores its record before it changes the view
	v, err := u.current.Acquire()
	u.dropMu.Unlock()
	if err != nil {
		return 0, err
	}
	defer u.current.Release(v)
	unread = append(unread, u.unread()...) // one may have been hidden meanwhile
	newest := int64(math.MinInt64)
	for _, p := range unread {
		newest = max(newest, p.Start+u.width.Milliseconds()-1)
	}
	for _, e := range v.Epochs {
		if first, last := e.Range(); first <= last {
			newest = max(newest, last)
		}
	}
	for _, g := range v.All() {
		for i := range g.Flushes {
			newest = max(newest, g.Flushes[i].MaxTime)
		}
	}
	return newest, nil
}

// unread returns the partitions that may have more than the view shows.
func (u *upkeep) unread() (list []PartitionKey) {
	for _, p := range u.damages.Marked() {
		list = append(list, PartitionKey{p.Tenant, p.Start})
	}
	for _, id := range u.stored.StillUnreadable() {
		list = append(list, keyOf(id))
	}
	return list
}

// Holdings returns the disk space of all partitions, windows and damaged ones included. They have
// all that was adopted, and all samples of the epochs before the open one.
func (db *DB) Holdings(ctx context.Context) (map[PartitionKey]uint64, error) {
	if err := db.catchUpForMove(ctx); err != nil {
		return nil, err
	}
	return db.holdings()
}

func (db *DB) holdings() (map[PartitionKey]uint64, error) {
	held := map[PartitionKey]uint64{}
	for _, p := range db.unread() {
		held[p] = 0
	}
	v, err := db.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer db.current.Release(v)
	for _, p := range db.unread() { // one may have been hidden meanwhile
		held[p] = 0
	}
	all := v.All()
	sizes, err := measureHeld(db.store, all, len(all))
	if err != nil {
		return nil, err
	}
	for i, g := range all {
		held[keyOf(g.ID)] += sizes[i]
	}
	return held, nil
}

// catchUpForMove brings into partitions what was adopted, and all epochs before the open one.
func (u *upkeep) catchUpForMove(ctx context.Context) error {
	open := u.epochs.open().ID
	if u.epochs.Unflushed() < open {
		if err := u.flushFrozen(ctx); err != nil {
			return err
		}
	}
	if u.epochs.Unflushed() < open {
		return fmt.Errorf("%w: flushes wait for a deletion", ErrBusy)
	}
	return u.FinishAdoption(ctx)
}

// takeNumbers returns the first of n numbers for generations.
func (f *flushing) takeNumbers(n int) uint32 {
	f.flushMu.Lock()
	defer f.flushMu.Unlock()
	first := f.generations.next
	f.generations.next += uint32(n)
	return first
}

// An export numbers its generations from 1, and a stage adds its base.
const (
	exportedSamples = 1
	exportedUnknown = 2 // stands for sources of windows that are gone; windows follow, by resolution
)

func exportedNumbers() int { return exportedUnknown + len(block.Widths()) }
