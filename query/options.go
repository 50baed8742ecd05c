package query

import (
	"cmp"
	"log/slog"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/query/plan"
)

// Options tune an Engine. The zero value works; a limit below zero means none.
type Options struct {
	// Timeout is the longest that a query may run; default 2 minutes.
	Timeout time.Duration
	// Lookback is how long a sample stands for its series; default 5 minutes.
	Lookback time.Duration
	// Coarsest bounds the windows that are read in place of samples; default
	// plan.Auto.
	Coarsest plan.Coarsest
	// SubqueryStep returns the step of subqueries that name none; default 1 minute.
	// Its result may change from query to query.
	SubqueryStep func() time.Duration

	// ConcurrentMax queries run together (default 20, at least one), QueueMax
	// more wait (default 500, none when below zero), each for at most QueueWait
	// (default 30 seconds).
	ConcurrentMax int
	QueueMax      int
	QueueWait     time.Duration
	// TurnsMax wide queries run together, beside those that pass them; default: the number of cores, at least two.
	// It is at most three quarters of ConcurrentMax. Below zero, wide queries need no turn.
	TurnsMax int

	// SamplesMax is how many samples a query may hold in memory; default 50 million.
	SamplesMax int
	// PointsMax is how many steps a range query may have; default 11,000.
	PointsMax int
	// SeriesMax is how many series one selector may read; default 5 million.
	SeriesMax int64
	// BytesMax is how many bytes of chunks a query may decode; default 4 GiB.
	BytesMax int64
	// TextMax is how many bytes a query's text may have; default 256 KiB.
	TextMax int
	// DepthMax is how deep a query may be nested; default 2,500.
	DepthMax int

	// Memory is what all requests share; nil bounds nothing but each for itself.
	Memory *memory.Budget
	// MemoryUse is what the engine charges; default: the use "queries" of Memory.
	MemoryUse *memory.Use

	// CacheBytes is how much memory results of range queries may take that are kept
	// for the next time; none by default. What took less than CacheCostMin and some
	// time for each point is not kept; default 1 millisecond, below zero all is.
	CacheBytes   int64
	CacheCostMin time.Duration

	// ParsedMax is how many recent queries stay parsed, default 512, and ParsedBytesMax how
	// long each may be, default 1 KiB.
	ParsedMax, ParsedBytesMax int

	// LedgerMax is how many entries the ledger of costs keeps; default 1,000, none below zero.
	LedgerMax int

	// NoExperimentalFunctions refuses what Prometheus calls experimental
	// functions and aggregations; NoPerStepStats refuses statistics per step.
	NoExperimentalFunctions bool
	NoPerStepStats          bool
	// Off in Prometheus unless asked for, and here.
	DelayedNameRemoval bool
	UseStartTimestamps bool
	FillModifiers      bool
	UnquotedUTF8Names  bool
	// Dialect is the language of Translate and Parse; default PromQL.
	Dialect string

	// ReferenceOnly evaluates everything on Prometheus's engine. Claims, if it is
	// not nil, says which subexpressions the columnar executor may take.
	ReferenceOnly bool
	Claims        func(parser.Expr) bool

	// FalseResets may be nil; see Engine.ForTenant.
	FalseResets *FalseResets

	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	o.Timeout = cmp.Or(o.Timeout, 2*time.Minute)
	o.Lookback = cmp.Or(o.Lookback, 5*time.Minute)
	o.ConcurrentMax = cmp.Or(o.ConcurrentMax, 20)
	o.QueueMax = cmp.Or(o.QueueMax, 500)
	o.QueueWait = cmp.Or(o.QueueWait, 30*time.Second)
	o.TurnsMax = cmp.Or(o.TurnsMax, max(runtime.GOMAXPROCS(0), 2))
	o.SamplesMax = cmp.Or(o.SamplesMax, 50_000_000)
	o.PointsMax = cmp.Or(o.PointsMax, 11_000)
	o.SeriesMax = cmp.Or(o.SeriesMax, 5_000_000)
	o.BytesMax = cmp.Or(o.BytesMax, 4<<30)
	o.TextMax = cmp.Or(o.TextMax, 256<<10)
	o.DepthMax = cmp.Or(o.DepthMax, 2500)
	o.CacheCostMin = cmp.Or(o.CacheCostMin, time.Millisecond)
	if o.SubqueryStep == nil {
		o.SubqueryStep = func() time.Duration { return time.Minute }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// outsideShare is the part of the requests' memory that those may hold which wait without a slot.
const outsideShare = 4

// newGate returns a gate with so many slots, at least one, for requests that charge use.
func (o Options) newGate(slots int, use *memory.Use) *gate {
	return &gate{gateLimits: gateLimits{
		slots: max(slots, 1), turns: min(max(o.TurnsMax, 0), max(slots*3/4, 1)),
		arrivalsMax: max(o.QueueMax, 0), wait: o.QueueWait, outsideBytesMax: use.Limit() / outsideShare,
	}}
}

func (o Options) parser() parser.Parser {
	return native.NewParser(parser.Options{
		EnableExperimentalFunctions: !o.NoExperimentalFunctions,
		EnableBinopFillModifiers:    o.FillModifiers,
		EnableUnquotedUTF8Names:     o.UnquotedUTF8Names,
	})
}
