package retain

import (
	"context"
	"time"

	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/tsdb/block"
)

// Policy is what the settings say of retention.
func Policy(c config.Config) retention.Policy { return c.Common().Policy() }

// Lifetimes says to the database what the policy does, in the same order; the last one
// is that of what no rule is about.
func Lifetimes(p retention.Policy, known *tenant.Registry) []tsdb.Lifetime {
	var list []tsdb.Lifetime
	for i := range p.Rules {
		r := &p.Rules[i]
		list = append(list, tsdb.Lifetime{
			Applies: func(id series.TenantID, resolution uint8) bool {
				return r.About(known.NameOf(id), ResolutionOf(resolution))
			},
			Selectors: r.Selectors, Keep: r.Keep,
		})
	}
	return append(list, tsdb.Lifetime{Keep: p.Keep})
}

// ResolutionOf names a level of the database by the width of its windows.
func ResolutionOf(resolution uint8) retention.Resolution {
	return retention.Resolution(block.ID{Resolution: resolution}.WindowWidth())
}

// Store shows the database to retention.
type Store struct {
	db    *tsdb.DB
	known *tenant.Registry
}

// NewStore returns the database, whose tenants known names.
func NewStore(db *tsdb.DB, known *tenant.Registry) Store { return Store{db, known} }

// Partitions says of partitions what retention asks.
func Partitions(list []tsdb.Partition, known *tenant.Registry) []retention.Partition {
	var out []retention.Partition
	for _, p := range list {
		out = append(out, retention.Partition{
			Tenant: known.NameOf(p.Tenant), Number: uint32(p.Tenant), Resolution: ResolutionOf(p.Resolution),
			Start: p.Start, End: p.End, Bytes: p.Bytes - p.Leaving, Temporary: p.Temporary, Level: p.Resolution,
		})
	}
	return out
}

// Partitions implements retention.Store.
func (p Store) Partitions() ([]retention.Partition, error) {
	list, err := p.db.Partitions()
	return Partitions(list, p.known), err
}

// DropBefore implements retention.Store.
func (p Store) DropBefore(ctx context.Context, t int64) error { return p.db.DropBefore(ctx, t) }

// Drop implements retention.Store.
func (p Store) Drop(ctx context.Context, parts []retention.Partition) error {
	return p.db.Drop(ctx, storedAs(parts))
}

// storedAs names partitions as the database does.
func storedAs(parts []retention.Partition) (list []tsdb.Partition) {
	for _, q := range parts {
		list = append(list, tsdb.Partition{Tenant: series.TenantID(q.Number), Resolution: q.Level, Start: q.Start})
	}
	return list
}

// Believe implements retention.Store.
func (p Store) Believe(now time.Time) { p.db.Believe(now) }

// Doubt implements retention.Doubts.
func (p Store) Doubt() (retention.Doubt, error) {
	d, err := p.db.Doubt()
	return retention.Doubt(d), err
}

// SetDoubt implements retention.Doubts.
func (p Store) SetDoubt(d retention.Doubt) error { return p.db.SetDoubt(tsdb.Doubt(d)) }

// Erase implements retention.Store.
func (p Store) Erase(ctx context.Context) (bool, error) { return p.db.EraseExpired(ctx) }
