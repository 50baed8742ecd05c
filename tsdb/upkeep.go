package tsdb

import (
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/metadata"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/rollup"
	"github.com/varve-db/varve/tsdb/view"
)

// upkeep writes epochs out to partitions and keeps these: it merges their generations,
// makes windows of their samples, and removes what has expired, is deleted or dropped.
type upkeep struct {
	resources
	flushing
	sealing
	dropping
	eraser
	marks
	deletions deletions
	moves     moves
	stored    *read.Storage
	// downsampleMu lets one downsampling run at a time, and downsampling is how far that is.
	downsampleMu sleep.Mutex
	downsampling compact.Job
	// windows says which are to be made; downsampleRests is as sealRests.
	windows         *rollup.Wanted
	downsampleRests map[view.Partition]retryPause
}

// resources are what upkeep works with. Others use them too.
type resources struct {
	store     Store
	log       *slog.Logger
	now       func() time.Time
	width     time.Duration // of partitions
	epochs    *epochs       // to be flushed
	table     *index.Table
	current   *view.Current
	lifetimes *lifetime.InForce
	damages   *read.Damages
	metadata  *metadata.Table
	changes   *changeLogs
	metrics   *metrics
}

// flushing is what flushes keep from one to the next.
type flushing struct {
	flushMu     sleep.Mutex // one flush at a time
	generations openGenerations
	flushed     atomic.Uint64 // the last flushed epoch
	unsettled   bool          // the epoch flushed next may be stored already, by a flush that failed
	spared      sparing
}

// sealing is what seals keep from one to the next.
type sealing struct {
	sealMu    sleep.Mutex // one seal at a time
	lastSeal  map[view.Partition]time.Time
	sealRests map[view.Partition]retryPause           // those whose seal failed
	sealsSoon atomic.Pointer[map[view.Partition]bool] // see SealSoon
	// jobs is what seals, deletions and downsampling share; sealMu does not guard it.
	jobs compact.Env
	rows rowRemover
}

// dropping guards what drops take away.
type dropping struct {
	dropMu  sync.Mutex // the horizon stands still while it is held
	horizon horizon    // samples before it are gone
	erasing bool       // a deletion is under way
}

// open makes what jobs share. Times and facts are of generations that may be removed.
func (u *upkeep) open(r resources, readable *read.Storage, o *Options) {
	u.resources, u.deletions.store = r, r.store
	u.deletions.expected = math.MinInt64
	u.lastSeal = map[view.Partition]time.Time{}
	u.sealRests = map[view.Partition]retryPause{}
	u.downsampleRests = map[view.Partition]retryPause{}
	u.downsampleMu = make(sleep.Mutex, 1)
	u.sealMu = make(sleep.Mutex, 1)
	u.flushMu = make(sleep.Mutex, 1)
	u.windows = rollup.NewWanted(r.lifetimes, r.width)
	u.moves.floor.Store(math.MinInt64)
	u.stored = readable
	readable.Promised = u.windows.Promised
	u.rows = rowRemover{
		store: r.store, log: r.log, times: readable.Times, facts: readable.Facts, summaries: readable.Summaries,
		sealsWanted: &u.jobs.Wanted,
	}
	if disk, ok := r.store.Disk().(borderedDisk); ok {
		disk.EndTablesAt(func(key []byte) []byte { return nextBorder(r.current, key) })
	}
	e := &u.jobs
	e.Store, e.Log, e.Now, e.Pause = r.store, r.log, r.now, o.Yield
	e.Budget = r.jobBudget(o.Memory)
	e.Ended = func() error {
		if r.epochs.closed.Load() {
			return ErrClosed
		}
		return nil
	}
	e.Incomplete = func() { r.metrics.seals.incomplete.Inc() }
}
