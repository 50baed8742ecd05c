package tsdb

import (
	"sync"
	"time"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/blame"
	"github.com/varve-db/varve/tsdb/wal"
)

const (
	reviewEvery = time.Second
	// Memory counts as short for this long after an early flush.
	shortFor = 10 * time.Minute
)

// Blame is what the search for the culprit of an explosion needs to know of the node. Each function may be nil.
type Blame struct {
	// Limited reports whether a tenant has its own limit on the series of a metric. It must not wait.
	Limited func(series.TenantID) bool
	// FreeBytes returns the disk space above the reserve, if it is known.
	FreeBytes func() (int64, bool)
}

// blaming connects a blame.Judge to the database. Writes and reports drive its reviews, because
// the database's own job is busy flushing during an explosion.
type blaming struct {
	db      *DB
	judge   *blame.Judge
	started time.Time

	mu       sync.Mutex // one review at a time; nobody waits for it
	reviewed time.Time
}

func newBlaming(db *DB) *blaming {
	limited := db.options.Memory.Blame.Limited
	if limited == nil {
		limited = func(series.TenantID) bool { return false }
	}
	return &blaming{db: db, judge: blame.New(db.log, limited), started: db.options.Now()}
}

// Culprits returns the metrics and labels of all tenants that are named for their new series.
func (db *DB) Culprits() []blame.Culprit {
	db.appends.blame.review(db.options.Now())
	return db.appends.blame.judge.Culprits()
}

// review has the judge look at the node, if that is due. The caller does not hold the lock of the index.
func (b *blaming) review(now time.Time) {
	if !b.mu.TryLock() {
		return
	}
	defer b.mu.Unlock()
	if now.Sub(b.reviewed).Abs() < reviewEvery {
		return
	}
	b.reviewed = now
	p := b.db.Pressure()
	short := p.Weight > p.Limit/100*shortPercent || now.Sub(p.EndedEarly) < shortFor
	b.judge.Review(now, blame.Node{Limit: p.Limit, Short: short, Waited: b.db.room.strain.bystanders.waited(now), Free: b.freeBytes})
	b.db.room.strain.diskGrowth.Store(int64(b.judge.Growth()))
}

func (b *blaming) freeBytes() int64 {
	if measure := b.db.options.Memory.Blame.FreeBytes; measure != nil {
		if free, known := measure(); known {
			return max(free, 0)
		}
	}
	return 0
}

// hasBystander reports whether the parts of a write have a series of no suspect. A suspect that only
// makes itself wait harms nobody.
func (b *blaming) hasBystander(tenant series.TenantID, parts ...*series.Batch) bool {
	for _, batch := range parts {
		for row := range batch.Rows {
			if !b.judge.Suspects(tenant, batch.Labels(row)) {
				return true
			}
		}
	}
	return false
}

// blameCheck shows the new series of one batch to the judge. The zero value admits all and counts none.
type blameCheck struct {
	judge   *blame.Judge
	request blame.Request
	culprit blame.Culprit // of the first refused series
}

// check returns the check for a batch. No batch has one during the replay,
// when a series that seems new may be in the log.
func (b *blaming) check(tenant series.TenantID, source series.Source, ofRule bool) blameCheck {
	if b.db.options.Memory.Pool == nil || b.db.recovering() {
		return blameCheck{}
	}
	now := b.db.options.Now()
	b.review(now)
	return blameCheck{judge: b.judge, request: blame.Request{Now: now, Tenant: tenant, OfRule: ofRule, History: source&series.History != 0}}
}

// admit reports whether a newcomer is no part of an explosion that does harm.
func (k *blameCheck) admit(c *index.Newcomer) bool {
	var culprit blame.Culprit
	if k.judge == nil || k.judge.Admit(k.request, c.Labels(), c, &culprit) {
		return true
	}
	if k.culprit.Harm == "" {
		k.culprit = culprit
	}
	return false
}

// count is told of a newcomer that is sure to be created.
func (k *blameCheck) count(c *index.Newcomer) {
	if k.judge != nil {
		k.judge.Count(k.request, c.Labels(), c)
	}
}

// registrations finds or creates the series whose labels a record of the shared log has.
type registrations struct {
	blame  *blaming
	labels series.Batch
	found  []index.Ref
}

// restore returns the references of the record's registrations, until the next call. It counts
// the new series, so that this replica knows the culprit when it becomes the leader.
func (r *registrations) restore(table *index.Table, record *wal.Record, epoch uint32) []index.Ref {
	r.labels.Reset()
	for _, g := range record.Registrations {
		r.labels.AddEncodedRow(g.Labels)
	}
	var check blameCheck
	if loggedAt := int64(record.Clock >> 16); loggedAt >= r.blame.started.UnixMilli() { // A start replays the older ones.
		check = r.blame.check(record.Tenant, record.Source, false)
	}
	r.found = table.RestoreWithin(record.Tenant, &r.labels, epoch, r.found[:0], func(c *index.Newcomer) bool {
		check.count(c)
		return true
	})
	return r.found
}
