package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/storage"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
	"github.com/varve-db/varve/query"
	queryapi "github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/spread"
	"github.com/varve-db/varve/region/catchup"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/gaps"
	rulestatus "github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

var methodCatchUp = call.JSONMethod[catchup.Question, catchup.Reply]{Name: "region-catch-up", At: call.Leader}

// copyReadMax bounds the read of one slice by another region.
const copyReadMax = 30 * time.Minute

// regionStore implements catchup.Samples, catchup.Shard and catchup.Cluster.
type regionStore struct {
	b       *base
	stored  *sampleReads
	peers   *samples.Service
	deleter deleterOf
	ruler   *part.Circle[ruling]
	engine  *query.Engine // bounds the reads of other regions
}

// newRegionStore returns nil without a region.
func newRegionStore(b *base, stored *sampleReads, peers *samples.Service, deleters deleterOf, ruler *part.Circle[ruling]) *regionStore {
	if peers == nil {
		return nil
	}
	limits := queryLimits(b.node, b.config, b.memory)
	limits.Timeout = copyReadMax
	limits.SeriesMax = -1
	limits.BytesMax = -1
	limits.LedgerMax = -1
	limits.MemoryUse = b.memory.Use("region reads")
	return &regionStore{b, stored, peers, deleters, ruler, query.New(limits)}
}

// newCatchUp returns what closes gaps and spreads deletions, and nil without a region.
func newCatchUp(store *regionStore, keeper *gaps.Keeper, forwarder *forward.Forwarder) *catchup.Service {
	if store == nil {
		return nil
	}
	b, n := store.b, store.b.node
	o := catchup.Options{
		Link: b.regions.link, Samples: store, Shard: store, Rows: b.rows, Group: b.group,
		Sharing: store.peers, Hides: store.peers.Hides, Delivered: store.peers.Delivered, Flows: store.peers,
		Now: n.options.Now, Random: n.options.Random, Log: n.log, Registerer: n.registry,
		Gaps: keeper, Label: b.regionLabel().Name, Unflushed: b.db.Unflushed,
		Queues: func() *forward.Forwarder { return forwarder },
		Kept:   func(name string) (some, all int64) { return b.db.Kept(b.tenantNumber(name), n.options.Now()) },
	}
	if b.common != nil {
		o.Cluster = store
	}
	s := catchup.New(o)
	if moved := n.folder.moved; b.common == nil && !moved.At.IsZero() {
		s.KeepMarks(store.taggedID(moved.Tag))
	}
	if b.common != nil {
		methodCatchUp.Serve(b.common.Shards().Server, s.Answer)
	}
	b.regions.board.Report(s.Report)
	return s
}

// catchUpPart has only its routes if s is nil.
func catchUpPart(b *base, s *catchup.Service) part.Part {
	serve := func(ctx *fasthttp.RequestCtx) { copyHistory(ctx, s) }
	route := api.Route{Needs: api.Admin, Runs: api.AtLeader, AtShard1: true, BodyBytesMax: api.Bodyless}
	p := part.Part{Name: "gaps of regions", Routes: []api.Route{
		route.Accepting("from start end label force").On("POST", "/api/v1/admin/regions/copy", serve),
		route.Accepting("from").On("DELETE", "/api/v1/admin/regions/copy", serve),
		route.On("GET", "/api/v1/admin/regions/copy", serve),
	}}
	if s == nil {
		return p
	}
	p.Recovered = s.Recover
	if b.common != nil {
		p.Leave = s.Drain // The next leader may stop too.
	}
	p.Finish = func() {
		b.regions.sources.Stop()
		s.Drain()
	}
	p.Jobs = []part.Job{{Name: "gaps and deletions of regions", Run: s.Run}}
	return p
}

// queuedDeletions is samples.Options.Deletions. It reads this shard's deletions after the digest, so it has
// all that the digest stands for.
func (b *base) queuedDeletions(
	ctx context.Context, s *catchup.Service, peer, name string, epoch uint64,
) (string, []forward.Deletion, error) {
	digest, err := s.Digest(ctx, peer, name)
	if err != nil {
		return "", nil, err
	}
	later, err := regionStore{b: b}.Erased(name, epoch)
	return digest, later, err
}

// Erased implements catchup.Shard.
func (s regionStore) Erased(name string, epoch uint64) (later []forward.Deletion, err error) {
	if s.b.common != nil && s.b.common.Replica().Deletions().Busy {
		return nil, errors.New("this node has yet to carry out a deletion, and samples wait for it")
	}
	erased, err := s.b.db.Erased(epoch)
	for _, e := range erased {
		if e.Tenant == s.b.tenantNumber(name) {
			later = append(later, forward.Deletion{Selectors: e.Selectors, Min: e.Min, Max: e.Max, Spares: e.Spares})
		}
	}
	return later, err
}

