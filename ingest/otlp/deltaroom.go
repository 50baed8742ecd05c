package otlp

import (
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/series"
)

const (
	// streamBytes is about what a stream takes with its places in the map and the list, and momentBytes a moment.
	streamBytes, momentBytes = 216, 80
	// metricBuckets is the number of counters among which the metrics are spread.
	metricBuckets = 1024
	// A full Deltas takes a quarter more series, but none of a metric that has a fifth of all. So a metric
	// that explodes leaves room for the new series of others.
	reserveShare, largeShare = 4, 5
)

func bucketOf(tenant series.TenantID, key series.Labels) int {
	return int((xxh3.Hash(key.Get(series.MetricName)) + uint64(tenant)) % metricBuckets)
}

// fullLocked reports whether there is no room for a new series of the metrics in a bucket.
func (x *Deltas) fullLocked(bucket int) bool {
	most, bytes := x.options.SeriesMax, x.holder.Bytes()
	if x.byMetric[bucket] < len(x.streams)/largeShare {
		most += most / reserveShare
		bytes /= 2
	}
	return len(x.streams) >= most || bytes > x.options.Pool.PinnedFree()
}

// chargeLocked follows a change of a stream.
func (x *Deltas) chargeLocked(s *stream) {
	bytes := streamBytes + len(s.key) + cap(s.sums)*int(unsafe.Sizeof(sumAt{}))
	if s.histogram != nil {
		bytes += s.histogram.Size()
	}
	x.holder.Add(int64(bytes - s.bytes))
	s.bytes = bytes
}
