package tsdb

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/tsdb/view"
)

// Memory says what a DB may use. The zero value bounds nothing.
type Memory struct {
	// Pool is charged with the index and the epochs.
	Pool *memory.Pool
	// JobBytes is what seals, deletions and scrubs may hold together; 0 is their default.
	JobBytes int64
	// SealCores is about how many cores share that memory in a seal; 0 means one.
	SealCores int
	// Blame tells when an explosion of series does harm.
	Blame Blame
	// SpillFolder takes the temporary files of jobs that exceed JobBytes. Without it they sort in memory.
	SpillFolder string
	// FixedEpochs keeps epochs at Options.EpochBytesMax, as a small disk needs it.
	FixedEpochs bool
}

// PagesHolder names the holder of the pool whose bytes lie outside the Go heap.
const PagesHolder = "open chunks"

// Marks of all that the series hold, in percent of the limit. Whoever matters less waits first.
const (
	tightPercent  = 53 // makeRoom begins
	importPercent = 55 // imports wait
	newPercent    = 57 // new series wait
	fewPercent    = 59 // the first fewSeries new ones of a write wait too
	knownPercent  = memory.SeriesPercent
)

// Marks of what the series hold without their epochs, in percent of the limit.
const (
	largePercent  = 5  // each flush spares recent series
	youngPercent  = 45 // young series are swept
	steadyPercent = 48 // steady series are swept, down to sweptPercent
	sweptPercent  = 42
)

// What a series takes, in bytes.
const (
	flushSeriesBytes  = 64  // in a flush, with its ordinal and its reference in the log
	flushPairBytes    = 8   // in a flush, for each distinct label
	sampleSeriesBytes = 112 // in an epoch, with one sample
	epochSeriesBytes  = 256 // in an epoch, with ten minutes of samples
)

// room counts what index and epochs take, and says when that is too much. A flush can free any
// series, so a node stays within its share by flushing early, sweeping, and letting writes wait.
type room struct {
	options *Options
	table   *index.Table
	current *view.Current

	open     atomic.Pointer[view.OpenEpoch]
	replicas atomic.Pointer[Replicas]
	series   atomic.Int64  // in memory
	live     atomic.Int64  // of these, with samples of the present
	made     atomic.Uint64 // the oldest unflushed epoch when makeRoom ran last
	strain   strain
	yielding atomic.Bool // see reviewDemandLocked
	// stepwise is set while the replay needs all memory, and flushes each epoch.
	stepwise atomic.Bool

	mu                   sync.Mutex // of charges
	index, epochs, pages *memory.Holder
	indexBytes           int64 // at the last charge
	demand               demand
	closed               bool
}

// Replicas says what the other replicas of a shared log can hold.
type Replicas struct {
	// Limit is the lowest memory limit among them, and Member has it. 0: none is known.
	Limit  int64
	Member string
	// AllKnown says that each has reported its limit.
	AllKnown bool
}

// FitReplicas has the database accept no more than the smallest replica can hold.
func (db *DB) FitReplicas(r Replicas) { db.room.replicas.Store(&r) }

func (r *room) connect(o *Options, table *index.Table, current *view.Current) {
	r.options, r.table, r.current = o, table, current
	r.index = r.pool().Holder("index")
	r.epochs = r.pool().Holder("epochs")
	r.pages = r.pool().Holder(PagesHolder)
	r.replicas.Store(&Replicas{AllKnown: o.Shared == nil})
}

func (r *room) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.index.Set(0)
	r.epochs.Set(0)
	r.pages.Set(0)
}

func (r *room) pool() *memory.Pool { return r.options.Memory.Pool }

// charge brings the pool up to date. The caller must not hold the lock of the index.
func (r *room) charge() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed || r.pool() == nil {
		return
	}
	size, epochs := r.table.Size(), r.current.EpochBytes()
	bytes := size.Bytes + flushSeriesBytes*int64(size.Series) + flushPairBytes*int64(size.Pairs)
	if open := r.open.Load(); open != nil && bytes > r.indexBytes {
		open.IndexBytes.Add(bytes - r.indexBytes)
	}
	r.indexBytes = bytes
	r.series.Store(int64(size.Series))
	r.live.Store(int64(size.Current))
	r.index.Set(bytes)
	r.epochs.Set(epochs.Heap)
	r.pages.Set(epochs.Pages)
	r.reviewDemandLocked(size)
}

// limit returns the limit in force, and the other replica that has it.
func (r *room) limit() (bytes int64, member string) {
	if others := r.replicas.Load(); others.Limit > 0 && others.Limit < r.pool().Limit() {
		return others.Limit, others.Member
	}
	return r.pool().Limit(), ""
}

// part returns so many percent of the limit in force.
func (r *room) part(percent int64) int64 {
	limit, _ := r.limit()
	return limit / 100 * percent
}

// besideRequests is part, or less while requests hold what the series had left free.
func (r *room) besideRequests(percent int64) int64 {
	return min(r.part(percent), r.pool().SeriesMaxNow())
}

// lasting returns what the series hold without their epochs.
func (r *room) lasting() int64 { return r.pool().SeriesBytes() - r.epochs.Bytes() - r.pages.Bytes() }

// tight reports whether makeRoom has work.
func (r *room) tight() bool {
	return r.pool().SeriesBytes() >= r.besideRequests(tightPercent) || r.lasting() >= r.part(youngPercent) || r.yielding.Load()
}

// large reports whether there are so many series that epochs may end between two scrapes.
func (r *room) large() bool {
	return r.lasting() >= min(r.part(largePercent), r.options.EpochBytesMax)
}

// excessSeries returns how many steady series have to go. The series that the epochs in memory
// brought do not count: a flood must not drive out the others.
func (r *room) excessSeries() int {
	settled := r.lasting() - r.current.EpochBytes().Index
	if settled < r.part(steadyPercent) {
		return 0
	}
	each := max(r.index.Bytes()/max(r.series.Load(), 1), 1)
	return int((settled - r.part(sweptPercent)) / each)
}

// epochBytesMax returns the size at which an epoch ends even with memory to spare.
func (r *room) epochBytesMax() int64 {
	if r.options.Memory.FixedEpochs || !r.replicas.Load().AllKnown {
		return r.options.EpochBytesMax
	}
	return max(r.options.EpochBytesMax, epochSeriesBytes*r.live.Load())
}

// An epoch that ends for lack of memory holds at least so many percent of the limit. While
// writes wait, that age is enough.
const (
	crowdedPercentMin = 2
	crowdedAgeMin     = 3 * time.Second
)

// crowded reports whether the open epoch, with the series that it brought, holds half of what was
// left for it. The next epoch then has as much room while this one is flushed.
func (r *room) crowded(e *view.OpenEpoch) bool {
	own := e.Bytes() + e.IndexBytes.Load()
	awaited := r.strain.waiting.Load() > 0
	if own < r.part(crowdedPercentMin) {
		return awaited && r.options.Now().Sub(e.Opened) >= crowdedAgeMin
	}
	if r.yielding.Load() && e.IndexBytes.Load() >= r.part(yieldPercentMin) {
		return true
	}
	return awaited && r.tight() || own >= r.part(knownPercent)-r.lasting()-e.Bytes()
}

// endsEarly is crowded for the one who freezes epochs. Behind a frozen epoch, another one would
// only lengthen the backlog.
func (r *room) endsEarly(e *view.OpenEpoch) bool {
	if !r.crowded(e) || r.current.Frozen() > 0 {
		return false
	}
	now := r.options.Now()
	r.strain.endedEarly.Store(&now)
	e.Crowded.Store(true)
	return true
}
