package tenant

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/series"
)

// Usage counts what a tenant does.
type Usage struct {
	Samples atomic.Uint64 // stored, native histograms too
	Refused atomic.Uint64 // samples
	// Throttled samples came too fast; they come again.
	Throttled atomic.Uint64
	Queries   atomic.Uint64
}

// Note counts what came of a batch.
func (u *Usage) Note(o *series.Outcome) {
	u.Samples.Add(uint64(o.Samples + o.Histograms))
	u.refuse(o.Refused)
}

func (u *Usage) refuse(list series.Refusals) {
	for _, r := range list.All() {
		u.Refused.Add(uint64(r.Samples + r.Histograms))
	}
}

// shownMax is how many tenants have metrics of their own: the first ones. All
// others are summed up as "other".
const shownMax = 100

const other = "other"

// NewCollector returns the metrics of a registry's tenants. active counts the
// series in memory by tenant.
func NewCollector(r *Registry, active func() map[series.TenantID]int) prometheus.Collector {
	with := metric.In(nil, "varve_tenant_")
	samples := with.Declare("samples_total", "Samples stored, by tenant; those after the first hundred are summed up as other.", "tenant")
	refused := with.Declare("refused_samples_total", "Samples refused by the storage or a limit, by tenant.", "tenant")
	throttled := with.Declare("throttled_samples_total",
		"Samples turned away until later because their tenant writes too fast, by tenant.", "tenant")
	queries := with.Declare("queries_total", "Requests that read, by tenant.", "tenant")
	inMemory := with.Declare("active_series", "Series in memory, by tenant.", "tenant")
	tenants := with.Declare("known_tenants", "Tenants that are registered, the default one too.")
	return with.Collect(func(to metric.Scrape) {
		list, active := r.List(), active()
		type figures struct{ samples, refused, throttled, queries, series float64 }
		sums := map[string]*figures{}
		for i, t := range list {
			name := t.Name
			if i >= shownMax {
				name = other
			}
			f := sums[name]
			if f == nil {
				f = &figures{}
				sums[name] = f
			}
			f.samples += float64(t.Usage.Samples.Load())
			f.refused += float64(t.Usage.Refused.Load())
			f.throttled += float64(t.Usage.Throttled.Load())
			f.queries += float64(t.Usage.Queries.Load())
			f.series += float64(active[t.ID])
		}
		for name, f := range sums {
			samples(to, f.samples, name)
			refused(to, f.refused, name)
			throttled(to, f.throttled, name)
			queries(to, f.queries, name)
			inMemory(to, f.series, name)
		}
		tenants(to, float64(len(list)))
	})
}
