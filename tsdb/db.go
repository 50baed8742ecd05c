package tsdb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/metadata"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// What callers branch on.
var (
	// ErrBacklog means that flushing is so far behind that appends must wait:
	// try again later.
	ErrBacklog = errors.New("too many samples wait to be flushed")
	// ErrClosed means that the database is closed.
	ErrClosed = view.ErrClosed
	// ErrRecovering means that what is asked for depends on what the log holds,
	// which is still being read: try again later.
	ErrRecovering = errors.New("the log is still being replayed")
)

// Options tune a DB. Zero fields mean the defaults.
type Options struct {
	// Now is the clock; the default is time.Now.
	Now func() time.Time
	// Random returns random bits, for the node's identity and for hashing; the
	// default is seeded from the clock.
	Random func() uint64
	// Log receives events; the default drops them.
	Log *slog.Logger
	// Registerer receives the metrics; nil means none.
	Registerer prometheus.Registerer

	// Width is a partition's window; it must divide a day or be a multiple of
	// one. Default 24 h.
	Width time.Duration
	// Retention is how far back samples are accepted and read, until SetLifetimes
	// says more; 0 means for ever.
	Retention time.Duration
	// AheadMax is how far ahead of the clock a sample may be. Default 10 min.
	AheadMax time.Duration
	// EpochAgeMax and EpochBytesMax say when an epoch is frozen to be flushed.
	// Defaults 10 min and 256 MiB. One whose samples come much faster than the
	// clock goes is frozen earlier. With a Memory.Pool the size follows the live series.
	EpochAgeMax   time.Duration
	EpochBytesMax int64
	// EpochPartitionsMax bounds the old partitions that one epoch may touch, those
	// that ended more than their width ago. Default 4,000: a backfill of whole series
	// over more partitions takes a flush for each request.
	EpochPartitionsMax int
	// BacklogMax bounds the frozen epochs that wait to be flushed; beyond it
	// Append returns ErrBacklog. Those that wait for a deletion count by their size. Default 4.
	BacklogMax int
	// CompressLog compresses large records of the database's own log. Records of a shared
	// log stay plain.
	CompressLog bool
	// CompressStarts does so only for large batches with start timestamps.
	CompressStarts bool
	// Memory bounds the series and the jobs.
	Memory Memory
	// Quota bounds the series of tenants; nil: nothing does.
	Quota Quota
	// Shared is the log that replicas have in common; nil: the database keeps one of its own.
	Shared SharedLog
	// LogHold returns the oldest epoch that the database's own log has to keep for a reader, also when it is
	// flushed. It is asked at the start, after each flush, and each second while it holds one. Nil holds none.
	LogHold func() uint64
	// Journal has flushes and deletions noted, for WrittenSince and Erased.
	Journal bool
	// LateWrites has the flushes of old samples noted, for DB.LateWrites.
	LateWrites bool
	// MapVersion returns the version of the map of shards when an epoch opens; nil: it is 0.
	MapVersion func() uint64
	// Yield is called by work that nobody waits for, such as seals that are due,
	// every few milliseconds. It may pause for queries that run meanwhile, some
	// milliseconds at a time: a seal waits no longer than it works. Its error
	// ends the work. The default goes on at once.
	Yield func(ctx context.Context) error
}

func (o Options) withDefaults() Options {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Random == nil {
		state := uint64(o.Now().UnixNano())
		o.Random = func() uint64 { // SplitMix64 (Steele et al., OOPSLA 2014)
			z := atomic.AddUint64(&state, 0x9e3779b97f4a7c15)
			z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
			z = (z ^ z>>27) * 0x94d049bb133111eb
			return z ^ z>>31
		}
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Width == 0 {
		o.Width = 24 * time.Hour
	}
	if o.AheadMax == 0 {
		o.AheadMax = 10 * time.Minute
	}
	if o.EpochAgeMax == 0 {
		o.EpochAgeMax = 10 * time.Minute
	}
	if o.EpochBytesMax == 0 {
		o.EpochBytesMax = 256 << 20
	}
	if o.EpochPartitionsMax == 0 {
		o.EpochPartitionsMax = 4000
	}
	if o.BacklogMax == 0 {
		o.BacklogMax = 4
	}
	return o
}

// Store is what a DB needs of its keyspace.
type Store interface {
	kv.Store
	kv.Ingester
	kv.Exciser
}

// DB is one node's time series. It takes batches and gives out queriers; what it embeds does
// the rest.
type DB struct {
	options   Options
	store     Store
	log       *slog.Logger
	metrics   *metrics
	table     *index.Table      // series in memory
	current   *view.Current     // what new readers see
	lifetimes *lifetime.InForce // how far back samples are accepted and read
	metadata  *metadata.Table
	readable  read.Storage
	changeLogs

	settings
	clocks
	epochs
	upkeep
	follower
	catalog

	// recordBytes bounds the records of a shared log.
	recordBytes int
	appends     appendsWaiting
}

// appendsWaiting is where appends wait for each other.
type appendsWaiting struct {
	roomMu   sync.Mutex // see admitNext
	gatherer gatherer
	blame    *blaming
	onFull   atomic.Pointer[func(oldest int64)]
}

// clocks order the records of the log.
type clocks struct {
	now     func() time.Time
	counter atomic.Uint64 // of log records, per incarnation
	clock   atomic.Uint64 // hybrid logical clock of the last record
}

// Open opens the database in store, with all that its log holds.
func Open(ctx context.Context, store kv.Store, o Options) (*DB, error) {
	db, err := Start(ctx, store, o)
	if err != nil {
		return nil, err
	}
	if err := db.Recovered(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("open database: %w", err), db.Close())
	}
	return db, nil
}

