package tsdb

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/index"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/view"
)

// An import ends an epoch every few seconds, more often than live series are scraped. So a
// flush with old samples spares the live series of the last minutes, which would come back
// as new ones. Imported series leave with their epoch.

const (
	// epochSeriesBytes is the least that a series takes in an epoch. No more series are
	// spared than one epoch could hold.
	epochSeriesBytes = 112
	recentFlushesMax = 4096
)

// sparing decides which series get the grace.
type sparing struct {
	recent  []recentFlush                              // see graceAfter
	limited atomic.Pointer[func(series.TenantID) bool] // see KeepLive
}

// recentFlush is when an epoch was flushed.
type recentFlush struct {
	epoch uint64
	at    time.Time
}

// gracePeriod is shorter than an ordinary epoch, so it has no effect without an import.
func (u *upkeep) gracePeriod() time.Duration { return u.epochs.options.EpochAgeMax / 2 }

// presentFrom returns the time from which samples of the epoch count as live.
func (u *upkeep) presentFrom(e *view.Epoch) int64 {
	return e.Opened.Add(-u.gracePeriod()).UnixMilli()
}

func hasSampleFrom(s *head.Series, from int64) bool {
	return s.Open.Count > 0 && s.Open.MaxTime >= from || len(s.Extra) > 0 && s.Extra[len(s.Extra)-1].Time >= from
}

// graceAfter records the flush of e and returns which series its sweep spares. The caller
// holds flushMu.
func (u *upkeep) graceAfter(e *view.Epoch, now time.Time) index.Grace {
	u.spared.recent = slices.DeleteFunc(u.spared.recent, func(f recentFlush) bool { return now.Sub(f.at) > u.gracePeriod() })
	if len(u.spared.recent) < recentFlushesMax {
		u.spared.recent = append(u.spared.recent, recentFlush{e.ID, now})
	}
	if first, _ := e.Range(); first >= u.presentFrom(e) {
		return u.graceOfLimited()
	}
	return u.grace()
}

// KeepLive gives some tenants the grace at each flush and erasure. A move ends epochs early too, and a
// flood could take the place of the live series within a tenant's limit.
func (u *upkeep) KeepLive(limited func(series.TenantID) bool) { u.spared.limited.Store(&limited) }

// graceOfLimited returns the grace of KeepLive. The caller holds flushMu.
func (u *upkeep) graceOfLimited() (g index.Grace) {
	if limited := u.spared.limited.Load(); limited != nil && len(u.spared.recent) > 0 {
		g = u.grace()
		g.Only = *limited
	}
	return g
}

func (u *upkeep) grace() index.Grace {
	return index.Grace{Since: uint32(u.spared.recent[0].epoch), SeriesMax: int(u.epochs.options.EpochBytesMax / epochSeriesBytes)}
}
