package persist

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/keys/persist/journal"
	"github.com/varve-db/varve/keys/redisdb"
	"github.com/varve-db/varve/keys/redisdb/rows"
	"github.com/varve-db/varve/kv"
)

const (
	// DatabasesMax bounds the databases of a Set.
	DatabasesMax = 256
	// Internal is the number of a database that clients cannot select. It never evicts, and
	// its durability is Always.
	Internal = -1

	// Cluster stands for the Redis Cluster database in Name.
	Cluster = DatabasesMax

	databasesDefault = 16

	segmentBytesMin, segmentBytesMax = 4 << 20, 64 << 20
	segmentShare                     = 8 // of MaxMemory
	// A checkpoint holds its segment about twice, outside MaxMemory.
	segmentOtherShare = 24 // of OtherMemory
)

// Replicas commits the log on a majority of a cluster's nodes, during one term of leadership.
type Replicas interface {
	// Commit applies batch to the stores of all nodes. An empty one confirms the leadership.
	Commit(ctx context.Context, batch *kv.Batch) error
	// Room returns an error while too many disks are full.
	Room() error
}

// Options tune a Set. The zero value works.
type Options struct {
	// Policies has an element for each database. The default is 16 zero policies.
	Policies []Policy
	// Named has the keyspaces that Declare would add.
	Named map[string]Policy
	// Cluster is the policy of the Redis Cluster database, whose number in the Set is Databases(). Nil: there is none.
	Cluster *Policy
	// MaxMemory bounds all databases together; 0: no limit.
	MaxMemory int64
	// OtherMemory is what the node has beside MaxMemory; 0: plenty.
	OtherMemory int64
	// SegmentBytes is the size of the log that starts a checkpoint, and bounds the memory of
	// one. The default follows from MaxMemory and OtherMemory.
	SegmentBytes int64
	// Replicas is nil on a single node.
	Replicas Replicas
	// TailFiles are two empty files, with which EverySec on a single node survives the death of
	// the process: see journal.Tail and Recover. Without them that is like a power cut.
	TailFiles [2]io.WriterAt
	// Rest is called when much was written, the writers pause, and the log is folded. It is also
	// called before and after the rows of a large record are stored. It may be nil.
	Rest func(context.Context)
	// Counters may be shared by successive Sets.
	Counters *Counters
	Now      func() time.Time
	Random   func() uint64
	Log      *slog.Logger

	repairs repairQueue // of the Set that checkpoints
	disk    kv.Disk     // takes doubted rows; nil in Digest

	largeElements int // see redisdb.Options; tests lower it
}

