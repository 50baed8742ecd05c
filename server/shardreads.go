package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/across"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/cache"
	"github.com/varve-db/varve/query/spread"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/replica/repair"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/local"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/shard/outage"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/read"
)

// partialHeader lists the shards that an answer lacks.
const partialHeader = "X-Varve-Partial"

// sampleReads decides what requests and rules read: this node's database while it has all samples, and
// else all shards. It implements spread.Replica.
type sampleReads struct {
	common  *clustered // nil on a single node
	db      *tsdb.DB
	known   *tenant.Registry
	deleter func(series.TenantID) deleter
	archive *archiveBase
	spread  *spread.Node               // nil on a single node
	outages *outage.Watch              // likewise
	last    atomic.Pointer[api.Source] // most requests are of the same tenant as the one before

	inRegion bool
}

func newSampleReads(b *base, keeper *gaps.Keeper, outages *outage.Watch) *sampleReads {
	r := &sampleReads{common: b.common, db: b.db, known: b.known, deleter: b.deleter, outages: outages, archive: &b.archive}
	if b.common == nil {
		return r
	}
	r.inRegion = b.config.Cluster.Region.Name != ""
	pulls := queryLimits(b.node, b.config, b.memory)
	pulls.SeriesMax = -1 // The coordinator has the request's limits.
	pulls.LedgerMax = -1
	pulls.MemoryUse = b.memory.Use("shard reads").Serving()
	shards := b.common.Shards()
	r.spread = spread.New(spread.Options{
		Directory: shards.Directory, Caller: shards.Client, Serve: shards.Server.Handle, Gaps: keeper.Board(),
		FirstAway: shards.FirstAway, Catalog: viewCatalog{b.archive.catalog},
		Replica: r, Tenants: b.known.Names, Pulls: query.New(pulls), Registerer: b.node.registry, Logger: b.node.log,
	})
	return r
}

// Querier implements read.Opener for requests that began while there was one shard. It looks at the
// map after it has the view, since a newer map may have erased samples before.
func (r *sampleReads) Querier(id series.TenantID, mint, maxt int64) (*read.Querier, error) {
	q, err := r.db.Querier(id, mint, maxt)
	if err == nil && r.common.directory().SpreadsReads() {
		return nil, errors.Join(api.ErrSourceChanged, q.Close())
	}
	return q, err
}

// source is what a request may read: the samples of its tenants alone.
func (r *sampleReads) source(ctx *fasthttp.RequestCtx) api.Source {
	id := front.TenantOf(ctx)
	switch spreads := r.spread != nil && (r.common.directory().SpreadsReads() || ctx.UserValue(unfenced{}) != nil); {
	case front.ReadsSeveral(ctx) && spreads:
		return r.acrossShards(ctx)
	case front.ReadsSeveral(ctx):
		return r.acrossHere(ctx)
	case spreads:
		return api.Source{Begin: (&session{reading: r, http: ctx, id: id}).begin}
	}
	if s := r.last.Load(); s != nil && s.Tenant == id {
		return *s
	}
	s := r.archived(id).Source(r.through(r, id))
	r.last.Store(&s)
	return s
}

// through returns a tenant's samples in this node's database, without the archive.
func (r *sampleReads) through(o read.Opener, id series.TenantID) api.Source {
	from := local.Through(r.db, o, id)
	return api.Source{
		Tenant: id, Unknown: id == tenant.None, Queryable: from,
		Exemplars: read.NewExemplarQueryable(o, id), Metadata: metadata{r.db, id}.describe, Cardinality: cardinality{r.db, id}.count,
		Deleter: r.deleter(id), Usage: from,
	}
}

// run calls f with a tenant's samples, and again if the read has to start again. The answer is neither
// partial nor stale.
func (r *sampleReads) run(ctx context.Context, id series.TenantID, f func(storage.Queryable) error) error {
	_, err := r.gather(ctx, id, false, f)
	return err
}

