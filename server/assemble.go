package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/downsample"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/kv/txn"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// opened is a store with what stands on it directly.
type opened struct {
	common     *clustered // nil: the node is alone
	store      *pebblekv.Store
	known      *tenant.Registry
	db         *tsdb.DB
	values     kv.Store      // of the generic keyspaces
	replicated kv.Replicated // of values; nil on a single node
	origin     txn.Origin
	queries    *courtesy
	damage     *mending
}

// openStorage opens the store, as a member of the cluster if there is one. What was opened is
// closed again when a later step fails.
func openStorage(ctx context.Context, n *Node, c config.Config) (o opened, err error) {
	o.damage = newMending(n, c)
	if o.common, err = enterCluster(ctx, n, c, o.damage.queue); err != nil {
		return o, err
	}
	defer closeFailed(&err, o.common)
	defer o.common.mend(ctx, &err)
	if o.store, err = o.damage.openStore(ctx, c); err != nil {
		return o, err
	}
	defer closeFailed(&err, o.store)
	c = holdRetention(ctx, n, c, o.store)
	if o.common == nil {
		err = leaveCluster(ctx, n, c, o.store)
	} else {
		err = o.common.take(ctx, c, o.store)
	}
	if err != nil {
		return o, err
	}
	if o.origin, err = loadOrigin(n, c, o.store); err != nil {
		return o, err
	}
	c = o.common.obeyed(c)
	o.queries = &courtesy{}
	if o.known, err = openTenants(ctx, n, c, o.store, o.common); err != nil {
		return o, err
	}
	o.db, err = openDB(ctx, n, c, o.store, tsdb.Options{Yield: o.queries.yield, Quota: o.known, Shared: o.common.log()})
	if err != nil {
		return o, err
	}
	o.values, o.replicated, err = o.common.open(o.db, o.known, o.store)
	if err == nil {
		err = errors.Join(o.db.SetDownsampling(c.Downsample.List()), o.damage.watchAlone(&o))
	}
	if err != nil {
		err = errors.Join(err, o.common.stop(), o.db.Close())
	}
	return o, err
}

// close closes what was opened, after all that uses it.
func (o *opened) close() error {
	return errors.Join(o.db.Close(), o.store.Close(), o.common.Close())
}

// assembleStorage opens the store and builds, bottom-up, everything that stands
// on it.
func assembleStorage(ctx context.Context, n *Node) (*parts, error) {
	o, err := openStorage(ctx, n, n.Config())
	if err != nil {
		return nil, err
	}
	c := n.Config() // with the retention that the store holds
	common, store, known, db, queries := o.common, o.store, o.known, o.db, o.queries
	stored := appender{db, known}
	n.registry.MustRegister(tenant.NewCollector(known, db.SeriesByTenant))
	kept := newKeeping(ctx, n, o)
	relabeler := newRelabeler(n, c, stored)
	scraper := newScraper(n, c, relabeler, db, common.group(join.GroupSamples))
	shared := newMemory(n, c)
	alerts := newAlerting(n, c, o, scraper, shared)
	alerts.omitted.failures = scraper.Failures
	ruler := newRuling(n, c, o, shared, alerts)
	reads := newQueryAPI(n, c, shared, api.Deps{Source: source(db, common.deleter(db)), Scraping: newScraping(scraper), Alertmanagers: alerts.alertmanagers, Rules: ruler.Report})
	writes := ingest.New(door{relabeler, known, n.options.Now}, ingestOptions(n, c, shared, db))
	values := newValues(n, c, o, shared)
	flushes := job{"flushes", db.Run}
	operate := common.admin(newAdmin(n, c, db, store))
	p := &parts{
		writes:    writeRoutes(writes),
		senders:   append(common.jobs(flushes), job{"scrape", scraper.Run}, job{"pace", pace{n.resources.Cores}.run}),
		recovered: common.recovered(db),
		routes:    dataRoutes(operate, reads, queries),
		jobs:      []job{{"seals", db.RunSeals}, {"months", tsdb.NewMonths(db, kept.wantsMonths).Run}, {"downsampling", downsample.New(db, downsample.Options{Log: n.log}).Run}, {"retention", kept.forget.Run}},
		leave:     common.leave,
		cancel:    reads.Close,
		apply: func(c config.Config) error {
			known.SetLimits(c.Tenants.Limits)
			if err := kept.follow(c); err != nil {
				return err
			}
			return applyScraping(c, relabeler, scraper)
		},
		last: func(context.Context) error { return nil },
		close: func() error {
			reads.Close()
			stopped := common.stop()
			values.close()
			return errors.Join(stopped, o.close())
		},
	}
	p.routes = append(p.routes, n.removal(), memoryRoute(shared, n.registry), diskRoute(c.Storage.Path, store))
	p.routes = append(p.routes, kept.retentionRoutes()...)
	if common == nil {
		p.jobs = append(p.jobs, flushes)
	}
	p.writes, p.routes = common.share(p.writes), append(common.share(p.routes), kept.routes()...)
	o.damage.attach(p, o)
	alerts.attach(p)
	if err := values.attach(ctx, p, kept.forget.Believed); err != nil {
		return nil, errors.Join(err, p.close())
	}
	operate.save = values.redis.service.Save
	attachBackups(p, n, o, operate)
	ruler.attach(p)
	chargeBodies(shared, p.routes)
	if c.SelfScrape.Interval > 0 {
		scrape := newSelfScrape(n, c, common.sending(stored))
		scrape.instance = common.instance(scrape.instance)
		p.senders = append(p.senders, job{"self-scrape", scrape.run})
		if common != nil {
			return p, nil // the logs have ended by then
		}
		p.last = func(ctx context.Context) error { return scrape.end(ctx, n.options.Now()) }
	}
	return p, nil
}