func (o Options) withDefaults() Options {
	if len(o.Policies) == 0 {
		o.Policies = make([]Policy, databasesDefault)
	}
	if o.SegmentBytes == 0 {
		share := min(cmp.Or(o.MaxMemory/segmentShare, segmentBytesMax), cmp.Or(o.OtherMemory/segmentOtherShare, segmentBytesMax))
		o.SegmentBytes = min(max(share, segmentBytesMin), segmentBytesMax)
	}
	if o.Counters == nil {
		o.Counters = &Counters{}
	}
	if o.Rest == nil {
		o.Rest = func(context.Context) {}
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Random == nil {
		o.Random = rand.Uint64
	}
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

// Set is the databases of a node, with one lock and one log.
type Set struct {
	options Options
	store   kv.Store
	log     *journal.Writer
	target  logTarget
	backlog backlog
	loaded  chan struct{}
	full    atomic.Pointer[error] // why data may not grow
	status  atomic.Pointer[[]Keyspace]
	savedAt atomic.Int64 // Unix milliseconds

	inherited *inheritance

	stop    context.CancelCauseFunc
	cause   func() error
	running sync.WaitGroup
	closed  sync.Once

	mu          sync.Mutex
	databases   []*database // Internal, those that clients select, the named ones, which begin with Options.Cluster
	numbered    int         // how many of them keep their number
	hold        hold
	afterExpiry func()
}

// database is a keyspace under its number.
type database struct {
	location
	source    *rows.Source
	db        *redisdb.DB
	policy    Policy
	eviction  redisdb.Eviction
	usedBytes int64            // at the last division of memory
	removedAt journal.Position // of a named keyspace that waits for its last checkpoint
}

// Open returns the databases in store, before their keys are loaded. Close ends its goroutines.
func Open(store kv.Store, o Options) (*Set, error) {
	s, err := open(store, o.withDefaults())
	if err != nil {
		return nil, fmt.Errorf("open the memory keyspaces: %w", err)
	}
	return s, nil
}

func open(store kv.Store, o Options) (*Set, error) {
	if len(o.Policies) > DatabasesMax {
		return nil, fmt.Errorf("%d databases, the limit is %d", len(o.Policies), DatabasesMax)
	}
	o.disk = store.Disk()
	s := &Set{options: o, store: store, loaded: make(chan struct{})}
	err := s.inherit()
	last := s.inherited.log
	s.options.repairs = make(repairQueue, repairsMax)
	s.backlog.init()
	if err == nil {
		err = s.attach()
	}
	if err == nil {
		err = s.SetPolicies(o.Policies)
	}
	for _, name := range slices.Sorted(maps.Keys(o.Named)) {
		if err == nil {
			err = s.Declare(name, o.Named[name])
		}
	}
	ctx, stop := context.WithCancelCause(context.Background())
	s.stop, s.cause = stop, func() error { return context.Cause(ctx) }
	if err == nil {
		err = s.openLog(ctx, last)
	}
	if err != nil {
		s.Stop()
		s.inherited.endPreviews(err)
		s.closeDatabases()
		return nil, err
	}
	s.hold.stamp = redisdb.Stamp{Now: last.Mark.Stamp, Seed: o.Random()}
	s.savedAt.Store(o.Now().UnixMilli())
	s.checkRoom()
	s.publishLocked()
	for _, job := range []func(context.Context){s.runLoading, s.runExpiry, s.runSyncs, s.runCheckpoints} {
		s.running.Go(func() { job(ctx) })
	}
	return s, nil
}

// attach creates the databases on top of their rows.
func (s *Set) attach() error {
	o := &s.options
	ids, err := readCatalog(s.inherited.catalog, o.damaged)
	if err != nil {
		return err
	}
	s.warnOfHidden(ids)
	ids = append([]uint32{internalID}, ids...)
	for i, policy := range append([]Policy{{Durability: Always}}, o.Policies...) {
		d, err := s.newDatabase(location{id: ids[i]}, policy)
		if err != nil {
			return err
		}
		s.databases = append(s.databases, d)
	}
	if o.Cluster != nil {
		err = s.Declare(clusterKeyspace, *o.Cluster)
	}
	s.numbered = len(s.databases)
	return err
}

// Databases returns the number of databases that clients can select.
func (s *Set) Databases() int { return len(s.options.Policies) }

// Loaded is closed once all stored keys are in memory, or the Set has stopped.
func (s *Set) Loaded() <-chan struct{} { return s.loaded }

// Err returns why the Set has stopped. Its memory may then be ahead of the log for good, so the
// owner has to close it and open another.
func (s *Set) Err() error { return s.cause() }

// Stop ends the background work, and fails the calls that wait for other nodes.
func (s *Set) Stop() { s.stop(kv.ErrClosed) }

// Close syncs the log and frees the memory. It may be called twice.
func (s *Set) Close() (err error) {
	s.closed.Do(func() {
		s.Stop()
		s.running.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.hold.abandoned {
			err = s.target.Sync()
		} else if s.options.Replicas == nil {
			err = s.Save()
		}
		s.log.Close(kv.ErrClosed)
		s.closeDatabases()
	})
	return err
}

func (s *Set) closeDatabases() {
	for _, d := range s.databases {
		d.db.Close()
	}
}

func (s *Set) database(n int) *database { return s.databases[n-Internal] }

func (s *Set) selectable() []*database { return s.databases[1 : 1+s.Databases()] }

// limited returns the databases that Options.MaxMemory bounds.
func (s *Set) limited() []*database { return s.databases[1:] }
