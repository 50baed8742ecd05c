package document

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/spill"
	"github.com/varve-db/varve/keys/document/collation"
	"github.com/varve-db/varve/keys/document/expr"
	"github.com/varve-db/varve/keys/unit"
	"github.com/varve-db/varve/kv/changes"
	"github.com/varve-db/varve/kv/txn"
)

const (
	// cachedMax bounds the collections of which a node keeps something in memory.
	cachedMax = 4096
	// damageLoggedMax bounds the damaged rows that are logged. All are counted.
	damageLoggedMax = 100
)

// Options tunes a Store; the zero value works.
type Options struct {
	Now func() time.Time
	// Random is for $rand and $sample. It returns numbers in [0, 1), also to several goroutines.
	Random     func() float64
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// SlowQuery is the time from which a query is listed as slow; the default is 100 ms.
	SlowQuery time.Duration
	// SortBytesMax bounds the memory of one sort or stage; the default is 64 MiB.
	SortBytesMax int
	// Spill takes what sorts, groups and joins have beyond SortBytesMax; nil takes nothing.
	Spill *spill.Disk
	// CacheBytes tells the planner how many bytes of rows the store keeps in memory; 0 means all.
	CacheBytes int64
	// Memory is charged for what sorts, stages and Distinct hold; nil bounds nothing.
	Memory *memory.Use
	// ChangesAge and ChangesBytes bound the change stream of a collection; the defaults are
	// an hour and 64 MiB.
	ChangesAge   time.Duration
	ChangesBytes int64
	// Interval is how often Run looks for work; the default is 10 s.
	Interval time.Duration
	// GuardedNow is a clock that does not follow a jump ahead at once. No document or change expires before
	// it says so. The default is Now.
	GuardedNow func() time.Time
	// Group tells Run when this node leads; the default is lead.Alone.
	Group lead.Group
	// Units says which databases this shard serves; nil: all.
	Units *unit.Catalog
	// Everywhere is List in a cluster, which asks ListHere on each shard. It may be nil.
	Everywhere func(ctx context.Context, database string) ([]Collection, error)
}

// Store holds the collections of a node.
type Store struct {
	rows        *txn.Store
	options     Options
	tables      string // of new collations
	metrics     metrics
	slow        slowLog
	traffic     traffic
	spares      spares
	running     running
	claims      claims
	work        chan struct{} // wakes Run
	damage      atomic.Int64
	keepChanges atomic.Pointer[changes.Limits] // nil: those of options
	// evaluating holds the values of expressions outside of pipelines.
	evaluating *memory.Account
	// staged has the ids of the collections that $out is filling.
	staged sync.Map

	mu     sync.RWMutex
	caches map[string]*cache // by name
}

// New returns a Store on rows, which outlives it.
func New(rows *txn.Store, options Options) *Store {
	if options.Now == nil {
		options.Now = time.Now
	}
	if options.GuardedNow == nil {
		options.GuardedNow = options.Now
	}
	if options.Random == nil {
		options.Random = rand.Float64
	}
	options.Logger = cmp.Or(options.Logger, slog.New(slog.DiscardHandler))
	options.SlowQuery = cmp.Or(options.SlowQuery, 100*time.Millisecond)
	options.SortBytesMax = cmp.Or(options.SortBytesMax, 64<<20)
	options.ChangesAge = cmp.Or(options.ChangesAge, time.Hour)
	options.ChangesBytes = cmp.Or(options.ChangesBytes, 64<<20)
	options.Group = cmp.Or(options.Group, lead.Alone)
	options.Interval = cmp.Or(options.Interval, 10*time.Second)
	s := &Store{
		rows: rows, options: options, tables: collation.Tables, metrics: newMetrics(options.Registerer),
		work: make(chan struct{}, 1), caches: map[string]*cache{}, evaluating: options.Memory.Lasting(),
	}
	rows.Observe(s.traffic.observe)
	return s
}

func (s *Store) scope(interrupted func() error) expr.Scope {
	return expr.Scope{Now: s.options.Now(), Random: s.options.Random, Interrupted: interrupted, Hold: s.holdAtOnce}
}

func (s *Store) damaged(key []byte, err error) {
	s.metrics.damaged.Inc()
	if s.damage.Add(1) <= damageLoggedMax {
		s.options.Logger.Error("a row of a collection is damaged", "key", fmt.Sprintf("%.128q", key), "error", err)
	}
}

// above returns the clock's microseconds, or the number after last if that is greater. Such
// numbers do not repeat even when last was lost.
func (s *Store) above(last uint64) uint64 {
	return max(last+1, uint64(max(s.options.Now().UnixMicro(), 0)))
}

// SlowFrom returns the time from which a query is listed as slow.
func (s *Store) SlowFrom() time.Duration { return s.options.SlowQuery }
