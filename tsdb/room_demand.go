package tsdb

import (
	"time"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/internal/memory"
)

const (
	// demandLasts spans the time between two scrapes, and a request's wait.
	demandLasts = 2 * time.Minute
	// yieldPercentMin of the limit are worth an early flush or a sweep.
	yieldPercentMin = 5
	// headroomPercent is for the series that arrive during that flush.
	headroomPercent = 10
)

// demand is the most memory that a query or a scrape has recently wanted beside the series.
type demand struct {
	bytes int64
	at    time.Time
}

// reviewDemandLocked decides whether young series make way for the demand. Otherwise a flood would
// keep the whole share of the series, although nobody writes to its series again.
// Steady series never make way.
func (r *room) reviewDemandLocked(size index.Size) {
	wanted := r.pool().TakeWanted()
	if wanted == 0 && r.demand.bytes == 0 {
		return
	}
	if now := r.options.Now(); wanted >= r.demand.bytes || now.Sub(r.demand.at).Abs() >= demandLasts {
		r.demand = demand{wanted, now}
	}
	free := r.pool().Part(memory.PoolPercent-memory.CachesPercent-headroomPercent) - r.pool().SeriesBytes()
	young := r.indexBytes / int64(max(size.Series, 1)) * int64(size.Series-size.Steady)
	r.yielding.Store(r.demand.bytes > max(free, 0) && young >= r.part(yieldPercentMin))
}