// Delete implements catchup.Samples.
func (s regionStore) Delete(ctx context.Context, name string, d tsdb.Deletion) (queryapi.Deleted, error) {
	if s.b.common == nil && s.b.tenantNumber(name) == tenant.None {
		return queryapi.Deleted{}, nil
	}
	if all, is := s.deleter(name).(clusterDeleter); is {
		return all.erase(ctx, d)
	}
	return deleter{s.b, s.b.tenantNumber(name)}.erase(ctx, d)
}

// Deleting implements catchup.Samples.
func (s regionStore) Deleting(_ context.Context, name string) (bool, error) {
	list, err := s.deleter(name).Deletions()
	reports, _ := list.([]tsdb.DeletionReport)
	return slices.ContainsFunc(reports, func(r tsdb.DeletionReport) bool { return r.State == tsdb.DeletionRunning }), err
}

// Read implements catchup.Samples.
func (s regionStore) Read(ctx context.Context, name string, f func(context.Context, storage.Queryable, *query.Budget) error) error {
	id := s.b.tenantNumber(name)
	if id == tenant.None {
		return nil
	}
	ctx, budget, leave, err := s.engine.AdmitStream(ctx)
	if err != nil {
		return err
	}
	defer leave()
	return s.stored.run(ctx, id, func(from storage.Queryable) error { return f(ctx, from, budget.Streaming()) })
}

// Extras implements catchup.Samples.
func (s regionStore) Extras(ctx context.Context, name string, f func(queryapi.Source) error) error {
	id := s.b.tenantNumber(name)
	if id == tenant.None {
		return nil
	}
	return s.stored.run(ctx, id, func(from storage.Queryable) error {
		if shards, is := from.(*spread.Source); is {
			return f(shards.API())
		}
		return f(s.stored.through(s.stored, id))
	})
}

// Append implements catchup.Samples.
func (s regionStore) Append(ctx context.Context, name string, batch *series.Batch) (series.Outcome, error) {
	batch.Source = series.History
	return s.peers.Append(ctx, name, batch)
}

// Registered implements catchup.Samples.
func (s regionStore) Registered(name string) (at time.Time) {
	if t, ok := s.b.known.Find(name); ok {
		return t.Registered
	}
	return at
}

// WrittenSince implements catchup.Shard.
func (s regionStore) WrittenSince(name string, at int64) ([]tsdb.Span, error) {
	if id := s.b.tenantNumber(name); id != tenant.None {
		return s.b.db.WrittenSince(id, at)
	}
	return nil, nil
}

// StoredSpan implements catchup.Shard.
func (s regionStore) StoredSpan(name string) (tsdb.Span, error) {
	return s.b.db.StoredSpan(s.b.tenantNumber(name))
}

// Schedules implements catchup.Shard.
func (s regionStore) Schedules(name string) ([]rulestatus.Schedule, error) {
	return s.ruler.Get().Schedules(s.b.tenantNumber(name), name)
}

// StoreID implements catchup.Shard.
func (s regionStore) StoreID() string { return s.taggedID(s.b.soleCopyTag()) }

func (s regionStore) taggedID(copyTag string) string {
	return fmt.Sprint(s.b.storeID(), "/", uint64(s.b.origin), copyTag)
}

// Shards implements catchup.Cluster.
func (s regionStore) Shards() (placement.Number, *placement.Map) {
	return s.b.common.Shards().Shard(), s.b.common.Shards().Newest()
}

// Ask implements catchup.Cluster.
func (s regionStore) Ask(ctx context.Context, shard placement.Number, q catchup.Question) (catchup.Reply, error) {
	return methodCatchUp.Ask(ctx, s.b.common.calls().Leader, shard, q)
}

// copyHistory begins or cancels a copy from another region, and lists the copies of the caller's tenant.
func copyHistory(ctx *fasthttp.RequestCtx, s *catchup.Service) {
	if s == nil {
		front.FailAPI(ctx, front.KindBadData, "this node belongs to no region: set region.name")
		return
	}
	copies, err := s.ServeCopies(context.Background(), front.ForwardedCaller(ctx).Tenant, &ctx.Request)
	switch {
	case errors.Is(err, catchup.ErrRefused):
		front.FailAPI(ctx, front.KindBadData, err.Error())
	case err != nil:
		front.FailAPI(ctx, front.KindUnavailable, err.Error())
	default:
		front.SucceedAPI(ctx, map[string]any{"copies": copies})
	}
}
