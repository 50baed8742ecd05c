package server

import (
	"context"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/query"
	queryapi "github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/reads"
	"github.com/varve-db/varve/region/catchup"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/web/views"
)

// readable is what rules and the query API read, with all that an answer has to warn of.
type readable struct {
	*sampleReads
	gaps      *gaps.Keeper
	retention *retain.Retention
	recorder  *reads.Recorder
}

// openRecorder returns what records the reads of rules and of the query API.
func openRecorder(b *base, peers *samples.Service) (*reads.Recorder, part.Part) {
	dir := filepath.Join(b.config.Storage.Path, config.StoreFolder)
	o := reads.Options{
		Off: !b.config.Query.Usage.Record, Rows: b.rows, Group: b.group, Further: !b.common.directory().InFirstShard(),
		Note: retain.ReadNote(dir), Keep: func(note []byte) error { return retain.WriteNote(dir, note) },
		Origin: int64(b.origin), Now: b.node.options.Now, Log: b.node.log, Tenants: b.known.Names,
		Regions: func(tenant string) []string { return b.regions.sharing(peers, tenant) },
	}
	if b.common != nil {
		o.Name = b.common.Name()
		o.Leader = b.common.calls().Leader
		o.Nodes = b.common.Readers
	}
	r := reads.Open(o)
	if b.common != nil {
		r.Serve(b.common.Shards().Server)
	}
	return r, part.Part{Name: "reads", Jobs: []part.Job{{Name: "reads", Run: r.Run}}, Findings: r.Findings, Close: part.Infallible(r.Close)}
}

// sharing returns the peers that this region's line for a tenant names.
func (r *regions) sharing(peers *samples.Service, tenant string) []string {
	if peers == nil {
		return nil
	}
	return slices.DeleteFunc(r.link.Peers(), func(peer string) bool { return !peers.Allows(peer, tenant) })
}

// querying is the query API.
type querying struct {
	common *clustered // nil on a single node
	api    *queryapi.API
	engine *query.Engine
	routes []api.Route
	paths  map[string]bool // of routes
}

// newQuerying takes the result of outsideDeps.
func newQuerying(b *base, from readable, ruler *ruling, scraper *scrape.Scraper, outside queryapi.Deps) *querying {
	c := b.config
	q := &querying{common: b.common, paths: map[string]bool{}}
	q.api, q.engine = newQueryAPI(b.node, c, b.memory, ruler.replayer(), queryapi.Deps{
		Source: from.source, Scraping: newScraping(scraper), Alertmanagers: ruler.alerts.alertmanagers, Rules: ruler.Report,
		Leaders: b.common.leaders(ruler), Deleter: outside.Deleter, Undeleted: outside.Undeleted, Archive: outside.Archive,
		Reads: from.recorder, Views: views.New(b.rows, b.node.options.Now).Queries, Obstructs: b.db.Obstructs,
		Gaps: queryapi.Gaps{
			Board: from.gaps.Board(), Tenants: readTenants, Width: c.Storage.PartitionWidth, Retention: from.retention,
			Await: outside.Gaps.Await,
		},
	})
	q.routes = q.api.Routes()
	for i, r := range q.routes {
		q.paths[r.Path] = true
		if r.Needs == api.Admin {
			q.routes[i].Handle = adminAPI(c.Web.EnableAdminAPI, r.Handle)
		} else {
			q.routes[i].Handle = b.queries.query(r.Handle)
		}
	}
	return q
}

// outsideDeps returns what the query API needs of other shards, regions and destinations: deletions reach them, or say
// that they do not, and a read waits for its peers.
func outsideDeps(b *base, deleters deleterOf, catchUp *catchup.Service, forwarder *forward.Forwarder) (deps queryapi.Deps) {
	deps.Undeleted = func(ctx *fasthttp.RequestCtx) string {
		return forwarder.DeletionWarning(front.ForwardedCaller(ctx).Tenant)
	}
	switch {
	case catchUp != nil:
		deps.Gaps.Await = catchUp.AwaitRead
		deps.Deleter = func(ctx *fasthttp.RequestCtx) queryapi.Deleter {
			name := front.ForwardedCaller(ctx).Tenant
			return catchUp.Deleter(name, deleters(name))
		}
	case b.common != nil:
		deps.Deleter = func(ctx *fasthttp.RequestCtx) queryapi.Deleter { return deleters(front.ForwardedCaller(ctx).Tenant) }
	}
	return deps
}

