package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/ingest"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/shard/route"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// sharing registers a tenant on all nodes. It is nil on a single node.
type sharing = func(name string, registration []byte) error

// openTenants reads the store's tenants, and lets requests name them.
func openTenants(ctx context.Context, n *Node, c config.Config, store tenant.Store, share sharing) (*tenant.Registry, error) {
	o := tenant.Options{Max: orNone(c.Tenants.Max), Now: n.options.Now, Log: n.log, Share: share}
	known, err := tenant.Open(ctx, store, o)
	if err != nil {
		return nil, err
	}
	known.SetLimits(c.Tenants.Limits)
	n.access.Tenants.Store(known)
	return known, nil
}

// blame tells the database what an exploding metric would harm, and which tenants bound their metrics themselves.
func (b *base) blame() tsdb.Blame {
	return tsdb.Blame{Limited: b.known.LimitsMetrics, FreeBytes: b.store.Spare}
}

// tenantAppender is the storage for requests that name their tenant.
type tenantAppender struct {
	next  ingest.Appender
	known *tenant.Registry
	clock pastClock
}

// Append implements ingest.Appender.
func (d tenantAppender) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	t, err := d.tenant(ctx, id)
	if err != nil {
		return series.Outcome{}, err
	}
	now := d.clock.now()
	if err := d.clock.check(now, b); err != nil {
		return series.Outcome{}, err
	}
	refused, err := t.Enforce(b, now, ingest.Begun(ctx))
	if err != nil {
		return series.Outcome{}, fmt.Errorf("%w: %w", ingest.ErrThrottled, err)
	}
	outcome, err := d.next.Append(ctx, t.ID, b)
	if err == nil && !refused.Empty() {
		refused.Merge(outcome.Refused)
		outcome.Refused = refused
	}
	return outcome, err
}

// tenant returns the one with a number, or the one that the request names.
func (d tenantAppender) tenant(ctx context.Context, id series.TenantID) (*tenant.Tenant, error) {
	if t := d.known.ByID(id); t != nil {
		return t, nil
	}
	c := front.CallerOf(ctx)
	if c == nil {
		return nil, errors.New("a batch of no tenant")
	}
	t, err := d.known.Register(c.Name)
	if errors.Is(err, tenant.ErrTooMany) {
		err = fmt.Errorf("%w: tenant %q: %w", ingest.ErrDenied, c.Name, err)
	} else if errors.Is(err, route.ErrRetry) {
		err = unconfirmed{err}
	}
	return t, err
}

// appender tells ingest which errors of the database are a matter of load, and
// counts what each tenant writes.
type appender struct {
	db     *tsdb.DB
	known  *tenant.Registry
	router *route.Router // nil on a single node
}

// Append implements ingest.Appender.
func (a appender) Append(ctx context.Context, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	if a.router != nil {
		outcome, err := a.router.Append(ctx, id, b)
		return outcome, writeError(err)
	}
	outcome, err := a.db.Append(ctx, id, b)
	if t := a.known.ByID(id); t != nil && err == nil {
		t.Usage.Note(&outcome)
	}
	return outcome, writeError(err)
}

// writeError marks the errors after which a sender should try again.
func writeError(err error) error {
	switch {
	case err == nil:
	case errors.Is(err, route.ErrRetry):
		err = unconfirmed{err}
	case errors.Is(err, tsdb.ErrBacklog), errors.Is(err, tsdb.ErrRecovering), errors.Is(err, tsdb.ErrClosed):
		err = fmt.Errorf("%w: %w", ingest.ErrOverloaded, err)
	case errors.Is(err, tsdb.ErrFollowing), errors.Is(err, log.ErrUnknown), errors.Is(err, log.ErrClosed):
		err = fmt.Errorf("%w: %w", ingest.ErrUnconfirmed, err)
	}
	return err
}

// recognition tells the series that a request's tenant has. One that does not exist
// yet has none. With shards their leaders recognize the series.
func recognition(b *base) func(*fasthttp.RequestCtx) series.Known {
	return func(ctx *fasthttp.RequestCtx) series.Known { return b.recognize(front.TenantOf(ctx)) }
}

func (b *base) recognize(id series.TenantID) series.Known {
	if id != tenant.None && !b.common.directory().Sharded() {
		return b.db.Recognize(id)
	}
	return nil
}

// deletion deletes samples of a node, or of all that have them.
type deletion func(context.Context, tsdb.Deletion) (tsdb.DeletionReport, error)

// deleter deletes a tenant's samples for the API.
type deleter struct {
	base   *base
	tenant series.TenantID
}

func (b *base) deleter(tenant series.TenantID) deleter { return deleter{b, tenant} }

// Delete implements api.Deleter.
func (d deleter) Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (api.Deleted, error) {
	return d.erase(ctx, tsdb.Deletion{Selectors: selectors, Min: mint, Max: maxt})
}

func (d deleter) erase(ctx context.Context, wanted tsdb.Deletion) (api.Deleted, error) {
	wanted.Tenant = d.tenant
	r, err := d.base.delete(ctx, wanted)
	return api.Deleted{Series: r.Series, Samples: r.Samples, Exemplars: r.Exemplars, Windows: r.Windows, Warning: r.Warning}, err
}

// Deletions implements api.Deleter.
func (d deleter) Deletions() (any, error) {
	return d.base.deleting.List(func() ([]tsdb.DeletionReport, error) { return d.base.db.Deletions(d.tenant) })
}

// metadata shows a tenant's metadata to the API.
type metadata struct {
	db     *tsdb.DB
	tenant series.TenantID
}

// describe lists at most limit metrics. The database keeps one description of
// each, so no limit of those but 0 ever cuts.
func (m metadata) describe(metric string, limit, limitPerMetric int) map[string][]series.Metadata {
	out := map[string][]series.Metadata{}
	if limit == 0 || limitPerMetric == 0 {
		return out
	}
	for _, d := range m.db.Metadata(m.tenant, metric, limit) {
		out[d.Metric] = []series.Metadata{d}
	}
	return out
}

// cardinality shows a tenant's figures to the API.
type cardinality struct {
	db     *tsdb.DB
	tenant series.TenantID
}

func (c cardinality) count(_ context.Context, limit int) (api.Cardinality, error) {
	s := c.db.Stats(c.tenant, limit)
	out := api.Cardinality{
		Series: s.Series, LabelPairs: int(s.Pairs), Chunks: int64(s.Series), // each has one open
		SeriesByMetric: counts(s.SeriesByMetric), ValuesByLabel: counts(s.ValuesByLabel),
		BytesByLabel: counts(s.BytesByLabel), SeriesByPair: counts(s.SeriesByPair),
	}
	churn := c.db.Churn(c.tenant, limit)
	out.Churn = api.Churn{
		Since: churn.Since, Series: churn.Series, SeriesByMetric: counts(churn.SeriesByMetric),
		ValuesByLabel: counts(churn.ValuesByLabel), SeriesByPair: counts(churn.SeriesByPair),
	}
	if s.MinTime <= s.MaxTime && s.Series > 0 {
		out.TimeMin, out.TimeMax = s.MinTime, s.MaxTime
	}
	return out, nil
}

func counts(list []index.Count) []api.Count {
	out := make([]api.Count, len(list))
	for i, c := range list {
		out[i] = api.Count(c)
	}
	return out
}
