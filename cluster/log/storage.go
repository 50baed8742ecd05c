package log

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

const (
	// recentBytesMax bounds the entries that are kept in memory. Older ones are read
	// from the store.
	recentBytesMax = 16 << 20
	// recentBytesMin is kept of entries that nobody needs now, for the next leader's first
	// messages.
	recentBytesMin = 1 << 20
	// stretchBytesMax bounds a stretch. The log is cut between stretches, and a start
	// reads the last one.
	stretchBytesMax = 8 << 20
	// entryOverhead is about what an entry takes beside its data.
	entryOverhead = 64
)

// storage is a group's log as Raft reads it.
type storage struct {
	store kv.Store
	group uint16
	// needed is the first entry that Group.Keep asks for; 0: none.
	needed atomic.Uint64
	// initial is what Raft begins with.
	initial struct {
		hard *pb.HardState
		conf *pb.ConfState
	}

	mu     sync.RWMutex
	before place // the place before the first entry
	last   uint64
	// recent holds the last entries. Nobody else refers to the slice.
	recent      []*pb.Entry
	recentBytes int
	// stretches say which term the entries have. The first may begin before the log.
	stretches []stretch
	bytes     uint64 // of all entries that were ever written
}

// stretch is a run of entries of one term.
type stretch struct {
	first, term uint64
	bytes       uint64 // of all entries before it
	began       int64  // Unix milliseconds
}

func (s *storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	return s.initial.hard, s.initial.conf, nil
}

func (s *storage) FirstIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.before.index + 1, nil
}

func (s *storage) LastIndex() (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last, nil
}

func (s *storage) Term(index uint64) (uint64, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	switch {
	case index < s.before.index:
		return 0, raft.ErrCompacted
	case index == s.before.index:
		return s.before.term, nil
	case index > s.last:
		return 0, raft.ErrUnavailable
	}
	return termOf(s.stretches, index), nil
}

// termOf returns the term of an entry that is in the log.
func termOf(stretches []stretch, index uint64) uint64 {
	for _, x := range slices.Backward(stretches) {
		if x.first <= index {
			return x.term
		}
	}
	return 0
}

// Snapshot never has one: a member that the log has left behind is copied anew.
func (s *storage) Snapshot() (*pb.Snapshot, error) {
	return nil, raft.ErrSnapshotTemporarilyUnavailable
}

// Entries returns entries from lo on, fewer than up to hi if they are large.
func (s *storage) Entries(lo, hi, bytesMax uint64) ([]*pb.Entry, error) {
	s.mu.RLock()
	if lo <= s.before.index {
		s.mu.RUnlock()
		return nil, raft.ErrCompacted
	}
	if hi > s.last+1 {
		s.mu.RUnlock()
		return nil, raft.ErrUnavailable
	}
	if firstRecent := s.last + 1 - uint64(len(s.recent)); lo < firstRecent {
		stretches := slices.Clone(s.stretches)
		s.mu.RUnlock() // a slow disk holds up this reader alone
		entries, err := s.read(stretches, lo, min(hi, firstRecent), bytesMax)
		if err != nil {
			return nil, readError{err}
		}
		return entries, nil
	}
	defer s.mu.RUnlock()
	from := len(s.recent) - int(s.last+1-lo)
	chosen := s.recent[from : from+int(hi-lo)]
	var bytes uint64
	for i, e := range chosen {
		if bytes += uint64(len(e.GetData()) + entryOverhead); i > 0 && bytes > bytesMax {
			chosen = chosen[:i]
			break
		}
	}
	return slices.Clone(chosen), nil
}

// read returns entries from the store. Their terms are those of the stretches.
func (s *storage) read(stretches []stretch, lo, hi, bytesMax uint64) ([]*pb.Entry, error) {
	it, err := s.store.Scan(indexKey(s.group, rowEntry, lo), indexKey(s.group, rowEntry, hi))
	if err != nil {
		return nil, fmt.Errorf("read log: %w", err)
	}
	defer it.Close()
	var entries []*pb.Entry
	var bytes uint64
	next := lo
	for ok := it.SeekGE(indexKey(s.group, rowEntry, lo)); ok; ok = it.Next() {
		if bytes += uint64(len(it.Value()) + entryOverhead); next > lo && bytes > bytesMax {
			return entries, nil
		}
		e, err := readEntry(it, next, stretches)
		if err != nil {
			return nil, err
		}
		entries = append(entries, e)
		next++
	}
	if err := it.Err(); err != nil {
		return nil, fmt.Errorf("read log: entry %d: %w", next, err)
	}
	if next < hi {
		return nil, fmt.Errorf("read log: entry %d is missing: %w", next, kv.ErrCorrupt)
	}
	return entries, nil
}

