package tsdb

import (
	"context"

	"github.com/prometheus/prometheus/storage"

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
const factsBytes = 64 << 20

// timesCacheBytes bounds the decoded timestamps of sealed generations that a
// database keeps for all its readers.
const timesCacheBytes = 64 << 20

// summariesBytes bounds the summaries of sealed generations, each of about 130 bytes a series.
const summariesBytes = 128 << 20

// openReading makes what queriers read.
func (db *DB) openReading() {
	r := &db.readable
	r.Rows, r.Series, r.Width = db.store, db.table, db.options.Width.Milliseconds()
	r.Times, r.Facts = block.NewTimesCache(timesCacheBytes), block.NewFacts(factsBytes)
	r.Summaries = read.NewSummaries(summariesBytes)
	r.Lifetimes, r.Horizon = db.lifetimes, &db.horizon
	r.Views, r.Damages = db.current, db.damages
	r.CensusSeriesMin = block.SelectedFew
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