// gather is run that may leave out further shards. It returns the gaps that the shards' views have brought.
func (r *sampleReads) gather(ctx context.Context, id series.TenantID, partial bool, f func(storage.Queryable) error) ([]gap.Gap, error) {
	if !r.common.directory().SpreadsReads() {
		if err := f(r.archived(id).Join(local.Through(r.db, r, id))); !errors.Is(err, api.ErrSourceChanged) {
			return nil, err
		}
	}
	name, err := r.tenantName(id)
	if err != nil {
		return nil, err
	}
	s := r.spread.Source(ctx, spread.Request{Tenant: name, Further: partial})
	defer s.Close()
	var from storage.Queryable = s
	if !r.inRegion { // A region has no archive, and regionStore.Extras needs the source itself.
		from = r.archivedBeside(s).Join(s)
	}
	err = s.Run(func() error { return f(from) })
	return s.Gaps(), err
}

// queryable returns a tenant's samples for a reader that cannot start again.
func (r *sampleReads) queryable(id series.TenantID) storage.Queryable {
	return r.archived(id).Queryable(r.localDays(id))
}

// localDays is queryable without the archive.
func (r *sampleReads) localDays(id series.TenantID) storage.Queryable {
	return storage.QueryableFunc(func(mint, maxt int64) (storage.Querier, error) {
		if q, err := read.NewQueryable(r, id).Querier(mint, maxt); !errors.Is(err, api.ErrSourceChanged) {
			return q, err
		}
		name, err := r.tenantName(id)
		if err != nil {
			return nil, err
		}
		return r.spread.Queryable(name).Querier(mint, maxt)
	})
}

func (r *sampleReads) tenantName(id series.TenantID) (string, error) {
	if name := r.known.NameOf(id); name != "" {
		return name, nil
	}
	return "", fmt.Errorf("no tenant has the number %d", id)
}

// Barrier implements spread.Replica.
func (r *sampleReads) Barrier(ctx context.Context, stale time.Duration) (time.Duration, error) {
	c, group := r.common, join.GroupSamples
	if err := c.Shards().AwaitOpen(ctx); err != nil {
		return 0, err
	}
	var err error
	if stale == 0 || !c.Leaderless(group) || c.Age(group) > stale {
		if err = c.Barrier(ctx, group); err == nil {
			// The shard may have got its first leader meanwhile. After an error another replica answers.
			return 0, cmp.Or(c.Shards().AwaitOpen(ctx), c.deletedHere(ctx))
		}
	}
	lag := c.Age(group)
	if err == nil || lag <= stale {
		return lag, nil
	}
	return 0, fmt.Errorf("%w; %s", err, member.TooOld(lag, stale))
}

// Tenant implements spread.Replica. A tenant that this shard has never seen has no samples here.
func (r *sampleReads) Tenant(name string) (series.TenantID, cache.Changes) {
	id := tenant.None
	if t, ok := r.known.Find(name); ok {
		id = t.ID
	}
	return id, r.db.Changes(id)
}

// Snapshot implements spread.Replica.
func (r *sampleReads) Snapshot(ctx context.Context, id series.TenantID) (api.Source, func(), error) {
	s, err := r.db.Snapshot(ctx)
	if err != nil {
		return api.Source{}, nil, err
	}
	return r.through(s, id), s.Close, nil
}

// Health implements spread.Replica.
func (r *sampleReads) Health() spread.Health {
	damage := r.common.Damage()
	return spread.Health{
		Damaged: damage.Has(repair.Samples, repair.Store), Lacking: damage.Has(repair.Store),
		Deletions:  r.common.Replica().Deletions().Done,
		Incomplete: r.db.IncompleteAnswers(), GapsOwed: r.outages.GapsOwed(),
	}
}

// session implements api.Session.
type session struct {
	reading *sampleReads
	http    *fasthttp.RequestCtx // void once the first byte is sent
	id      series.TenantID
	name    string
	from    *spread.Source
	told    bool // the headers say what the answer lacks
}

func (s *session) begin(ctx context.Context, param func(string) string, timeout time.Duration) (api.Session, error) {
	r, err := s.reading.spreadRequest(s.http, param, timeout)
	if err != nil {
		return nil, err
	}
	r.Tenant = front.ForwardedCaller(s.http).Tenant
	s.name = r.Tenant
	s.from = s.reading.spread.Source(ctx, r)
	return s, nil
}

