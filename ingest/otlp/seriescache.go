package otlp

import (
	"sync"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/memory"
)

// The series cache gives the storage's numbers of a point's series, by the bytes of the point's attributes.
// It evicts nothing, because a sender with more series than fit would then miss it with all of them. A full cache
// learns no more. It begins anew when the storage has removed idle series, whose numbers may then stand for others.
//
// Lock order: pointTable.mu, the index of the storage, seriesCache.mu, the memory budget.

const (
	seriesCacheBytesMax = 128 << 20
	// seriesCacheShare is the part of the budget that the cache may take.
	seriesCacheShare = 16
	// pointKeyBytesMax keeps a few huge points from filling the cache.
	pointKeyBytesMax = 4 << 10
	// tableBytes, nameBytes and hashBytes are about what a table, a metric's name and a point take in their maps.
	tableBytes = 384
	nameBytes  = 64
	hashBytes  = 20
)

// seriesCache is shared by all decoders of one storage.
type seriesCache struct {
	use *memory.Use

	mu       sync.Mutex
	validity validity
	tables   map[string]*pointTable // by tenant, forced labels and frame
	metrics  map[string]uint32      // by metric.key; they count from 1
	bytes    int
	full     bool
	account  *memory.Account
}

// validity says for which state of the storage, and for which options, the contents of the cache hold.
type validity struct {
	serial  uint64 // counts from 1
	freed   uint64
	options *Options
}

// begin empties the cache if it is outdated, and returns what holds for it. A request that comes with an older count
// of freed gets the newer one.
func (c *seriesCache) begin(freed uint64, options *Options) (v validity, full bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.validity; old.serial == 0 || freed > old.freed || options != old.options {
		c.validity = validity{old.serial + 1, max(freed, old.freed), options}
		c.tables, c.metrics = map[string]*pointTable{}, map[string]uint32{}
		c.bytes, c.full = 0, false
		c.account.Close()
		c.account = c.use.Lasting()
	}
	return c.validity, c.full
}

// table returns the table with a key, or nil. With create it makes a missing one if there is room.
func (c *seriesCache) table(v validity, key []byte, create bool) *pointTable {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v != c.validity {
		return nil
	}
	t := c.tables[string(key)]
	if t != nil || !create {
		return t
	}
	if c.chargeLocked(tableBytes + len(key)) {
		t = &pointTable{byHash: map[uint32]int32{}}
		c.tables[string(key)] = t
	}
	return t
}

// metricID is table for the number by which points name their metric. It returns 0 for none.
func (c *seriesCache) metricID(v validity, key string, create bool) uint32 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v != c.validity {
		return 0
	}
	id := c.metrics[key]
	if id != 0 || !create {
		return id
	}
	if c.chargeLocked(nameBytes + len(key)) {
		id = uint32(len(c.metrics) + 1)
		c.metrics[key] = id
	}
	return id
}

// charge reports whether the cache may grow by so many bytes.
func (c *seriesCache) charge(v validity, bytes int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return v == c.validity && c.chargeLocked(bytes)
}

func (c *seriesCache) chargeLocked(bytes int) bool {
	if int64(c.bytes+bytes) > min(seriesCacheBytesMax, c.use.Limit()/seriesCacheShare) {
		c.full = true
		return false
	}
	if c.account.Try(int64(bytes)) != nil { // Requests have the memory at present.
		return false
	}
	c.bytes += bytes
	return true
}

// knownPoint is what does not change between the points of one stream.
type knownPoint struct {
	labelsHash         uint64 // of its first series, for writers.go
	rank               uint32 // of its attributes, likewise
	metric             uint32
	setBytes           uint32 // as in scalars
	validIn            uint32 // an epoch in which the storage has vouched for the numbers; readers set it atomically
	counter            counterMark
	keyEnd, numbersEnd uint32 // They begin at the ends of the point before.
}

// pointList has points in the order of their arrival.
type pointList struct {
	points  []knownPoint
	keys    []byte
	numbers []uint32 // of the series of each point
}

// at returns the key and the numbers of a point.
func (l *pointList) at(i int) (key []byte, numbers []uint32) {
	var keyStart, numbersStart uint32
	if i > 0 {
		keyStart, numbersStart = l.points[i-1].keyEnd, l.points[i-1].numbersEnd
	}
	return l.keys[keyStart:l.points[i].keyEnd], l.numbers[numbersStart:l.points[i].numbersEnd]
}

func (l *pointList) add(p knownPoint, key []byte, numbers []uint32) {
	l.keys = append(l.keys, key...)
	l.numbers = append(l.numbers, numbers...)
	p.keyEnd, p.numbersEnd = uint32(len(l.keys)), uint32(len(l.numbers))
	l.points = append(l.points, p)
}

func (l *pointList) reset() { *l = pointList{l.points[:0], l.keys[:0], l.numbers[:0]} }

func (l *pointList) memoryBytes() int { return listBytes(cap(l.points), cap(l.keys), cap(l.numbers)) }

func listBytes(points, keys, numbers int) int {
	return (int(unsafe.Sizeof(knownPoint{}))+hashBytes)*points + keys + 4*numbers
}

// pointTable has the points that get the same labels from their resource and their scope.
type pointTable struct {
	mu sync.RWMutex
	pointList
	byHash map[uint32]int32 // Of two points with one hash, the table has only the first.
}

func hashPoint(metric uint32, key []byte) uint32 {
	const odd = 0x9e3779b1
	return uint32(xxh3.Hash(key)) + metric*odd
}

// find returns the index and the numbers of a point, or no numbers. Most senders repeat their order, so it first tries
// the expected index.
func (t *pointTable) find(expected int, metric uint32, key []byte) (index int, numbers []uint32) {
	if expected < len(t.points) && t.points[expected].metric == metric {
		if known, numbers := t.at(expected); string(known) == string(key) {
			return expected, numbers
		}
	}
	if i, ok := t.byHash[hashPoint(metric, key)]; ok && t.points[i].metric == metric {
		if known, numbers := t.at(int(i)); string(known) == string(key) {
			return int(i), numbers
		}
	}
	return 0, nil
}

// learn adds the points that t lacks, if the cache has room for all of them.
func (t *pointTable) learn(c *seriesCache, v validity, more *pointList) {
	t.mu.Lock()
	defer t.mu.Unlock()
	points, keys, numbers := capacityFor(t.points, more.points), capacityFor(t.keys, more.keys), capacityFor(t.numbers, more.numbers)
	if !c.charge(v, listBytes(points, keys, numbers)-t.memoryBytes()) {
		return
	}
	t.pointList = pointList{withCapacity(t.points, points), withCapacity(t.keys, keys), withCapacity(t.numbers, numbers)}
	for i, p := range more.points {
		key, numbers := more.at(i)
		if _, outdated := t.find(0, p.metric, key); outdated != nil { // An idle series was removed, and has returned.
			copy(outdated, numbers)
			continue
		}
		hash := hashPoint(p.metric, key)
		if _, taken := t.byHash[hash]; !taken {
			t.byHash[hash] = int32(len(t.points))
			t.add(p, key, numbers)
		}
	}
}

// capacityFor returns the capacity that a list needs to take more. Unlike append, it tells that before the allocation.
func capacityFor[T any](list, more []T) int {
	if needed := len(list) + len(more); needed > cap(list) {
		return max(needed, cap(list)+cap(list)/4)
	}
	return cap(list)
}

func withCapacity[T any](list []T, capacity int) []T {
	if capacity == cap(list) {
		return list
	}
	return append(make([]T, 0, capacity), list...)
}
