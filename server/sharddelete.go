package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/part"
	deletions "github.com/varve-db/varve/shard/deletion"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// deleterOf returns the deleter of a tenant.
type deleterOf func(tenant string) api.Deleter

// shardDeletions returns the deleters. A member also has a job that brings deletions to all shards.
func shardDeletions(b *base) (deleterOf, []part.Job) {
	if b.common == nil {
		return func(tenant string) api.Deleter { return deleter{b, b.tenantNumber(tenant)} }, nil
	}
	shards := b.common.Shards()
	all := deletions.New(deletions.Options{
		Directory: shards.Directory, Log: b.common.Replica(), Group: b.common.Group(join.GroupSamples), Call: shards.Client.Leader,
		Tenant: b.tenantNumber, Reports: b.db.Deletions, Now: b.node.options.Now, Logger: b.node.log, Registerer: b.node.registry,
		Find: b.common.Replica().FindDeletion, Cost: b.deletionCost,
	})
	all.Handle(shards.Server)
	return func(tenant string) api.Deleter { return clusterDeleter{b, all, tenant} }, []part.Job{{Name: "deletions", Run: all.Run}}
}

func (b *base) deletionCost(ctx context.Context, d tsdb.Deletion) (tsdb.DeletionCost, error) {
	snapshots, _ := os.ReadDir(filepath.Join(b.config.Storage.Path, config.SnapshotFolder)) // The folder may not exist.
	return d.Cost(ctx, b.db, len(snapshots) > 0)
}

// inSteps returns remove for deletions of any size.
func (b *base) inSteps(remove deletions.Func, estimate func(context.Context, tsdb.Deletion) (tsdb.DeletionCost, error)) deletion {
	return func(ctx context.Context, d tsdb.Deletion) (tsdb.DeletionReport, error) {
		cost, err := estimate(ctx, d)
		if err := cmp.Or(err, cost.Refusal()); err != nil {
			return tsdb.DeletionReport{}, fmt.Errorf("delete series: %w", err)
		}
		return b.deleting.Run(ctx, remove, deletions.Cut(d, cost, cmp.Or(b.node.options.DeletionStep, deletions.StepTime)))
	}
}

// effortOf adds up a cost for the preview.
func effortOf(cost tsdb.DeletionCost, err error) (api.Effort, error) {
	var all time.Duration
	for _, takes := range cost.Times {
		all += takes
	}
	return api.Effort{
		Rewritten: cost.Bytes, Seconds: 1 + int64(all.Seconds()), Refusal: cost.Refusal(), Disk: api.DiskSpace(cost.Disk),
	}, err
}

// Effort implements api.Deleter.
func (d deleter) Effort(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (api.Effort, error) {
	return effortOf(d.base.deletionCost(ctx, tsdb.Deletion{Tenant: d.tenant, Selectors: selectors, Min: mint, Max: maxt}))
}

// tenantNumber returns the number that a tenant has in this node's shard, or tenant.None.
func (b *base) tenantNumber(name string) series.TenantID {
	if t, ok := b.known.Find(name); ok {
		return t.ID
	}
	return tenant.None
}

// clusterDeleter deletes a tenant's samples in a cluster. Deletions have numbers once it has a map.
type clusterDeleter struct {
	base   *base
	all    *deletions.Deleter
	tenant string
}

func (d clusterDeleter) numbered() bool { return d.base.common.Shards().Logged().Revision > 0 }

func (d clusterDeleter) plain() deleter {
	return deleter{d.base, d.base.tenantNumber(d.tenant)}
}

// Delete implements api.Deleter.
func (d clusterDeleter) Delete(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (api.Deleted, error) {
	return d.erase(ctx, tsdb.Deletion{Selectors: selectors, Min: mint, Max: maxt})
}

// Effort implements api.Deleter.
func (d clusterDeleter) Effort(ctx context.Context, selectors [][]*labels.Matcher, mint, maxt int64) (api.Effort, error) {
	return effortOf(d.cost(ctx, tsdb.Deletion{Selectors: selectors, Min: mint, Max: maxt}))
}

func (d clusterDeleter) cost(ctx context.Context, wanted tsdb.Deletion) (tsdb.DeletionCost, error) {
	return d.all.Cost(ctx, d.tenant, wanted)
}

func (d clusterDeleter) step(ctx context.Context, wanted tsdb.Deletion) (tsdb.DeletionReport, error) {
	return d.all.Delete(ctx, d.tenant, wanted)
}

func (d clusterDeleter) erase(ctx context.Context, wanted tsdb.Deletion) (gone api.Deleted, err error) {
	if plain := d.plain(); !d.numbered() && plain.tenant != tenant.None {
		gone, err = plain.erase(ctx, wanted)
	}
	// A cluster that has grown meanwhile may have sent samples to another shard before the entry.
	if err != nil || !d.numbered() {
		return gone, err
	}
	r, err := d.base.inSteps(d.step, d.cost)(ctx, wanted)
	if errors.Is(err, deletions.ErrRefused) {
		err = api.Unavailable(err)
	}
	return api.Deleted{
		Series: gone.Series + r.Series, Samples: gone.Samples + r.Samples, Exemplars: gone.Exemplars + r.Exemplars,
		Windows: gone.Windows + r.Windows, Warning: r.Warning, Pending: r.State == tsdb.DeletionRunning,
	}, err
}

// Deletions implements api.Deleter.
func (d clusterDeleter) Deletions() (any, error) {
	if !d.numbered() {
		return d.plain().Deletions()
	}
	list, err := d.base.deleting.List(func() ([]tsdb.DeletionReport, error) { return d.all.List(context.Background(), d.tenant) })
	if err != nil {
		return nil, api.Unavailable(fmt.Errorf("list deletions: %w", err))
	}
	return list, nil
}
