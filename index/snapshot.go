package index

import (
	"encoding/binary"
	"math"
	"slices"
	"sync"

	"github.com/varve-db/varve/series"
)

// readers is the state that snapshots share.
type readers struct {
	// growing is held for reading by each snapshot, and for writing by a sweep while it removes
	// series. Writers never take it.
	growing sync.RWMutex
	memo    memo
	// unlocked, which only tests set, is called whenever a snapshot has released Table.mu.
	unlocked func()
}

// snapshot reads the series that a table had at one moment, without making writers wait.
//
// It holds sweeps off, so the table only grows: the labels of its series stay as they are, and
// it reads them without a lock through its own copies of the slice headers. It takes Table.mu
// only to fetch postings and the pairs of a name, for a bounded number of steps at a time.
// Methods that lock are for one goroutine, which must not open a second snapshot.
type snapshot struct {
	table    *Table
	start    extent
	live     int
	dead     []Ref
	unposted bool // some series are missing from the postings

	// These fields follow the table each time that it is locked.
	now   extent
	pages []*[PageRefs]entry
	lists arena[pairID]
	pairs []pairEntry
	bytes arena[byte]

	reused refSet // references below start.top that were handed out after the start
	steps  int    // since the table was locked
}

// extent says which references are in use.
type extent struct {
	series int // live or dead
	top    Ref
	free   []Ref
	vacant []int
}

const (
	// lockedSteps bounds the postings and names that are visited under one hold of the lock.
	lockedSteps = 16384
	// postingsRun is how many lists of postings are fetched under one hold of the lock.
	postingsRun = 128
)

// snapshot opens a snapshot, which the caller must close.
func (t *Table) snapshot() *snapshot {
	s := &snapshot{table: t}
	t.reads.growing.RLock()
	t.mu.RLock()
	s.followLocked()
	s.start = s.now
	s.live = t.live
	s.dead = t.dead
	s.unposted = t.unposted > 0
	s.unlock()
	return s
}

func (s *snapshot) close() { s.table.reads.growing.RUnlock() }

func (s *snapshot) lock() {
	s.table.mu.RLock()
	s.steps = 0
	before := s.now
	s.followLocked()
	if before.series == s.now.series || len(s.start.free)+len(s.start.vacant) == 0 {
		return
	}
	if s.reused == nil {
		s.reused = newRefSet(s.start.top)
	}
	before.eachReused(s.now, s.reused.add)
}

func (s *snapshot) followLocked() {
	t := s.table
	s.now = extent{series: t.live + len(t.dead), top: t.top, free: t.free, vacant: t.vacant}
	s.pages = t.pages
	s.lists = t.lists
	s.pairs = t.pairs.entries
	s.bytes = t.pairs.bytes
}

func (s *snapshot) unlock() {
	s.table.mu.RUnlock()
	if tell := s.table.reads.unlocked; tell != nil {
		tell()
	}
}

// spendLocked counts steps, and lets writers in when there were enough.
func (s *snapshot) spendLocked(steps int) {
	if s.steps += steps; s.steps >= lockedSteps {
		s.unlock()
		s.lock()
	}
}

// eachReused visits the references below e.top that were handed out between e and later. No
// sweep may have freed references in between.
func (e extent) eachReused(later extent, visit func(Ref)) {
	reopened := e.vacant[len(later.vacant):]
	taken := e.free
	if len(reopened) == 0 {
		taken = e.free[len(later.free):]
	}
	for _, ref := range taken {
		visit(ref)
	}
	for i, page := range reopened {
		n := PageRefs
		if i == 0 { // this page was reopened last
			n -= len(later.free)
		}
		for k := range n {
			visit(Ref(page<<pageBits | k))
		}
	}
}

func (s *snapshot) entry(r Ref) *entry { return &s.pages[r>>pageBits][r&(PageRefs-1)] }

func (s *snapshot) labels(e *entry) []pairID { return s.lists.get(e.labels, int(e.count)) }

func (s *snapshot) segment(id pairID) series.Labels {
	e := &s.pairs[id]
	return s.bytes.get(e.at, int(e.length))
}

func (s *snapshot) value(id pairID) []byte {
	_, value, _, _ := s.segment(id).CutPair()
	return value
}