func (q *querying) part(deleting []part.Job) part.Part {
	return part.Part{
		Name: "queries", Routes: q.routes, Jobs: deleting, Cancel: q.api.Close, Close: part.Infallible(q.api.Close),
		Findings: func(context.Context) []health.Finding { return q.engine.Findings() },
	}
}

// unfenced is the user value of a request that has not passed this node's barrier.
type unfenced struct{}

// unlessSharded spares the reads of shards what placed does for them: their views pass the barriers.
func (q *querying) unlessSharded(route api.Route, placed fasthttp.RequestHandler) fasthttp.RequestHandler {
	if route.Runs != api.AfterBarrier || !q.paths[route.Path] {
		return placed
	}
	return func(ctx *fasthttp.RequestCtx) {
		if !q.common.directory().SpreadsReads() {
			placed(ctx)
			return
		}
		ctx.SetUserValue(unfenced{}, true)
		route.Handle(ctx)
	}
}

// queryLimits are the options that the engines of users and of rules have in common.
func queryLimits(n *Node, c config.Config, shared *memory.Budget) query.Options {
	return query.Options{
		SubqueryStep: func() time.Duration { return n.config.Load().Scrape.Jobs.EvaluationInterval() },

		Timeout: c.Query.Timeout, Lookback: c.Query.LookbackDelta, Coarsest: c.Query.Coarsest,
		ConcurrentMax: c.Query.ConcurrencyMax, QueueMax: orNone(c.Query.QueueMax), QueueWait: c.Query.QueueWait,
		Memory: shared, SamplesMax: samplesMax(c.Query.SamplesMax, n.resources.Memory), PointsMax: c.Query.PointsMax,
		SeriesMax: int64(orNone(c.Query.SeriesMax)), BytesMax: int64(orNone(int(min(c.Query.BytesMax, math.MaxInt)))),
		DelayedNameRemoval: c.Query.DelayedNameRemoval, UseStartTimestamps: c.Query.UseStartTimestamps,
		FillModifiers: c.Query.FillModifiers, UnquotedUTF8Names: c.Query.UnquotedUTF8Names, Dialect: c.Query.Dialect,
		FalseResets: &n.falseResets, Logger: n.log,
	}
}

// newQueryAPI completes deps with the engine and with what the node knows of itself.
func newQueryAPI(
	n *Node, c config.Config, shared *memory.Budget, replayer queryapi.Replayer, deps queryapi.Deps,
) (*queryapi.API, *query.Engine) {
	options := queryLimits(n, c, shared)
	options.CacheBytes, options.Registerer = cacheBytes(c.Query.CacheBytes, n.resources.Memory), n.registry
	options.CacheCostMin = n.options.CacheCostMin
	engine := query.New(options)
	shared.AddCaches(engine.Caches()...)
	build := n.options.Build
	deps.Engine, deps.Runtime, deps.Now = engine, n.runtimeInfo, n.options.Now
	deps.Config = func(id series.TenantID) string { return n.Config().SeenBy(id).YAML() }
	deps.Flags = func(id series.TenantID) map[string]string { return n.Config().SeenBy(id).Flags() }
	return queryapi.New(deps, queryapi.Options{
		Build: queryapi.BuildInfo{
			VarveVersion: build.Version, Revision: build.Revision, BuildDate: build.BuildDate,
			Runtime: build.GoVersion, RulerAPI: c.Rules.EnableAPI,
		},
		CORSOrigin: origins(c.Web.CORSOrigin), Features: apiFeatures(c), Replayer: replayer,
		ExternalLabels: func() map[string]string { return n.Config().Scrape.Jobs.ExternalLabels() },
		FormBytesMax:   int(c.Query.BodyBytesMax), BlockTimeout: c.HTTP.WriteTimeout, Logger: n.log, Registerer: n.registry,
	}), engine
}

// apiFeatures lists what the server adds to /api/v1/features, under Prometheus's names.
func apiFeatures(c config.Config) map[string]map[string]bool {
	return map[string]map[string]bool{"api": {
		"admin": c.Web.EnableAdminAPI, "lifecycle": c.Web.EnableLifecycle,
		"remote_write_receiver": true, "otlp_write_receiver": true,
	}}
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
