package tsdb

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
)

// Lifetime says how long samples are kept.
type Lifetime = lifetime.Rule

// SetLifetimes changes how long samples are accepted and read, at once. What has
// been removed already does not come back, so that results from before may have what
// is read no more. Samples that one of the former lists keeps stay on disk.
func (db *DB) SetLifetimes(list []Lifetime, formers ...[]Lifetime) {
	db.lifetimes.Set(list, formers...)
	db.changed()
}

// SetRetention changes how far back all samples are accepted and read; 0 means for
// ever.
func (db *DB) SetRetention(d time.Duration) { db.SetLifetimes([]Lifetime{{Keep: d}}) }

// OldestKept returns the first millisecond that any lifetime keeps, of any tenant and resolution.
func (db *DB) OldestKept() int64 {
	now, believed := db.lifetimes.Believed()
	rules := db.lifetimes.AllRules()
	if !believed || len(rules) == 0 || slices.ContainsFunc(rules, func(r Lifetime) bool { return r.Keep == 0 }) {
		return lifetime.Forever
	}
	return now.Add(-slices.MaxFunc(rules, func(a, b Lifetime) int { return cmp.Compare(a.Keep, b.Keep) }).Keep).UnixMilli()
}

// Kept returns from which millisecond on the database keeps some of a tenant's raw samples at a time, and from which all.
func (db *DB) Kept(tenant series.TenantID, now time.Time) (some, all int64) {
	some = math.MaxInt64
	all = db.Horizon()
	for _, r := range append(slices.Clone(db.lifetimes.AllRules()), Lifetime{}) {
		if r.Applies != nil && !r.Applies(tenant, block.Raw) {
			continue
		}
		var from int64 = lifetime.Forever
		if r.Keep != 0 {
			from = now.Add(-r.Keep).UnixMilli()
		}
		some = min(some, from)
		all = max(all, from)
		if r.Selectors == nil {
			break
		}
	}
	return max(some, db.Horizon()), all
}

// Believe tells which time it is for what removes samples because of their age: the
// clock alone never does. Seals and EraseExpired take out what has expired by then;
// until Believe is called they take nothing out. Nor does anything expire earlier for those
// who write and read than by this time, which goes on until the next call.
func (db *DB) Believe(now time.Time) { db.lifetimes.Believe(now) }

// Presume is Believe for those who write and read. It lets nothing be removed.
func (db *DB) Presume(now time.Time) { db.lifetimes.Presume(now) }
