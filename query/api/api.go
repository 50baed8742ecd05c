package api

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"regexp"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/reads"
	"github.com/varve-db/varve/query/watch"
	"github.com/varve-db/varve/series"
)

// Deps are what the API reads from. Engine and Queryable or Source must be there;
// what is nil of the rest makes its endpoints answer with nothing.
type Deps struct {
	// Source tells what a request may read, where there are several tenants; nil:
	// all read the same, which is in the fields of a Source below.
	Source func(*fasthttp.RequestCtx) Source
	// Deleter replaces that of the Source, also for an unknown tenant. It may be nil.
	Deleter func(*fasthttp.RequestCtx) Deleter
	// Archive returns a deletion's part in archived days, or nil if the server has no archive. It may be nil.
	Archive func(rc *fasthttp.RequestCtx, selectors [][]*labels.Matcher, mint, maxt int64) ArchiveDeletion
	// Undeleted returns a warning about the stores that a request's deletion does not reach, or "". It may be nil.
	Undeleted func(*fasthttp.RequestCtx) string
	Gaps      Gaps
	// Reads records which metrics are read. It needs Gaps.Tenants, and Views, which reads the queries of saved views.
	Reads *reads.Recorder
	Views func(ctx context.Context, tenant series.TenantID, read func(query string) (valid bool)) error
	// Obstructs returns a function that reports whether a querier made now has come to keep writes waiting. It may be nil.
	Obstructs func() func() bool

	Engine    *query.Engine
	Queryable storage.Queryable
	Exemplars storage.ExemplarQueryable
	// Metadata describes the family called metric, or all when it is empty. Less
	// than nothing means no limit.
	Metadata func(metric string, limit, limitPerMetric int) map[string][]series.Metadata
	// Cardinality counts what the storage's index holds.
	Cardinality func(ctx context.Context, limit int) (Cardinality, error)
	Runtime     func() (RuntimeInfo, error)
	// Scraping tells about targets; nil: there are none.
	Scraping Scraping
	// Alertmanagers tells where alerts go; nil: nowhere.
	Alertmanagers func() Alertmanagers
	// Rules tells about rules and alerts; nil: there are none.
	Rules Rules
	// Leaders tell about the targets and rules of all shards; nil: there is one.
	Leaders Leaders
	// Config returns the configuration in use as YAML, as far as a tenant may see it.
	Config func(series.TenantID) string
	// Flags returns the settings in force by name, likewise; nil: there are none.
	Flags func(series.TenantID) map[string]string
	// Now is the time that absent parameters mean; default time.Now.
	Now func() time.Time
}

// Options tune an API. The zero value works.
type Options struct {
	Build BuildInfo
	// CORSOrigin is matched by the origins that may read answers; nil allows all.
	CORSOrigin *regexp.Regexp
	// ExternalLabels returns the labels that are added to what federation and remote read give
	// away; nil: there are none. A request calls it once.
	ExternalLabels func() map[string]string
	// Features says, by category and name, what the rest of the server offers.
	Features map[string]map[string]bool

	// Replayer tries rules on past samples; nil: the server offers no replay.
	Replayer Replayer

	// ListMax is how many names, values or series an answer lists when the
	// request sets no limit; default 1 million.
	ListMax int
	// FormBytesMax bounds the form in a request's body; default 10 MiB.
	FormBytesMax int
	// ReadSamplesMax bounds the samples of an unstreamed remote read; default 50 million.
	ReadSamplesMax int
	// ReadFrameBytes is about how large a frame of a streamed one is; default 1 MiB.
	ReadFrameBytes int
	// BlockTimeout is how long a client may take for each block of an export or a streamed
	// remote read; 0 leaves all of it to the server's timeout of an answer.
	BlockTimeout time.Duration

	// Watch says when to look whether a client is still there.
	Watch      watch.Options
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	o.ListMax = cmp.Or(o.ListMax, 1_000_000)
	o.FormBytesMax = cmp.Or(o.FormBytesMax, 10<<20)
	o.ReadSamplesMax = cmp.Or(o.ReadSamplesMax, 50_000_000)
	o.ReadFrameBytes = cmp.Or(o.ReadFrameBytes, 1<<20)
	if o.ExternalLabels == nil {
		o.ExternalLabels = func() map[string]string { return nil }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}

// API answers HTTP requests about stored samples.
type API struct {
	deps    Deps
	options Options
	metrics *metrics
	buffers buffers
	watch   *watch.Watch

	mu      sync.Mutex
	closed  bool
	running map[*call]context.CancelCauseFunc
}

// New returns an API.
func New(deps Deps, options Options) *API {
	if deps.Now == nil {
		deps.Now = time.Now
	}
	if deps.Scraping == nil {
		deps.Scraping = nothing{}
	}
	o := options.withDefaults()
	return &API{deps: deps, options: o, metrics: newMetrics(o.Registerer), watch: watch.New(o.Watch), running: map[*call]context.CancelCauseFunc{}}
}

// errClosing is the cause of calls that Close cancels.
var errClosing = errors.New("the server is shutting down")

// Close cancels the calls that are running and refuses new ones. It may be called
// twice.
func (a *API) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	for _, cancel := range a.running {
		cancel(errClosing)
	}
}

func (a *API) enter(c *call, cancel context.CancelCauseFunc) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return &failure{kindUnavailable, errClosing}
	}
	a.running[c] = cancel
	return nil
}

func (a *API) leave(c *call) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.running, c)
}