// closeFailed closes what was opened if what followed has failed.
func closeFailed(err *error, opened io.Closer) {
	if *err != nil {
		*err = errors.Join(*err, opened.Close())
	}
}

func openStore(n *Node, c config.Config) (*pebblekv.Store, error) {
	if err := os.MkdirAll(c.Storage.Path, 0o750); err != nil {
		return nil, fmt.Errorf("make the data folder: %w", err)
	}
	reserve := int64(0) // found by the store
	switch r := c.Storage.DiskReserve; {
	case !r.Auto && r.Bytes == 0:
		reserve = -1 // none
	case !r.Auto:
		reserve = int64(r.Bytes)
	}
	return retain.OpenStore(filepath.Join(c.Storage.Path, config.StoreFolder), pebblekv.Options{
		Logger: n.log, Registerer: n.registry, Now: n.options.Now,
		MemoryBytes: int64(n.resources.Memory), Cores: n.resources.Cores, FilesMax: n.resources.storeFiles(),
		Reserve: reserve, SyncInterval: c.Storage.Sync.Interval,
	})
}

// Bounds of the samples that wait in memory for their flush: an eighth of the
// memory there is, since a few epochs may wait at once.
const (
	epochShare    = 8
	epochBytesMin = 32 << 20
	epochBytesMax = 1 << 30
)

func openDB(ctx context.Context, n *Node, c config.Config, store kv.Store, o tsdb.Options) (*tsdb.DB, error) {
	return tsdb.Start(ctx, store, tsdb.Options{
		Now: n.options.Now, Random: n.options.Random, Log: n.log, Registerer: n.registry,
		Width: c.Storage.PartitionWidth, Retention: c.Retention.Time, AheadMax: c.Storage.FutureBound,
		EpochAgeMax:   c.Storage.EpochAge,
		CompressLog:   c.Storage.LogCompression,
		EpochBytesMax: min(max(int64(n.resources.Memory/epochShare), epochBytesMin), epochBytesMax), Yield: o.Yield, Quota: o.Quota, Shared: o.Shared,
	})
}

func newAdmin(n *Node, c config.Config, db *tsdb.DB, store *pebblekv.Store) *admin {
	return &admin{
		enabled: c.Web.EnableAdminAPI, folder: filepath.Join(c.Storage.Path, config.SnapshotFolder),
		snapshot: store.Checkpoint, flush: db.Flush, seal: db.Seal, thin: db.Downsample, blocks: db.Blocks, digest: db.SealedDigest, damage: damageOf(store, db), now: n.options.Now, random: n.options.Random, log: n.log,
	}
}

// writeRoutes are the routes that bring samples.
func writeRoutes(writes *ingest.Handler) (all []route) {
	for _, r := range writes.Routes() {
		one := route{methods: r.Methods, path: r.Path, handle: r.Handle, scope: auth.Write, reword: r.Reword, foreign: true}
		if r.Public {
			one.scope = auth.Public
		}
		all = append(all, one)
	}
	return all
}

// dataRoutes are the other routes that need the open store.
func dataRoutes(operate *admin, reads *api.API, queries *courtesy) []route {
	all := operate.routes()
	for _, r := range reads.Routes() {
		one := route{methods: r.Methods, path: r.Path, handle: queries.query(r.Handle), scope: auth.Read, accepts: r.Accepts()}
		if r.Admin {
			one.scope, one.handle = auth.Admin, operate.guard(r.Handle)
		}
		all = append(all, one)
	}
	return all
}

