package otlp

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/ingest/tail"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/memory/heaptest"
	"github.com/varve-db/varve/series"
)

func TestAFloodOfDeltasLeavesRoomForOtherMetrics(t *testing.T) {
	h := &histogram.Histogram{Count: 20, PositiveSpans: []histogram.Span{{Length: 20}}, PositiveBuckets: make([]int64, 20)}
	h.PositiveBuckets[0] = 1
	for _, histograms := range []bool{false, true} {
		pool, now := memory.NewPool(32<<20), time.Unix(1e9, 0)
		x := NewDeltas(DeltaOptions{Pool: pool, Now: func() time.Time { return now }})
		add := func(metric string, i int) (reason series.Reason) {
			key := series.AppendLabels(nil, labels.FromStrings("__name__", metric, "path", fmt.Sprintf("%098d", i)))
			d := delta{sample: sample{at: 1, value: 1}, id: 1}
			if histograms {
				d.histogram = h.ToFloat(nil)
			}
			_, reason = x.add(0, key, d, tail.Tail{})
			return reason
		}
		before := heaptest.Live()
		for i := range 30_000 {
			add("flood", i)
		}
		heaptest.Expect(t, before, pool.SeriesBytes())
		if flood, other := add("flood", -1), add("other", 0); flood != ReasonTooManyDeltas || other != "" || pool.SeriesBytes() > pool.Part(21) {
			t.Errorf("the flood gets %q and another metric %q, at %d bytes", flood, other, pool.SeriesBytes())
		}
		now = now.Add(2 * time.Hour)
		if add("flood", -1) != "" || pool.SeriesBytes()-x.pastBytes > 1000 {
			t.Errorf("%d bytes are held after the flood", pool.SeriesBytes())
		}
	}
}
