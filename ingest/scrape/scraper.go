package scrape

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/storage"
	"golang.org/x/time/rate"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/ingest/scrape/discoveries"
	"github.com/varve-db/varve/internal/filesd"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
)

// Appender stores batches; it returns when a batch is durable.
type Appender interface {
	Append(ctx context.Context, tenant series.TenantID, b *series.Batch) (series.Outcome, error)
}

// Options tune a Scraper. The zero value works.
type Options struct {
	// Tenant owns what is scraped.
	Tenant series.TenantID
	// LabelRules are what label sets are held to; a scrape that breaks one fails.
	LabelRules series.LabelRules
	// Label is added, after metric_relabel_configs, to each series that lacks it, unless it has no name.
	Label labels.Label
	// Stored returns the labels under which a series is stored, and whether it is,
	// where the Appender changes them. The default is that it does not.
	Stored func(ls series.Labels) (series.Labels, bool)
	// Recovered returns once the storage can be read. The default is that it always can.
	Recovered func(ctx context.Context) error
	// Numbers returns what tells the numbers of the Tenant's series in the storage, or nil if
	// nothing does at present. The default is nil: all batches have labels.
	Numbers func() Numbers
	// Marks returns where the series varve_scraped_target go, or nil while none are wanted. That Appender must not
	// relabel. Marks may be nil.
	Marks func() Appender
	// Features are all off by default.
	Features Features
	// UpdateInterval is how long changes of targets are gathered before they take
	// effect; default 1 s.
	UpdateInterval time.Duration

	// Group says while this node scrapes: three nodes with one configuration would do it three
	// times. The default is always.
	Group lead.Group
	// Working returns the shards that share the targets, and a channel that is closed when they may
	// have changed. This node scrapes those that fall to Shard. It is nil on a single node.
	Working func() ([]placement.Number, <-chan struct{})
	Shard   placement.Number
	// Lookback is how long queries find a series that has no stale marker. Only Unended uses it.
	Lookback time.Duration
	// Host decides when in its interval a target is scraped. Nodes with the same one keep the
	// instants when they take over. The default is the machine's name.
	Host string

	// Yielding names the jobs of the Config that drop a target whose URL an added job has.
	Yielding []string

	// Refused is told what a stored scrape lost. The target is its URL without parameters. It may be nil.
	Refused func(job, target string, lost series.Refusals)

	// Pool is charged for what targets keep between their scrapes, and bounds their growth. Memory is charged
	// for the running scrapes. Both may be nil.
	Pool   *memory.Pool
	Memory *memory.Account

	// UserAgent is sent to targets. The default is that of Prometheus's library, which has no version.
	UserAgent string
	// HTTP changes the clients for targets, for example how they dial.
	HTTP []commonconfig.HTTPClientOption

	Log        *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	if o.Stored == nil {
		o.Stored = func(ls series.Labels) (series.Labels, bool) { return ls, true }
	}
	if o.Recovered == nil {
		o.Recovered = func(context.Context) error { return nil }
	}
	if o.Numbers == nil {
		o.Numbers = func() Numbers { return nil }
	}
	if o.UpdateInterval == 0 {
		o.UpdateInterval = time.Second
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	return o
}

// Scraper scrapes what its Config says while Run runs.
type Scraper struct {
	to      Appender
	stored  storage.Queryable
	options Options
	metrics *metrics
	refused *rate.Limiter

	newest     *newestTable
	refusals   *refusedByTarget
	lateWindow atomic.Int64 // milliseconds; see Config.AcceptLate

	discoveryErrors  discoveryErrors
	jobErrors        jobErrors
	files            *filesd.Status
	discoveryMetrics func() (*discovery.SDMetrics, error)

	added addedJobs
	urls  *urlClaims
	// otherFailures is set by CountFailures.
	otherFailures atomic.Pointer[func(Cause) int]

	working atomic.Pointer[[]placement.Number] // only Run changes it
	initial Config
	changes chan change
	ended   chan struct{} // closed when Run has returned
	live    atomic.Pointer[session]

	loops   atomic.Int64 // that scrape
	unended atomic.Int64
	memory  *reused
}

// reused is the memory that the scrapes of all targets share.
type reused struct {
	room         *room
	metadata     interner
	transactions sync.Pool // *transaction
	// spare outlives garbage collections, which empty the pool between two scrapes.
	spare atomic.Pointer[transaction]
}

// change is a Config to be applied; done receives the outcome.
type change struct {
	config Config
	done   chan error
}

// New returns a Scraper that starts with config, writes to to, and looks for
// newer samples in stored, which reads what to has written.
func New(to Appender, stored storage.Queryable, config Config, o Options) *Scraper {
	o = o.withDefaults()
	s := &Scraper{
		to: to, stored: stored, options: o, metrics: newMetrics(o.Registerer), initial: config,
		refused: rate.NewLimiter(rate.Every(complaintEvery), 1),
		changes: make(chan change), ended: make(chan struct{}),
		newest: newNewestTable(time.Now(), o.Pool), refusals: newRefusedByTarget(), files: filesd.NewStatus(o.Registerer),
		added: addedJobs{changed: make(chan struct{}, 1), wanted: map[string]*AddedJob{}, dirty: map[string]bool{}},
		urls:  newURLClaims(),
	}
	s.working.Store(new([]placement.Number))
	s.discoveryErrors.failed, s.discoveryErrors.second = map[*watched]discoveryError{}, o.UpdateInterval
	s.registerFailures()
	s.memory = &reused{room: newRoom(o.Pool, o.Memory)}
	s.memory.transactions.New = func() any { return &transaction{scraper: s} }
	s.discoveryMetrics = sync.OnceValues(func() (*discovery.SDMetrics, error) {
		discoveries.RouteLogs(o.Log) // before any discovery starts
		metrics, err := discovery.CreateAndRegisterSDMetrics(o.Registerer)
		if err != nil {
			return nil, err
		}
		return metrics, s.files.Install(metrics)
	})
	return s
}

// DiscoveryMetrics returns the metrics of service discovery, which the first call
// registers. A registry holds one set, so the discovery of Alertmanagers shares it.
func (s *Scraper) DiscoveryMetrics() (*discovery.SDMetrics, error) { return s.discoveryMetrics() }

// ErrStopped means that Run has returned, or that its context ended.
var ErrStopped = errors.New("scraping has stopped")

// Apply makes config the one that is scraped by, once Run runs. Jobs that it
// does not change go on undisturbed.
func (s *Scraper) Apply(ctx context.Context, config Config) error {
	c := change{config, make(chan error, 1)}
	select {
	case s.changes <- c:
		return <-c.done
	case <-s.ended:
		return ErrStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

// StoredChanged must be called when Options.Stored begins to give other answers.
func (s *Scraper) StoredChanged() { s.newest.forget(time.Now()) }

// Unended counts the targets that this node scrapes, or whose stale markers it has yet to write.
// It leaves out targets whose series end by the lookback before a marker is due.
func (s *Scraper) Unended() int { return int(s.unended.Load()) }

// Run scrapes until ctx ends, and returns when no scrape is under way any more.
// Like Prometheus it leaves no stale markers then: whoever starts again goes on
// with the same series. It must be called once.
func (s *Scraper) Run(ctx context.Context) error {
	defer close(s.ended)
	defer s.metrics.unstored.Watch(ctx, "storing of scrapes")()
	group := cmp.Or(s.options.Group, lead.Alone)
	view := group.View()
	reshared := s.share()
	wanted := s.initial
	active := view.Here
	apply := func(c Config) error {
		wanted = c
		return s.apply(ctx, c, active)
	}
	defer func() {
		if running := s.live.Load(); running != nil {
			running.stop()
		}
	}()
	if err := apply(s.initial); err != nil {
		return fmt.Errorf("apply the scrape configuration: %w", err)
	}
	sweep := time.NewTicker(sweepEvery)
	defer sweep.Stop()
	retry := time.NewTicker(retryUpdates * s.options.UpdateInterval)
	defer retry.Stop()
	for {
		var updates <-chan targetSets
		running := s.live.Load()
		if running != nil {
			updates = running.found.SyncCh()
		}
		select {
		case <-ctx.Done():
			return nil
		case sets, open := <-updates:
			if !open { // ctx has ended
				return nil
			}
			running.update(sets)
		case <-retry.C:
			if running != nil && s.jobErrors.unbuilt() { // a certificate may have been mounted since
				running.update(running.sets)
			}
		case <-s.added.changed:
			s.followAdded(ctx, wanted, active)
		case <-s.urls.changed:
			running.updateYielding() // Only the jobs of a session claim URLs.
		case <-sweep.C:
			s.sweep()
		case <-view.Changed:
			view = group.View()
			if view.Here != active {
				active = view.Here
				s.newest.forget(time.Now())
				if err := apply(wanted); err != nil {
					s.options.Log.Error("scrape configuration not applied", "error", err)
				}
			}
		case <-reshared:
			reshared = s.share()
		case c := <-s.changes:
			c.done <- apply(c.config)
		}
	}
}

// share follows the shards that share the targets. The channel is closed when it is due again.
func (s *Scraper) share() <-chan struct{} {
	if s.options.Working == nil {
		return nil
	}
	working, changed := s.options.Working()
	if slices.Equal(working, *s.working.Load()) {
		return changed
	}
	s.working.Store(&working)
	if running := s.live.Load(); running != nil {
		s.newest.forget(time.Now()) // another shard may have scraped a target that comes back
		for _, r := range running.added.Load().list() {
			sleep.Wake(r.wake)
		}
		running.update(running.sets)
	}
	return changed
}

// keeps reports whether a target falls to this node's shard. Targets whose series get the same
// labels fall to one shard, whose table keeps their samples in order.
func (s *Scraper) keeps(target *scrape.Target, builder *labels.Builder) bool {
	return s.options.Working == nil || placement.Pick(*s.working.Load(), labels.StableHash(target.Labels(builder))) == s.options.Shard
}

// apply begins the session once there is something to scrape. active says that this node scrapes.
func (s *Scraper) apply(ctx context.Context, c Config, active bool) (err error) {
	s.lateWindow.Store(c.lateWindow().Milliseconds())
	if !active {
		c = Config{} // the node that is has its own
	}
	running := s.live.Load()
	if running == nil {
		if !c.scrapes() && (!active || !s.HasAdded()) {
			return nil
		}
		if running, err = s.begin(ctx); err != nil {
			return err
		}
		s.live.Store(running)
	}
	defer running.applyAdded(ctx, active) // They need the session's seed.
	return running.apply(c)
}

// followAdded applies the changes of added jobs. The first of them may have to begin the session.
func (s *Scraper) followAdded(ctx context.Context, c Config, active bool) {
	if running := s.live.Load(); running != nil {
		running.applyAdded(ctx, active)
		return
	}
	s.added.takeChanges(false) // A session begins with all jobs.
	if err := s.apply(ctx, c, active); err != nil {
		s.options.Log.Error("scrape configuration not applied", "error", err)
	}
}

// sweep forgets the series and targets that are not scraped any more.
func (s *Scraper) sweep() {
	s.newest.sweep()
	if m := s.live.Load(); m != nil {
		s.refusals.sweep(m.TargetsActive())
	}
}
