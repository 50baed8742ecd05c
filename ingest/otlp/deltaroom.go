package otlp

import (
	"fmt"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

const (
	// streamBytes is about what a stream takes with its places in the map and the list, and momentBytes a moment.
	streamBytes, momentBytes = 240, 104
	// metricBuckets is the number of counters among which the metrics are spread.
	metricBuckets = 1024
	// A full tenant gets a quarter more series, but none of a metric that has a fifth of them. So a metric
	// that explodes leaves room for the new series of others.
	reserveShare, largeShare = 4, 5
)

func bucketOf(tenant series.TenantID, key series.Labels) int {
	return int((xxh3.Hash(key.Get(series.MetricName)) + uint64(tenant)) % metricBuckets)
}

// share is what the streams of one tenant take.
type share struct {
	streams int
	bytes   int64
}

func (x *Deltas) shareLocked(tenant series.TenantID) *share {
	if x.byTenant[tenant] == nil {
		x.byTenant[tenant] = &share{}
	}
	return x.byTenant[tenant]
}

// fullLocked reports whether there is no room for a new series. A tenant may take as much memory as stays free,
// so the next tenant finds room too.
func (x *Deltas) fullLocked(tenant series.TenantID, key series.Labels) bool {
	own := x.shareLocked(tenant)
	most, bytes := x.options.SeriesMax, own.bytes+x.pastBytes
	if x.byMetric[bucketOf(tenant, key)] < own.streams/largeShare {
		most += most / reserveShare
		bytes /= 2
	}
	return own.streams >= most || bytes > x.options.Pool.PinnedFree()
}

// piecesMaxLocked returns how many deltas a series may remember. New series have the first claim on the memory.
func (x *Deltas) piecesMaxLocked(s *stream) int {
	if s.share.bytes > x.options.Pool.PinnedFree()/2 {
		return piecesMin
	}
	return piecesMax
}

// chargeLocked follows a change of a stream.
func (x *Deltas) chargeLocked(s *stream) {
	bytes := streamBytes + len(s.key) + cap(s.pieces)*int(unsafe.Sizeof(piece{}))
	if s.sum.histogram != nil {
		bytes += s.sum.histogram.Size()
	}
	x.holder.Add(int64(bytes - s.bytes))
	s.share.bytes += int64(bytes - s.bytes)
	s.bytes = bytes
}

// problem puts a refusal of add into words.
func (x *Deltas) problem(tenant series.TenantID, reason series.Reason, d delta) string {
	switch reason {
	case series.ReasonTooFarAhead:
		return fmt.Sprintf("a delta at %d ms is more than %s ahead of the clock (storage.future-bound)", d.at, x.options.AheadMax)
	case ReasonLateDelta:
		return fmt.Sprintf("a delta from %d to %d ms may be in the sum already: the server does not remember the deltas of that time; "+
			"otlp.native-deltas accepts deltas of any age", d.start, d.at)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	count := x.shareLocked(tenant).streams
	if count < x.options.SeriesMax {
		return fmt.Sprintf("the tenant's %d sums of deltas fill their share of the memory (storage.memory)", count)
	}
	return fmt.Sprintf("the tenant has %d sums of deltas, the limit is %d (otlp.max-delta-series)", count, x.options.SeriesMax)
}
