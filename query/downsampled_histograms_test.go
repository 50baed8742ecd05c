package query

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// nativeSender is a series of native histograms that goes on.
type nativeSender struct {
	kind   string
	r      *rand.Rand
	counts [8]int64
	zero   uint64
	sum    float64
}

// nativeKinds are what native histograms may be like: integers, floats, with custom
// bounds that change, gauges, with a schema and a zero bucket that change, and series that
// have floats too.
var nativeKinds = []string{"integer", "float", "custom", "gauge", "schema", "mixed"}

// nativeQueries are of appendNatives.
var nativeQueries = []string{
	`native_total`, `histogram_count(native_total)`, `timestamp(native_total)`, `native_total offset 3h`,
	`histogram_quantile(0.9, rate(native_total[1h]))`, `histogram_quantile(0.5, sum(rate(native_total{i=~"integer|schema"}[1h])))`,
	`histogram_avg(increase(native_total{i!="gauge"}[1h]))`, `histogram_fraction(0, 1.5, avg_over_time(native_total[1h]))`,
	`histogram_sum(last_over_time(native_total[1h]))`, `absent_over_time(native_total{i="integer"}[1h])`,
}

// next returns the next histogram, none if there is a float in its place.
func (n *nativeSender) next(at int64) (h *histogram.Histogram) {
	half := (at - thinnedFrom) / (day / 2)
	if n.r.IntN(300) == 0 {
		*n = nativeSender{kind: n.kind, r: n.r} // a restart
	}
	if n.r.IntN(500) == 0 {
		return &histogram.Histogram{Sum: math.Float64frombits(value.StaleNaN)}
	}
	for k := range n.counts {
		add := int64(n.r.IntN(4))
		if n.kind == "gauge" {
			n.counts[k] = add
		} else {
			n.counts[k] += add
		}
		n.sum += float64(add * int64(k))
	}
	n.zero += uint64(n.r.IntN(3))
	h = &histogram.Histogram{Schema: 2, ZeroThreshold: 0.001, ZeroCount: n.zero, Count: n.zero, Sum: n.sum}
	h.PositiveSpans = []histogram.Span{{Offset: -3, Length: 3}, {Offset: 2, Length: uint32(len(n.counts) - 3)}}
	switch {
	case n.kind == "gauge":
		h.CounterResetHint = histogram.GaugeType
	case n.kind == "schema" && half%5 == 3:
		h.Schema = 0
	case n.kind == "schema" && half%5 == 4:
		h.ZeroThreshold = 0.002
	case n.kind == "mixed" && half%3 == 1:
		return nil
	case n.kind == "custom":
		h.Schema, h.ZeroThreshold, h.ZeroCount, h.Count = histogram.CustomBucketsSchema, 0, 0, 0
		h.PositiveSpans = []histogram.Span{{Length: uint32(len(n.counts))}}
		h.CustomValues = []float64{1, 2, 3, 5, 8, 13, 21}
		if half%5 == 3 {
			h.CustomValues = []float64{1, 2, 4, 5, 8, 13, 21}
		}
	}
	before := int64(0)
	for _, count := range n.counts {
		h.PositiveBuckets = append(h.PositiveBuckets, count-before)
		h.Count += uint64(count)
		before = count
	}
	return h
}

// appendNatives appends a series of each of nativeKinds.
func appendNatives(t testing.TB, db *tsdb.DB) {
	t.Helper()
	for i, kind := range nativeKinds {
		n := nativeSender{kind: kind, r: rand.New(rand.NewPCG(9, uint64(i)))}
		var batch series.Batch
		batch.AddSeries(labels.FromStrings("__name__", "native_total", "i", kind))
		for at := thinnedFrom + int64(i); at < thinnedFrom+downsampledDays*day; at += 6 * 60_000 {
			switch h := n.next(at); {
			case h == nil:
				batch.AddSample(at, 0, float64(at%day))
			case kind == "float":
				batch.AddHistogram(series.Histogram{Timestamp: at, Float: h.ToFloat(nil).Mul(0.5)})
			default:
				batch.AddHistogram(series.Histogram{Timestamp: at, Int: h})
			}
		}
		appendBatch(t, db, &batch)
	}
}