func ingestOptions(n *Node, c config.Config, shared *memory.Budget, db *tsdb.DB) ingest.Options {
	o := ingest.Options{
		BodyBytesMax: int(c.Ingest.BodyBytesMax), DecodedBytesMax: int(c.Ingest.DecodedBytesMax), LineBytesMax: int(c.Ingest.LineBytesMax),
		MemoryBytes: int64(n.resources.Memory), WaitingMax: c.Ingest.WaitingMax, WaitMax: c.Ingest.WaitMax, RetryAfter: retryAfter,
		Memory: shared, LabelRules: labelRules(c), OTLP: otlpOptions(n, c.OTLP),
		Logger: n.log, Registerer: n.registry, Now: n.options.Now, Tenant: n.access.writer, Recognize: recognition(db),
	}
	if b := c.Ingest.InFlightBytesMax; !b.Auto {
		o.InFlightBytesMax = int64(b.Bytes)
	}
	return o
}

// newQueryAPI completes deps with the engine and with what the node knows of itself.
// queryLimits are the options that the engines of users and of rules have in common.
func queryLimits(n *Node, c config.Config, shared *memory.Budget) query.Options {
	return query.Options{
		Timeout: c.Query.Timeout, Lookback: c.Query.LookbackDelta, Coarsest: c.Query.Coarsest,
		ConcurrentMax: c.Query.ConcurrencyMax, QueueMax: orNone(c.Query.QueueMax), QueueWait: c.Query.QueueWait,
		Memory: shared, SamplesMax: samplesMax(c.Query.SamplesMax, n.resources.Memory), PointsMax: c.Query.PointsMax,
		SeriesMax: int64(orNone(c.Query.SeriesMax)), BytesMax: int64(orNone(int(min(c.Query.BytesMax, math.MaxInt)))),
		Logger: n.log,
	}
}

func newQueryAPI(n *Node, c config.Config, shared *memory.Budget, deps api.Deps) *api.API {
	options := queryLimits(n, c, shared)
	options.CacheBytes, options.Registerer = cacheBytes(c.Query.CacheBytes, n.resources.Memory), n.registry
	engine := query.New(options)
	build := n.options.Build
	deps.Engine, deps.Runtime, deps.Now = engine, n.runtimeInfo, n.options.Now
	deps.Config = func(id series.TenantID) string { return n.Config().SeenBy(id).YAML() }
	deps.Flags = func(id series.TenantID) map[string]string { return n.Config().SeenBy(id).Values() }
	return api.New(deps, api.Options{
		Build:      api.BuildInfo{VarveVersion: build.Version, Revision: build.Revision, BuildDate: build.BuildDate, Runtime: build.GoVersion, RulerAPI: c.Rules.EnableAPI},
		CORSOrigin: origins(c.Web.CORSOrigin), Features: apiFeatures(c),
		ExternalLabels: func() map[string]string { return n.Config().Scrape.Jobs.ExternalLabels() },
		FormBytesMax:   int(c.Query.BodyBytesMax), BlockTimeout: c.HTTP.WriteTimeout, Logger: n.log, Registerer: n.registry,
	})
}

// A sample that a query holds takes 16 bytes, and all of them together at most a
// quarter of the memory, if the settings say nothing else.
const (
	querySampleShare = 4 * 16
	querySamplesMax  = 50_000_000
)

func samplesMax(setting int, memory uint64) int {
	if setting > 0 {
		return setting
	}
	return int(min(memory/querySampleShare, querySamplesMax))
}

// Bounds of the memory for results of queries, if the settings name none.
const (
	cacheShare    = 32
	cacheBytesMax = 512 << 20
)

func cacheBytes(s config.AutoSize, memory uint64) int64 {
	if s.Auto {
		return int64(min(memory/cacheShare, cacheBytesMax))
	}
	return int64(min(s.Bytes, math.MaxInt64))
}

// origins returns the origins that may read answers; nil is all of them, said
// as "*" to browsers. Validate has compiled the expression before.
func origins(expression string) *regexp.Regexp {
	if expression == ".*" {
		return nil
	}
	return regexp.MustCompile(config.Anchored(expression))
}

// orNone turns 0, which says "no bound" in the settings, into what says so in
// options whose 0 is a default.
func orNone(n int) int {
	if n == 0 {
		return -1
	}
	return n
}

func newSelfScrape(n *Node, c config.Config, to Appender) *selfScrape {
	return &selfScrape{
		gather: n.registry, appender: to, instance: instance(c.HTTP.Listen, n.Address()),
		every: c.SelfScrape.Interval, now: n.options.Now, log: n.log, metrics: n.metrics,
	}
}