// readEntry returns the entry index, on which it is expected to be.
func readEntry(it kv.Iterator, index uint64, stretches []stretch) (*pb.Entry, error) {
	key := it.Key()
	if len(key) != entryKeyBytes || binary.BigEndian.Uint64(key[4:]) != index {
		return nil, fmt.Errorf("read log: entry %d is missing: %w", index, kv.ErrCorrupt)
	}
	e := &pb.Entry{Index: new(index), Term: new(termOf(stretches, index))}
	switch kind := key[len(key)-1]; kind {
	case kindData:
		e.Type = pb.EntryNormal.Enum()
	case kindMembers:
		e.Type = pb.EntryConfChangeV2.Enum()
	default:
		return nil, fmt.Errorf("read log: entry %d has kind %d: %w", index, kind, kv.ErrNewerFormat)
	}
	if value := it.Value(); len(value) > 0 {
		e.Data = slices.Clone(value)
	}
	return e, nil
}

// append adds entries, which take the places of those at and behind the first of them,
// and their rows to b. The rows share the entries' bytes.
func (s *storage) append(b *kv.Batch, entries []*pb.Entry, now time.Time, stretchAge time.Duration) {
	if len(entries) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if first := entries[0].GetIndex(); first <= s.last {
		s.truncateLocked(b, first)
	}
	keys := make([]byte, 0, len(entries)*entryKeyBytes)
	for _, e := range entries {
		s.stretchOutLocked(b, e, now, stretchAge)
		kind := kindData
		if e.GetType() != pb.EntryNormal {
			kind = kindMembers
		}
		from := len(keys)
		keys = append(appendEntryKey(keys, s.group, rowEntry, e.GetIndex()), kind)
		b.Set(keys[from:len(keys):len(keys)], e.GetData())
		s.bytes += uint64(len(e.GetData()) + entryOverhead)
		s.recent = append(s.recent, e)
		s.recentBytes += len(e.GetData()) + entryOverhead
		s.last = e.GetIndex()
	}
	s.forgetLocked()
}

// truncateLocked removes the entries from first on, which another leader's replace.
func (s *storage) truncateLocked(b *kv.Batch, first uint64) {
	b.DeleteRange(indexKey(s.group, rowEntry, first), groupKey(s.group, rowEntry+1))
	keep := len(s.recent) - min(int(s.last+1-first), len(s.recent))
	for _, e := range s.recent[keep:] {
		s.recentBytes -= len(e.GetData()) + entryOverhead
	}
	clear(s.recent[keep:])
	s.recent = s.recent[:keep]
	s.last = first - 1
	if n := len(s.stretches); n > 0 && s.stretches[n-1].first >= first {
		b.DeleteRange(indexKey(s.group, rowStretch, first), groupKey(s.group, rowStretch+1))
		s.stretches = slices.DeleteFunc(s.stretches, func(x stretch) bool { return x.first >= first })
	}
}

// stretchOutLocked begins a stretch with e if it does not belong to the last one.
func (s *storage) stretchOutLocked(b *kv.Batch, e *pb.Entry, now time.Time, age time.Duration) {
	ms := now.UnixMilli()
	if n := len(s.stretches); n > 0 {
		if x := s.stretches[n-1]; x.term == e.GetTerm() && s.bytes-x.bytes < stretchBytesMax && ms-x.began < age.Milliseconds() {
			return
		}
	}
	x := stretch{first: e.GetIndex(), term: e.GetTerm(), bytes: s.bytes, began: ms}
	s.stretches = append(s.stretches, x)
	value := append(make([]byte, 0, 1+3*8), rowVersion)
	for _, n := range []uint64{x.term, x.bytes, uint64(x.began)} {
		value = binary.BigEndian.AppendUint64(value, n)
	}
	b.Set(indexKey(s.group, rowStretch, x.first), value)
}

