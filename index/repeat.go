package index

import (
	"bytes"
	"sync"

	"github.com/varve-db/varve/series"
)

// Bounds of the request cache. A series takes about 35 bytes in it.
const (
	requestsMax      = 16384
	requestsBytesMax = 16 << 20
	requestBytesMax  = 1 << 20
)

// requestCache remembers the series of remote write 2.0 requests by their symbol tables. It
// records a request when its table comes again, so senders that never repeat one pay only
// for a hash. At requestsBytesMax it records no more; at requestsMax tables, and with each
// sweep, it begins anew. Its lock is a leaf.
type requestCache struct {
	mu     sync.Mutex
	byHash map[uint64]*request // nil: seen, not recorded
	bytes  int
}

// request is immutable once it is in the cache.
type request struct {
	table  []byte
	packed []byte // the label references of all rows
	rows   []requestRow
	freed  uint64 // Table.Freed at the time of recording
}

type requestRow struct {
	ref    Ref // 0: it was not recognized
	metric uint32
	end    uint32 // in packed
}

func (r *request) size() int {
	if r == nil {
		return 0
	}
	return cap(r.table) + cap(r.packed) + 12*cap(r.rows)
}

// get returns the request with that hash, or else whether to record it.
func (c *requestCache) get(hash uint64) (r *request, record bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, seen := c.byHash[hash]
	if !seen {
		if c.byHash == nil || len(c.byHash) >= requestsMax {
			c.byHash, c.bytes = map[uint64]*request{}, 0
		}
		c.byHash[hash] = nil
	}
	return r, seen && r == nil && c.bytes+requestBytesMax <= requestsBytesMax
}

// put replaces the request with that hash; nil drops it.
func (c *requestCache) put(hash uint64, r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old, seen := c.byHash[hash]
	if total := c.bytes - old.size() + r.size(); seen && total <= requestsBytesMax {
		c.byHash[hash], c.bytes = r, total
	}
}

func (c *requestCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byHash, c.bytes = nil, 0
}

// repetition is a Walk's place in a request that it repeats or records.
type repetition struct {
	hash      uint64
	earlier   *request
	recording *request
	row       int
	at        uint32 // in earlier.packed
	misses    int    // rows of earlier that were of no use
}

var _ series.Repeater = (*Walk)(nil)

// Recall implements series.Repeater.
func (w *Walk) Recall(table []byte) {
	w.repeat = repetition{hash: w.table.hash(w.tenant, table)}
	earlier, record := w.table.requests.get(w.repeat.hash)
	if earlier != nil && bytes.Equal(earlier.table, table) {
		w.repeat.earlier = earlier
	} else if record && len(table) < requestBytesMax/2 {
		w.repeat.recording = &request{table: bytes.Clone(table)}
	}
}

// Repeat implements series.Repeater.
func (w *Walk) Repeat(packed []byte) (number, metric uint32) {
	p := &w.repeat
	if p.earlier == nil || p.row >= len(p.earlier.rows) {
		return 0, 0
	}
	row, from := p.earlier.rows[p.row], p.at
	p.row, p.at = p.row+1, row.end
	if row.ref == 0 || !bytes.Equal(p.earlier.packed[from:row.end], packed) {
		p.misses++
		return 0, 0
	}
	w.hold()
	e := w.table.entry(row.ref)
	if p.earlier.freed != w.table.Freed() || !e.live || e.tenant != w.tenant {
		p.misses++
		return 0, 0
	}
	e.see(w.epoch)
	w.last, w.spelling = row.ref, nil
	return uint32(row.ref), row.metric
}

// Note implements series.Repeater. Only the beginning of a very large request is recorded.
func (w *Walk) Note(packed []byte, number, metric uint32) {
	if r := w.repeat.recording; r != nil && r.size() < requestBytesMax*3/4 {
		r.packed = append(r.packed, packed...)
		r.rows = append(r.rows, requestRow{Ref(number), metric, uint32(len(r.packed))})
	}
}

// Remember implements series.Repeater. The noted references are still valid, because the
// walk's epoch has seen them.
func (w *Walk) Remember() {
	switch p := &w.repeat; {
	case p.recording != nil:
		p.recording.freed = w.table.Freed()
		w.table.requests.put(p.hash, p.recording)
	case p.misses > 1+p.row/4: // the first row always misses
		w.table.requests.put(p.hash, nil)
	}
	w.repeat = repetition{}
}
