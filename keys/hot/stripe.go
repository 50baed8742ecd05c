package hot

import "sync"

const (
	// slotsPerStripe makes it rare that a write keeps another row out of the Cache during its fsync.
	slotsPerStripe = 512
	// chancesMax bounds how long a row outlives its last read.
	chancesMax = 3
	// readBytes is about what a read and its entry in a map take.
	readBytes = 160
)

// stripe holds a part of a Cache's rows. Its methods need mu.
//
// Kept rows wait in a queue. An eviction takes the oldest, but sends it to the back if it has
// been read again. So rows that are read once leave first, and a hit moves nothing.
type stripe struct {
	mu    sync.Mutex
	reads map[uint64]*read // by hash: under way, or kept
	queue read             // closes the ring: its newer is the oldest row
	slots [slotsPerStripe]slot

	bytes, bytesMax int64
	filled          bool // A row was evicted.
}

// slot counts the writes to all rows whose hashes lead to it.
type slot struct{ begun, ended uint32 }

func (s *slot) busy() bool { return s.begun != s.ended }

func (s *stripe) slot(hash uint64) *slot { return &s.slots[hash/stripes%slotsPerStripe] }

func (r *read) kept() bool { return r.newer != nil }

func (r *read) size() int64 { return int64(readBytes + len(r.row) + cap(r.value)) }

// find returns the kept read of a row, or nil.
func (s *stripe) find(row []byte, hash uint64) *read {
	if r := s.reads[hash]; r != nil && r.kept() && r.row == string(row) {
		return r
	}
	return nil
}

// keep stores r in place of whatever has its hash, unless r is too large.
func (s *stripe) keep(r *read) {
	s.forget(r.hash)
	if r.size() <= s.bytesMax {
		s.reads[r.hash] = r
		s.enqueue(r)
		s.evict()
	}
}

func (s *stripe) forget(hash uint64) {
	if r := s.reads[hash]; r != nil && r.kept() {
		s.dequeue(r)
	}
	delete(s.reads, hash)
}

func (s *stripe) evict() {
	for s.bytes > s.bytesMax {
		s.filled = true
		oldest := s.queue.newer
		s.dequeue(oldest)
		if oldest.chances == 0 {
			delete(s.reads, oldest.hash)
			continue
		}
		oldest.chances--
		s.enqueue(oldest)
	}
}

func (s *stripe) enqueue(r *read) {
	r.older, r.newer = s.queue.older, &s.queue
	r.older.newer, r.newer.older = r, r
	s.bytes += r.size()
}

func (s *stripe) dequeue(r *read) {
	r.older.newer, r.newer.older = r.newer, r.older
	r.older, r.newer = nil, nil
	s.bytes -= r.size()
}

func (s *stripe) clear() {
	s.reads = map[uint64]*read{}
	s.queue.older, s.queue.newer = &s.queue, &s.queue
	s.bytes = 0
	s.filled = false
}

// beginAll begins a write to every row.
func (s *stripe) beginAll() {
	s.clear()
	for i := range s.slots {
		s.slots[i].begun++
	}
}

func (s *stripe) endAll() {
	for i := range s.slots {
		s.slots[i].ended++
	}
}
