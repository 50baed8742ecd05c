package block

import (
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"
)

// TimesCache holds decoded timestamps that many queries read: the columns of
// sealed generations, and whole series' made of several of them. Its slices never
// change. It may be used by several goroutines.
//
// A pod's first and last columns are its own, so a week of pods has far more timestamps than
// fit. Of evenly spaced ones, a cache that fills up therefore keeps only the rhythm.
type TimesCache struct {
	mu          sync.Mutex
	max         int // timestamps
	generations map[ID]*timesTable
	held        int
}

// timesTable is what the cache holds of one generation: the columns by number, and
// what else every reader asks first. Readers look things up without a lock.
type timesTable struct {
	cache      *TimesCache
	id         ID
	held       int // the table's part of what the cache holds; its lock guards it
	columns    []atomic.Pointer[timesColumn]
	histograms atomic.Int32 // whether there are any: 0 not known yet, 1 no, 2 yes
}

// timesColumn is a column, and the timestamps of series that begin with it.
type timesColumn struct {
	Times
	table  *timesTable
	number uint32
	asked  atomic.Uint32 // how often Join has lacked a join that begins with it
	home   *joinedTimes  // of which its own timestamps are a part, if any
	joined atomic.Pointer[joinedTimes]
}

// columnWords is for how many timestamps a column itself counts. In a flood it has only one.
const columnWords = int(unsafe.Sizeof(timesColumn{})) / 8

// joinedTimes are whole columns one after the other.
type joinedTimes struct {
	pieces  [][]int64
	columns []*timesColumn // of the pieces
	whole   Times
	own     int // timestamps that no column has the memory of
	older   *joinedTimes
}

// NewTimesCache returns a cache that holds so many bytes.
func NewTimesCache(bytes int) *TimesCache {
	c := &TimesCache{max: bytes / 8}
	c.reset()
	return c
}

func (c *TimesCache) reset() { c.generations, c.held = map[ID]*timesTable{}, 0 }

// Bytes returns what the cache holds.
func (c *TimesCache) Bytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held * 8
}

// Resize sets how many bytes the cache may hold.
func (c *TimesCache) Resize(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.max = int(bytes / 8)
	if c.held > c.max {
		c.reset()
	}
}

// Forget drops what is held of a generation that nobody reads any more.
func (c *TimesCache) Forget(id ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	dropped := c.generations[id]
	if dropped == nil {
		return
	}
	delete(c.generations, id)
	c.held -= dropped.held
	c.eachLocked(func(column *timesColumn) {
		if column.home.uses(dropped) {
			column.moveOut()
		}
	})
	// What began with another column may have been made of those that moved.
	c.eachLocked(func(column *timesColumn) {
		if column.joined.Load().outdated(c) {
			column.list(nil)
		}
	})
}

// eachLocked calls do with every column that is there.
func (c *TimesCache) eachLocked(do func(*timesColumn)) {
	for _, t := range c.generations {
		for i := range t.columns {
			if column := t.columns[i].Load(); column != nil {
				do(column)
			}
		}
	}
}

