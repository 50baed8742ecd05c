package query

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/query/cache"
)

// resultMetrics count what is kept of results, and what that saves.
type resultMetrics struct {
	hits, misses, unsuited, waits, reused, computed prometheus.Counter
}

func newResultMetrics(registerer prometheus.Registerer, c *cache.Cache) *resultMetrics {
	with := metric.In(registerer, "varve_query_cache_")
	m := &resultMetrics{
		hits:   with.Counter("hits_total", "Range queries served from cached results, in whole or in part."),
		misses: with.Counter("misses_total", "Range queries of which no kept result was of use."),
		unsuited: with.Counter("unsuited_total",
			"Range queries whose results are not kept, as a step's result may depend on the other steps."),
		waits:    with.Counter("waits_total", "Times that a range query waited for the result of an equal one."),
		reused:   with.Counter("reused_steps_total", "Steps of range queries that were read from kept results."),
		computed: with.Counter("computed_steps_total", "Steps of range queries that were computed because no kept result had them."),
	}
	with.GaugeFunc("bytes", "Memory for kept results, which is outside the Go heap.", func() float64 { return float64(c.Bytes()) })
	return m
}

// extended counts a query of whose steps so many were reused.
func (m *resultMetrics) extended(reused, all int) {
	m.hits.Inc()
	m.reused.Add(float64(reused))
	m.computed.Add(float64(all - reused))
}