// Start opens the database in store for appends. What its log holds is recovered
// meanwhile, unless ctx ends before: queriers and flushes wait for that, and so does
// Recovered.
func Start(ctx context.Context, store kv.Store, o Options) (*DB, error) {
	o = o.withDefaults()
	full, ok := store.(Store)
	if !ok {
		return nil, fmt.Errorf("open database: the store %T cannot ingest tables or excise spans", store)
	}
	if day := 24 * time.Hour; o.Width < time.Minute || o.Width%time.Millisecond != 0 || o.Width < day && day%o.Width != 0 || o.Width > day && o.Width%day != 0 {
		return nil, fmt.Errorf("open database: the partition width %s neither divides a day nor is a multiple of one", o.Width)
	}
	db := &DB{
		options: o, store: full, log: o.Log, metrics: newMetrics(o.Registerer), recordBytes: recordBytesMax,
		table:     index.New(index.Options{Seed: o.Random(), Now: o.Now}),
		lifetimes: lifetime.NewInForce(o.Now),
		settings:  settings{store: full, log: o.Log},
		clocks:    clocks{now: o.Now},
	}
	db.assemble()
	db.SetRetention(o.Retention)
	db.metrics.observe(db)
	if err := db.recover(ctx); err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	return db, nil
}

// assemble gives the parts of the database to each other.
func (db *DB) assemble() {
	db.current, db.damages = view.NewCurrent(&db.rows), read.NewDamages(db.log, db.metDamage)
	db.epochs.store, db.epochs.options, db.epochs.current = db.store, &db.options, db.current
	db.room.connect(&db.options, db.table, db.current)
	db.recovery.done, db.wake = make(chan struct{}), make(chan struct{}, 1)
	db.metadata = metadata.New(db.store, db.table, db.current, db.log, func() bool { return !db.recovering() })
	db.metadata.ChargeTo(db.options.Memory.Pool)
	db.openReading()
	db.upkeep.open(resources{
		store: db.store, log: db.log, now: db.options.Now, width: db.options.Width,
		epochs: &db.epochs, table: db.table, current: db.current, lifetimes: db.lifetimes, damages: db.damages,
		metadata: db.metadata, changes: &db.changeLogs, metrics: db.metrics,
	}, &db.readable, &db.options)
	db.follower = follower{epochs: &db.epochs, upkeep: &db.upkeep, table: db.table, metadata: db.metadata, changes: &db.changeLogs}
	db.appends.blame = newBlaming(db)
	db.follower.registered.blame = db.appends.blame
	db.catalog.readable = &db.readable
}

// Close waits for appends, flushes, seals and drops under way and releases memory. What is
// in the log and not flushed is recovered by the next Open. The store stays open.
func (db *DB) Close() error {
	if db.closed.Swap(true) {
		return nil
	}
	db.recovery.cancel()
	<-db.recovery.done
	db.epochMu.Lock() // whoever entered an epoch has done so, and no epoch opens any more
	v, err := db.current.Acquire()
	db.epochMu.Unlock()
	if err != nil {
		return err
	}
	for _, e := range v.Epochs {
		e.Active.Wait()
	}
	db.current.Release(v)
	db.downsampleMu.Lock() // a job under way sees that the database is closed
	defer db.downsampleMu.Unlock()
	db.sealMu.Lock()
	defer db.sealMu.Unlock()
	db.flushMu.Lock()
	defer db.flushMu.Unlock()
	db.dropMu.Lock()
	defer db.dropMu.Unlock()
	db.current.Close()
	db.ChargeIndexTo(nil)
	db.room.close()
	db.metrics.with.Unregister()
	return nil
}

// ChargeIndexTo charges to use what the index of series in memory keeps of matchers and label
// searches, and the summaries of sealed generations.
func (db *DB) ChargeIndexTo(use *memory.Use) {
	db.table.ChargeTo(use)
	db.readable.Summaries.ChargeTo(use)
}

// Run freezes and flushes epochs as they fall due, until ctx ends.
func (db *DB) Run(ctx context.Context) error {
	tick := time.NewTicker(min(time.Second, db.options.EpochAgeMax))
	defer tick.Stop()
	for sleep.OnEither(ctx, tick.C, db.wake) {
		err := health.RunJob(ctx, "flushes", health.Long, db.Step)
		if err != nil && ctx.Err() == nil {
			db.log.Error("flush failed", "error", err)
			sleep.For(ctx, 5*time.Second)
		}
	}
	return nil
}

// Step does what is due at the present time of the clock: it freezes the epoch
// if it is old, large, ahead of the clock or short of memory, and flushes what is frozen.
// Once the epoch is half way there, the flushed one before it is let go.
func (db *DB) Step(ctx context.Context) error {
	open := db.epochs.open()
	if db.room.charge(); db.room.tight() && !db.recovering() {
		db.flushMu.Lock()
		db.makeRoom()
		db.flushMu.Unlock()
	}
	if open.Sequence.Load() > 0 {
		ageMax, bytesMax := db.options.EpochAgeMax, db.room.epochBytesMax()
		switch state := db.stateOf(open, db.options.Now()); {
		case (db.room.endsEarly(open, db.log) || state.due(ageMax, bytesMax)) && !db.turnWaits(): // or it waits for the flush below
			if err := db.freeze(ctx); err != nil && !errors.Is(err, ErrFollowing) {
				return err
			}
		case state.halfway(ageMax, bytesMax):
			db.flushMu.Lock()
			db.letFlushedGo()
			db.flushMu.Unlock()
		}
	}
	err := db.flushFrozen(ctx)
	db.metrics.failing.flush.Set(metric.OneIf(err != nil))
	return err
}