// table returns the table of a generation with so many columns, one without any
// if there are more than the cache may hold or there is no cache.
func (c *TimesCache) table(id ID, columns int) *timesTable {
	if c == nil {
		return &timesTable{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if t := c.generations[id]; t != nil {
		return t
	}
	t := &timesTable{cache: c, id: id}
	if c.admitLocked(columns) {
		t.held, t.columns = columns, make([]atomic.Pointer[timesColumn], columns)
		c.generations[id] = t
	}
	return t
}

// room tells for which evenly spaced columns there is room in full: for short ones in the first quarter
// of the cache, and for those of steady series in the first three. The last quarter is for rhythms.
func (c *TimesCache) room() (short, steady bool) {
	if c == nil {
		return true, true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held <= c.max/4, c.held <= c.max/4*3
}

// admitLocked makes room for n timestamps. When the cache is full it starts anew:
// what is in use comes back at once.
func (c *TimesCache) admitLocked(n int) bool {
	if n > c.max/4 {
		return false
	}
	if c.held+n > c.max {
		c.reset()
	}
	c.held += n
	return true
}

// column returns a column, nil if it is not there.
func (t *timesTable) column(number uint32) *timesColumn {
	if uint64(number) >= uint64(len(t.columns)) {
		return nil
	}
	return t.columns[number].Load()
}

// put keeps a column, and returns it, or the one that another reader has put there
// meanwhile; nil if there is no room.
func (t *timesTable) put(number uint32, column *timesColumn) *timesColumn {
	column.table, column.number = t, number
	if uint64(number) >= uint64(len(t.columns)) {
		return nil
	}
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	if there := t.columns[number].Load(); there != nil {
		return there
	}
	if !t.admitLocked(columnWords + len(column.All)) {
		return nil
	}
	t.columns[number].Store(column)
	return column
}

// admitLocked makes room for n timestamps in the cache, if the table is part of it
// before and after. The lock is the cache's.
func (t *timesTable) admitLocked(n int) bool {
	c := t.cache
	if c.generations[t.id] != t || !c.admitLocked(n) {
		return false
	}
	if c.generations[t.id] != t { // the cache began anew
		c.held -= n
		return false
	}
	t.held += n
	return true
}

// Join returns the timestamps of runs of one series as one slice; there is at least one
// run. The same runs mostly give the very same slice. It returns false where a copy would
// not serve other series or later queries: the caller then joins the runs in its own scratch.
func Join(runs []*SealedEntry) (_ Times, ok bool) {
	first := runs[0]
	if len(runs) == 1 {
		return first.Times, first.All != nil
	}
	for j := first.column.joined.Load(); j != nil; j = j.older {
		if j.of(runs) {
			return j.whole, true
		}
	}
	// A pod begins and ends at times that no other pod has, maybe within the columns of its target.
	partial := func(run *SealedEntry) bool { return run.All == nil || len(run.All) < len(run.column.All) }
	if slices.ContainsFunc(runs, partial) || !first.column.worthJoining() {
		return Times{}, false
	}
	j, count := &joinedTimes{}, 0
	for _, run := range runs {
		j.pieces, j.columns = append(j.pieces, run.All), append(j.columns, run.column)
		count += len(run.All)
	}
	all := neighbours(runs)
	if all == nil {
		j.own = count
	}
	if !first.table.cache.wouldKeep(j) {
		return Times{}, false
	}
	if all == nil {
		all = slices.Concat(j.pieces...)
	}
	j.whole = newTimes(all)
	if j.own == 0 || !first.table.cache.moveInto(j) {
		first.column.join(j)
	}
	return j.whole, true
}

// replaceEvery is how many series must lack a join before a full list of joins gives up one.
const replaceEvery = 64

// worthJoining counts a series that begins with the column, and reports whether it is to get a join.
func (column *timesColumn) worthJoining() bool {
	asked, kept := column.asked.Add(1), 0
	for j := column.joined.Load(); j != nil; j = j.older {
		kept++
	}
	// The first one gets none: a cache that is too small drops each column before it is read again.
	// Where many series go on differently, their joins would only replace each other.
	return asked > 1 && (kept < joinedMax || asked%replaceEvery == 0)
}

// wouldKeep reports whether the cache has the columns of j, and room for j beside all that it holds.
func (c *TimesCache) wouldKeep(j *joinedTimes) bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return j.present(c) && (j.own == 0 || j.movable() || j.own <= min(c.max/4, c.max/4*3-c.held))
}

// movable reports whether the columns of j are in no other join.
func (j *joinedTimes) movable() bool {
	return !slices.ContainsFunc(j.columns, func(column *timesColumn) bool { return column.home != nil || column.joined.Load() != nil })
}

// neighbours returns the timestamps of runs as one slice, if they lie one after the
// other in memory; else nil.
func neighbours(runs []*SealedEntry) []int64 {
	home := runs[0].column.home
	if home == nil {
		return nil
	}
	within := home.whole.All
	from := int(uintptr(unsafe.Pointer(unsafe.SliceData(runs[0].All)))-uintptr(unsafe.Pointer(unsafe.SliceData(within)))) / 8
	to := from
	for _, run := range runs {
		if to >= len(within) || unsafe.SliceData(run.All) != &within[to] {
			return nil
		}
		to += len(run.All)
	}
	return within[from:to:to]
}

// moveInto has the columns of j lie in it from now on, so that they take no memory of
// their own. It does nothing and returns false if one of them is in other joins.
func (c *TimesCache) moveInto(j *joinedTimes) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !j.present(c) || !j.movable() {
		return false
	}
	at := 0
	for i, column := range j.columns {
		to := at + len(column.All)
		moved := &timesColumn{Times: column.Times, table: column.table, number: column.number, home: j}
		moved.asked.Store(column.asked.Load())
		moved.All = j.whole.All[at:to:to]
		j.pieces[i], j.columns[i] = moved.All, moved
		at = to
	}
	j.own = 0
	j.columns[0].joined.Store(j)
	for _, moved := range j.columns {
		moved.table.columns[moved.number].Store(moved)
	}
	return true
}

// moveOut gives a column memory of its own again, since others of its home are gone. The
// lock is the cache's.
func (column *timesColumn) moveOut() {
	t := column.table
	for old := column.joined.Load(); old != nil; old = old.older {
		t.release(old)
	}
	alone := &timesColumn{Times: column.Times, table: t, number: column.number}
	alone.All = slices.Clone(column.All)
	t.columns[column.number].Store(alone)
}

// release takes what a join holds off the count, whose lock is the cache's.
func (t *timesTable) release(j *joinedTimes) {
	t.held, t.cache.held = t.held-j.own, t.cache.held-j.own
}

// joinedMax is how many joins that begin with the same column are kept.
const joinedMax = 4

// join keeps j, which begins with the column, if there is room.
func (column *timesColumn) join(j *joinedTimes) {
	t := column.table
	t.cache.mu.Lock()
	defer t.cache.mu.Unlock()
	if j.present(t.cache) && t.admitLocked(j.own) {
		column.list(j)
	}
}

// list puts newest, if there is one, before the joins that begin with the column, and
// drops those that are too many or not present. The lock is the cache's.
func (column *timesColumn) list(newest *joinedTimes) {
	// Readers may be on the list: it is copied.
	head := newest
	last, n := &head, 0
	if newest != nil {
		last, n = &newest.older, 1
	}
	for old := column.joined.Load(); old != nil; old = old.older {
		if n == joinedMax || !old.present(column.table.cache) {
			column.table.release(old)
			continue
		}
		copied := *old
		copied.older = nil
		*last = &copied
		last = &copied.older
		n++
	}
	column.joined.Store(head)
}

// present reports whether the cache has all columns of j as they were joined.
func (j *joinedTimes) present(c *TimesCache) bool {
	return !slices.ContainsFunc(j.columns, func(column *timesColumn) bool {
		return c.generations[column.table.id] != column.table || column.table.column(column.number) != column
	})
}

// outdated reports whether j or an older one is not present.
func (j *joinedTimes) outdated(c *TimesCache) bool {
	for ; j != nil; j = j.older {
		if !j.present(c) {
			return true
		}
	}
	return false
}

// uses reports whether j, if there is one, has timestamps of t.
func (j *joinedTimes) uses(t *timesTable) bool {
	return j != nil && slices.ContainsFunc(j.columns, func(column *timesColumn) bool { return column.table == t })
}

// of reports whether j was made of the timestamps of runs.
func (j *joinedTimes) of(runs []*SealedEntry) bool {
	if len(j.pieces) != len(runs) {
		return false
	}
	for i, piece := range j.pieces {
		if !sameSlice(piece, runs[i].All) {
			return false
		}
	}
	return true
}

// sameSlice reports whether two slices are the same memory.
func sameSlice(a, b []int64) bool {
	return len(a) == len(b) && unsafe.SliceData(a) == unsafe.SliceData(b)
}
