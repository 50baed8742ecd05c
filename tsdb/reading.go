package tsdb

import (
	"context"
	"math"
	"time"

	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/read"
)

// What readers of a DB name.
type (
	// Querier reads a tenant's samples of a range of time, as they were when it was made.
	Querier = read.Querier
	// ColumnSet is the series of a selection, to be read as whole columns.
	ColumnSet = read.ColumnSet
	// Census says which series to count.
	Census = read.Census
	// WindowRange says which windows are wanted.
	WindowRange = read.WindowRange
	// StoredWindows names partitions, and one of the widths that they have.
	StoredWindows = read.StoredWindows
	// WindowSet is the series of a selection, each as windows.
	WindowSet = read.WindowSet
)

// factsBytes bounds what is kept of sealed generations to find and count their series
// again: for each label that is asked for, and for the newest samples, four bytes a
// series, and the label sets of selections that are not large.
func (db *DB) factsBytes() int64 {
	// One fact may take a quarter of the room. That is a column of all series that the memory can hold.
	const least, percent = 64 << 20, 4
	if pool := db.options.Memory.Pool; pool != nil {
		return min(max(pool.Part(percent), least), math.MaxInt/2)
	}
	return least
}

// timesCacheBytes bounds the decoded timestamps of sealed generations that a
// database keeps for all its readers.
const timesCacheBytes = 64 << 20

// summariesBytes bounds the summaries of sealed generations, each of about 130 bytes a series.
const summariesBytes = 128 << 20

// listPercent is the part of the memory limit that the label sets of a selection may take at once. Two such lists
// fit into what requests have when the series fill their share.
const listPercent = 4

// openReading makes what queriers read.
func (db *DB) openReading() {
	r := &db.readable
	r.Rows, r.Series, r.Width = db.store, db.table, db.options.Width.Milliseconds()
	r.Times, r.Facts = block.NewTimesCache(timesCacheBytes), block.NewFacts(int(db.factsBytes()))
	r.Summaries = read.NewSummaries(summariesBytes)
	r.Lifetimes, r.Horizon = db.lifetimes, &db.horizon.Int64
	r.Views, r.Damages = db.current, db.damages
	r.CensusSeriesMin = block.SelectedFew
	if pool := db.options.Memory.Pool; pool != nil {
		r.ListBytesMax = pool.Part(listPercent)
	}
}

// Caches returns the caches of readers that no request is charged for.
func (db *DB) Caches() []memory.Shrinkable {
	return []memory.Shrinkable{
		{BytesMax: db.factsBytes(), Resize: db.readable.Facts.Resize},
		{BytesMax: timesCacheBytes, Resize: db.readable.Times.Resize},
	}
}

// metDamage is told of damage that is new: answers may be others now.
func (db *DB) metDamage() {
	db.changed()
	db.metrics.damaged.Inc()
}

// Querier returns a querier of the samples with times in [mint, maxt]. After Start it
// waits for what the log holds.
func (db *DB) Querier(tenant series.TenantID, mint, maxt int64) (*read.Querier, error) {
	if err := db.Recovered(context.Background()); err != nil {
		return nil, err
	}
	return db.readable.Querier(tenant, mint, maxt)
}

// Obstructs returns a function that reports whether a querier made now has come to keep writes from
// their memory: it holds an epoch that others have let go, and the series have no room.
func (db *DB) Obstructs() func() bool {
	const waitedMax = 30 * time.Second
	held := db.firstEpochInView()
	return func() bool {
		if db.firstEpochInView() <= held {
			return false
		}
		p := db.Pressure() // It does not count the waits of imports, so the bytes tell of these.
		return p.Waited >= waitedMax || db.options.Memory.Pool.SeriesBytes() >= p.Limit/100*tightPercent
	}
}

// firstEpochInView returns the oldest epoch that a new querier gets, 0 if there is none.
func (db *DB) firstEpochInView() uint64 {
	v, err := db.current.Acquire()
	if err != nil {
		return 0
	}
	defer db.current.Release(v)
	if len(v.Epochs) == 0 {
		return 0
	}
	return v.Epochs[0].ID
}

// Snapshot returns the present view, for several queriers. After Start it waits for what the log holds.
func (db *DB) Snapshot(ctx context.Context) (*read.Snapshot, error) {
	if err := db.Recovered(ctx); err != nil {
		return nil, err
	}
	return db.readable.Snapshot()
}

// Queryable returns the tenant's samples as Prometheus's engine wants them.
func (db *DB) Queryable(tenant series.TenantID) storage.Queryable {
	return read.NewQueryable(db, tenant)
}

// ExemplarQueryable returns the tenant's exemplars.
func (db *DB) ExemplarQueryable(tenant series.TenantID) storage.ExemplarQueryable {
	return read.NewExemplarQueryable(db, tenant)
}

// Metadata returns what is known of the tenant's metrics, ordered by name: of
// all, or of the one called metric if it is not empty; at most limit if that is
// above 0.
func (db *DB) Metadata(tenant series.TenantID, metric string, limit int) []series.Metadata {
	return db.metadata.List(tenant, metric, limit)
}
