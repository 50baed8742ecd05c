package pressure

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
)

// Register adds the metrics of culprits and of the memory for series.
func (r Reporter) Register(registerer prometheus.Registerer) {
	with := metric.In(registerer, "varve_")
	// The prefix varve_tenant_ keeps these names in the tenant's regions. A scrape would rename a label job.
	names := []string{"tenant", "metric", "label", "culprit_job", "rule"}
	refused := with.Declare("tenant_culprit_refused",
		"For each explosion of series, on the leader: 1 if its new series are refused, else 0. The relabelling rule ends it.", names...)
	pace := with.Declare("tenant_culprit_series_per_second", "New series of an explosion, before any refusal.", names...)
	limit := with.Declare("series_memory_limit_bytes", "Memory limit in force for series. In a cluster it is the smallest member's.")
	weight := with.Declare("series_weight_bytes", "Memory that the series need, apart from their further samples.")
	short := with.Declare("series_memory_short", "1 if the memory limit makes writes wait or flushes come too early, else 0.")
	with.Collect(func(to metric.Scrape) {
		p, leads := r.pressure(), r.Leads()
		limit(to, float64(p.Limit))
		weight(to, float64(p.Weight))
		short(to, metric.OneIf(leads && r.symptom(p) != ""))
		if !leads {
			return
		}
		for _, c := range r.Store.Culprits() {
			name := c.Metric
			if c.Prefix != "" {
				name = c.Prefix + "*"
			}
			values := []string{r.TenantName(c.Tenant), name, c.Label, c.Job, c.Rule()}
			refused(to, metric.OneIf(c.Refused()), values...)
			pace(to, c.SeriesPerSecond, values...)
		}
	})
}
