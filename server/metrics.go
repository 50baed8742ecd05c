package server

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/varve-db/varve/internal/machine"
	"github.com/varve-db/varve/internal/metric"
	"github.com/varve-db/varve/internal/platform"
	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/series"
)

// Build says which program this is.
type Build struct {
	Version   string `json:"version"`
	Revision  string `json:"revision"`
	BuildDate string `json:"buildDate"`
	GoVersion string `json:"goVersion"`
}

type metrics struct {
	crowded  prometheus.Counter
	reloads  *prometheus.CounterVec
	scrapes  prometheus.Counter
	failures prometheus.Counter
}

// How reloads end, as the metric says it.
const (
	reloadSucceeded = "success"
	reloadFailed    = "failure"
)

func newMetrics(r prometheus.Registerer, log *LogQueue) *metrics {
	with := metric.In(r, "varve_server_")
	m := &metrics{
		crowded:  with.Counter("refused_connections_total", "Connections refused because their address had too many."),
		reloads:  with.CounterVec("reloads_total", "Reloads of the configuration, by outcome.", "outcome"),
		scrapes:  with.Counter("self_scrapes_total", "Times that the node's own metrics were stored."),
		failures: with.Counter("failed_self_scrapes_total", "Times that the node's own metrics could not be stored."),
	}
	with.CounterFunc("lost_log_lines_total", "Lines of the log that were lost, because standard error was blocked or closed.",
		func() float64 { return float64(log.Lost()) })
	for _, outcome := range []string{reloadSucceeded, reloadFailed} {
		m.reloads.WithLabelValues(outcome) // one that begins with its first failure has not increased
	}
	return m
}

// reloadGauges report whether the node's files are in force, also under Prometheus's names.
func reloadGauges(with *metric.Set, last func() *loaded) {
	const help = "1 if the last reading of the configuration and the rule files succeeded, else 0."
	succeeded := func() float64 { return metric.OneIf(last().ok) }
	with.GaugeFunc("varve_server_last_reload_successful", help, succeeded)
	with.GaugeFunc("prometheus_config_last_reload_successful", help, succeeded)
	with.GaugeFunc("prometheus_config_last_reload_success_timestamp_seconds", "Time of the start or of the last successful reload.",
		func() float64 { return float64(last().at.UnixMilli()) / 1000 })
}

// standInGauges adds what tools ask of the Prometheus that a node replaces.
func (b *base) standInGauges() {
	n := b.node
	if n.options.Prometheus == nil {
		return
	}
	with := metric.In(n.registry, "prometheus_")
	with.GaugeVec("build_info", "Always 1; the version is that of the Prometheus whose API Varve has.", "version", "goversion").
		WithLabelValues(api.PrometheusVersion, n.options.Build.GoVersion).Set(1)
	with.GaugeFunc("tsdb_head_series", "Series in memory.", func() (sum float64) {
		for _, count := range b.db.SeriesByTenant() {
			sum += float64(count)
		}
		return sum
	})
	with.GaugeFunc("tsdb_lowest_timestamp_seconds", "Time of the oldest sample, or the present if there is none.", func() float64 {
		lowest := n.options.Now().UnixMilli()
		blocks, err := b.db.Blocks()
		if err != nil {
			return math.NaN()
		}
		if len(blocks) == 0 { // Stats walks the index, so it serves only until the first flush.
			if s := b.db.Stats(series.DefaultTenant, 1); s.MinTime <= s.MaxTime {
				lowest = s.MinTime
			}
		}
		for _, block := range blocks {
			lowest = min(lowest, block.MinTime)
		}
		for _, p := range b.archive.catalog.Snapshot().All() {
			for _, o := range p.Objects {
				if o.Summary.Samples > 0 {
					lowest = min(lowest, max(o.Summary.MinTime, b.db.OldestKept()))
				}
			}
		}
		return float64(lowest) / 1000
	})
}

// newRegistry returns a registry with the collectors of the process and the
// node's static facts.
func newRegistry(build Build, r machine.Resources) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	info := prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "varve_build_info", Help: "Always 1; the labels say which program this is.",
		ConstLabels: prometheus.Labels{"version": build.Version, "revision": build.Revision, "goversion": build.GoVersion},
	})
	info.Set(1)
	with := metric.In(registry, "varve_server_")
	limit := r.Limit + min(r.KeyMemory, r.Limit) // The keys in memory have taken up to half of it.
	with.Gauge("memory_limit_bytes", "Memory that the machine, the container or storage.memory-limit allows.").Set(float64(limit))
	anonymous := with.Declare("anonymous_memory_bytes", "Resident memory without mapped files, such as the program. Only Linux has it.")
	with.Collect(func(to metric.Scrape) {
		if bytes, err := platform.AnonymousBytes(); err == nil {
			anonymous(to, float64(bytes))
		}
	})
	with.Gauge("cores", "CPU cores that the machine or the container allows.").Set(float64(r.CoresFound))
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), info)
	return registry
}