// spreadRequest returns what the answer to a request may lack. It names no tenant.
func (r *sampleReads) spreadRequest(http *fasthttp.RequestCtx, param func(string) string, timeout time.Duration) (spread.Request, error) {
	request := spread.Request{Timeout: timeout}
	switch said := param("partial"); said {
	case "", "deny":
	case "allow":
		request.Partial = true
	default:
		return request, fmt.Errorf("invalid parameter \"partial\": %q is neither allow nor deny", said)
	}
	var err error
	if request.Stale, err = r.common.staleAllowed(http); err != nil {
		return request, fmt.Errorf("stale: %w", err)
	}
	return request, nil
}

// Source implements api.Session.
func (s *session) Source() api.Source {
	from := s.reading.archivedBeside(s.from).Source(s.from.API())
	from.Tenant = s.id
	from.Name = s.name
	from.Unknown = s.id == tenant.None
	return from
}

var errNoBarrier = errors.New("a shard has no leader, or its replica is behind")

// Settle implements api.Session.
func (s *session) Settle() (annotations.Annotations, error) {
	outcome, err := s.from.Settle()
	if err != nil || s.told {
		return outcome.Warnings, err
	}
	s.told = true
	if outcome.Lag > 0 {
		noteStale(s.http, errNoBarrier, outcome.Lag)
	}
	var missing []string
	for _, n := range outcome.Missing {
		missing = append(missing, strconv.Itoa(int(n)))
	}
	if len(missing) > 0 {
		s.http.Response.Header.Set(partialHeader, strings.Join(missing, ","))
	}
	return outcome.Warnings, nil
}

// Gaps implements api.Session.
func (s *session) Gaps() []gap.Gap { return s.from.Gaps() }

// Retry implements api.Session.
func (s *session) Retry(err error) error {
	s.told = false
	s.http.Response.Header.Del(partialHeader)
	return s.from.Retry(err)
}

// Close implements api.Session.
func (s *session) Close() { s.from.Close() }

// tenantsOf returns the tenants of a read across tenants, and counts the query for each. All lists those that exist.
func (r *sampleReads) tenantsOf(ctx *fasthttp.RequestCtx, all func() ([]string, error)) (names []string, err error) {
	if name := front.CallerOf(ctx).Name; name != tenant.All {
		names, err = tenant.Split(name)
	} else if names, err = all(); err == nil {
		err = tenant.CheckCount(len(names))
	}
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if t, ok := r.known.Find(name); ok {
			t.Usage.Queries.Add(1)
		}
	}
	return names, nil
}

// acrossHere returns the samples of a request's tenants in this node's database.
func (r *sampleReads) acrossHere(ctx *fasthttp.RequestCtx) api.Source {
	names, err := r.tenantsOf(ctx, func() ([]string, error) { return r.known.Names(), nil })
	if err != nil {
		return api.Source{Begin: func(context.Context, func(string) string, time.Duration) (api.Session, error) {
			return nil, err
		}}
	}
	var list []across.Tenant
	for _, name := range names {
		if t, ok := r.known.Find(name); ok {
			list = append(list, across.Tenant{Name: name, Source: r.archived(t.ID).Source(r.through(r, t.ID))})
		}
	}
	return across.Source(list, tenant.None)
}

// acrossShards returns the samples of a request's tenants in all shards. Each tenant has views of its own.
func (r *sampleReads) acrossShards(http *fasthttp.RequestCtx) api.Source {
	return api.Source{Begin: func(ctx context.Context, param func(string) string, timeout time.Duration) (api.Session, error) {
		request, err := r.spreadRequest(http, param, timeout)
		if err != nil {
			return nil, err
		}
		names, err := r.tenantsOf(http, func() ([]string, error) { return r.spread.Tenants(ctx, request) })
		if err != nil {
			return nil, err
		}
		request.Absent = new(spread.Absent)
		list := make([]across.Tenant, len(names))
		for i, name := range names {
			request.Tenant = name
			s := &session{reading: r, http: http, from: r.spread.Source(ctx, request)}
			list[i] = across.Tenant{Name: name, Source: s.Source(), Session: s}
		}
		return across.NewSession(list, tenant.None), nil
	}}
}