// forgetLocked keeps the recent entries within their bound.
func (s *storage) forgetLocked() {
	if s.recentBytes <= recentBytesMax {
		return
	}
	drop := 0
	for ; s.recentBytes > recentBytesMax*3/4; drop++ { // a quarter at a time: the rest is moved
		s.recentBytes -= len(s.recent[drop].GetData()) + entryOverhead
	}
	s.recent = slices.Delete(s.recent, 0, drop)
}

// inMemory returns the first of the recent entries, and their bytes.
func (s *storage) inMemory() (first uint64, bytes int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.last + 1 - uint64(len(s.recent)), s.recentBytes
}

// trim frees recent entries up to index, which are in the store.
func (s *storage) trim(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.recentBytes > recentBytesMin && s.recent[0].GetIndex() <= index {
		s.recentBytes -= len(s.recent[0].GetData()) + entryOverhead
		s.recent[0], s.recent = nil, s.recent[1:]
	}
}

// cut removes whole stretches of entries up to index, and returns whether it did.
func (s *storage) cut(b *kv.Batch, index uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := 0
	for gone+1 < len(s.stretches) && s.stretches[gone+1].first <= index+1 {
		gone++
	}
	if gone == 0 {
		return false
	}
	next := s.stretches[gone].first
	s.before = place{next - 1, s.stretches[gone-1].term}
	b.DeleteRange(groupKey(s.group, rowEntry), indexKey(s.group, rowEntry, next))
	b.DeleteRange(groupKey(s.group, rowStretch), indexKey(s.group, rowStretch, next))
	s.stretches = slices.Delete(s.stretches, 0, gone)
	if n := s.last - s.before.index; n < uint64(len(s.recent)) {
		drop := len(s.recent) - int(n)
		for _, e := range s.recent[:drop] {
			s.recentBytes -= len(e.GetData()) + entryOverhead
		}
		s.recent = slices.Delete(s.recent, 0, drop)
	}
	return true
}

// outdated returns the last entry that need not be kept for absent members: it was
// written before since, or more than bytesMax lie behind it.
func (s *storage) outdated(since time.Time, bytesMax uint64) uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, x := range slices.Backward(s.stretches) {
		if x.began < since.UnixMilli() || s.bytes-x.bytes > bytesMax {
			return x.first - 1
		}
	}
	return 0
}

// kept returns the bounds of the log and about its bytes.
func (s *storage) kept() (first, last, bytes uint64) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.stretches) > 0 {
		bytes = s.bytes - s.stretches[0].bytes
	}
	return s.before.index + 1, s.last, bytes
}

// load reads what the store has of the log. Its last stretch stays in memory.
func (s *storage) load(before place) error {
	s.before, s.last = before, before.index
	err := kv.Each(s.store, groupKey(s.group, rowStretch), groupKey(s.group, rowStretch+1), func(key, value []byte) error {
		first, rest, err := keyspace.CutUint64(key[4:])
		if err != nil || len(rest) > 0 {
			return fmt.Errorf("key %x: %w", key, kv.ErrCorrupt)
		}
		n, err := cutNumbers(value, 3)
		if err != nil {
			return fmt.Errorf("stretch %d: %w", first, err)
		}
		s.stretches = append(s.stretches, stretch{first, n[0], n[1], int64(n[2])})
		return nil
	})
	if err != nil {
		return fmt.Errorf("read stretches: %w", err)
	}
	if len(s.stretches) == 0 {
		return nil
	}
	return s.loadLast()
}

func (s *storage) loadLast() error {
	x := s.stretches[len(s.stretches)-1]
	s.bytes = x.bytes
	from := max(x.first, s.before.index+1)
	it, err := s.store.Scan(indexKey(s.group, rowEntry, from), groupKey(s.group, rowEntry+1))
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	defer it.Close()
	s.last = from - 1
	for ok := it.SeekGE(indexKey(s.group, rowEntry, from)); ok; ok = it.Next() {
		e, err := readEntry(it, s.last+1, s.stretches)
		if err != nil {
			return err
		}
		s.last++
		s.recent = append(s.recent, e)
		s.recentBytes += len(e.GetData()) + entryOverhead
	}
	s.bytes += uint64(s.recentBytes)
	s.forgetLocked()
	return it.Err()
}