// valueOf returns a function that is value, but faster, for the pairs of one name.
func (s *snapshot) valueOf(name string) func(id pairID) []byte {
	skip := len(binary.AppendUvarint(nil, uint64(len(name)))) + len(name)
	return func(id pairID) []byte {
		e := &s.pairs[id]
		if rest := s.bytes.get(e.at, int(e.length))[skip:]; len(rest) <= 0x80 { // the length takes one byte
			return rest[1:]
		}
		return s.value(id)
	}
}

func (s *snapshot) appendLabels(dst []byte, ref Ref) series.Labels {
	for _, id := range s.labels(s.entry(ref)) {
		dst = append(dst, s.segment(id)...)
	}
	return dst
}

// seriesOf returns how many live series a tenant has.
func (s *snapshot) seriesOf(tenant series.TenantID) int {
	s.lock()
	defer s.unlock()
	return s.table.tenants[tenant]
}

// pairsOf returns the pairs of a label name. Those that came after the start have no postings.
func (s *snapshot) pairsOf(name string) []pairID {
	s.lock()
	defer s.unlock()
	if owner := s.table.pairs.names[name]; owner != nil {
		return owner.pairs
	}
	return nil
}

// names returns all label names with their pairs, in no order.
func (s *snapshot) names() (names []labelName) {
	s.lock()
	defer s.unlock()
	for _, owner := range s.table.pairs.names {
		names = append(names, *owner)
		s.spendLocked(1)
	}
	return names
}

// among returns that of ids which is one of the pairs of a name, and its position there. The
// position is -1 if there is none.
func (s *snapshot) among(pairs, ids []pairID) (id pairID, position int) {
	for _, id := range ids {
		if at := int(s.pairs[id].position); at < len(pairs) && pairs[at] == id {
			return id, at
		}
	}
	return 0, -1
}

// postingsLocked returns the snapshot's series that have a pair, dead ones included. The result
// may lie in one, and stays valid without the lock.
func (s *snapshot) postingsLocked(id pairID, one *[1]Ref) []Ref {
	list := s.table.pairs.postings(id, one)
	if s.now.series == s.start.series {
		return list
	}
	if s.unposted && len(list) > 0 { // Post may put old series behind new ones
		return slices.DeleteFunc(slices.Clone(list), s.isNew)
	}
	for len(list) > 0 && s.isNew(list[len(list)-1]) {
		list = list[:len(list)-1]
	}
	return list
}

func (s *snapshot) isNew(ref Ref) bool { return ref >= s.start.top || s.reused.has(ref) }

// countPostings returns the length of the postings of some pairs together.
func (s *snapshot) countPostings(ids []pairID) (total int) {
	var one [1]Ref
	s.lock()
	defer s.unlock()
	for _, id := range ids {
		total += len(s.postingsLocked(id, &one))
		s.spendLocked(1)
	}
	return total
}

// eachPostings calls visit, without the lock, with each pair and its postings until it returns false.
func (s *snapshot) eachPostings(ids []pairID, visit func(id pairID, refs []Ref) bool) {
	fetched := make([]struct {
		refs []Ref
		one  [1]Ref
	}, min(len(ids), postingsRun))
	for run := range slices.Chunk(ids, postingsRun) {
		s.lock()
		for i, id := range run {
			fetched[i].refs = s.postingsLocked(id, &fetched[i].one)
		}
		s.unlock()
		for i, id := range run {
			if !visit(id, fetched[i].refs) {
				return
			}
		}
	}
}

// postingsSet returns the series that have one of the pairs.
func (s *snapshot) postingsSet(ids []pairID) refSet {
	set := newRefSet(s.start.top)
	s.eachPostings(ids, func(_ pairID, refs []Ref) bool {
		set.addAll(refs)
		return true
	})
	return set
}

// assigned returns the snapshot's series, dead ones included. The entries of all other
// references must not be read, because a writer may be filling them.
func (s *snapshot) assigned() refSet {
	top := s.start.top
	set := newRefSet(top)
	for i := range set {
		set[i] = math.MaxUint64
	}
	set[top/64] = 1<<(top%64) - 1
	set.remove(0)
	for _, ref := range s.start.free {
		set.remove(ref)
	}
	for _, page := range s.start.vacant {
		clear(set[page*PageRefs/64:][:PageRefs/64])
	}
	return set
}
