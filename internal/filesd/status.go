package filesd

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/file"

	"github.com/varve-db/varve/internal/metric"
)

// Status is the metrics of all file discoveries, under Prometheus's names, and the
// state of their files.
type Status struct {
	discovery.MetricRegisterer
	readErrors, watchErrors prometheus.Counter
	scans                   prometheus.Summary
	modified                *prometheus.Desc

	mu    sync.Mutex
	files map[*discoverer]map[string]fileState // of those that run
}

// NewStatus returns a Status whose metrics Install adds to r.
func NewStatus(r prometheus.Registerer) *Status {
	with := metric.In(nil, "prometheus_sd_file_")
	s := &Status{
		readErrors:  with.Counter("read_errors_total", "The number of File-SD read errors."),
		watchErrors: with.Counter("watcher_errors_total", "The number of File-SD errors caused by filesystem watch failures."),
		scans: prometheus.NewSummary(prometheus.SummaryOpts{
			Name: "prometheus_sd_file_scan_duration_seconds", Help: "The duration of the File-SD scan in seconds.",
			Objectives: map[float64]float64{0.5: 0.05, 0.9: 0.01, 0.99: 0.001},
		}),
		modified: prometheus.NewDesc("prometheus_sd_file_mtime_seconds",
			"Timestamp (mtime) of files read by FileSD. Timestamp is set at read time.", []string{"filename"}, nil),
		files: map[*discoverer]map[string]fileState{},
	}
	s.MetricRegisterer = discovery.NewMetricRegisterer(r, []prometheus.Collector{s.readErrors, s.watchErrors, s.scans, s})
	return s
}

// Install puts s in place of the metrics of Prometheus's file discovery. Call it
// before a discovery.Manager uses metrics.
func (s *Status) Install(metrics *discovery.SDMetrics) error {
	metrics.MechanismMetrics[name].Unregister()
	metrics.MechanismMetrics[name] = s
	return s.Register()
}

// Register implements discovery.DiscovererMetrics.
func (s *Status) Register() error { return s.RegisterMetrics() }

// Unregister implements discovery.DiscovererMetrics.
func (s *Status) Unregister() { s.UnregisterMetrics() }

// Err returns the error of the first file of configs that cannot be read at present. Without one, it returns that of
// the first file that is read in part.
func (s *Status) Err(configs discovery.Configs) (partial error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range configs {
		wanted, ok := c.(*file.SDConfig)
		for d, files := range s.files {
			if !ok || !slices.Equal(d.config.patterns, wanted.Files) {
				continue
			}
			for _, path := range slices.Sorted(maps.Keys(files)) {
				err := files[path].err
				if err != nil && !Partial(err) {
					return err
				}
				partial = cmp.Or(partial, err)
			}
		}
	}
	return partial
}

// Describe implements prometheus.Collector.
func (s *Status) Describe(to chan<- *prometheus.Desc) { to <- s.modified }

// Collect implements prometheus.Collector.
func (s *Status) Collect(to chan<- prometheus.Metric) {
	all := map[string]fileState{}
	s.mu.Lock()
	for _, files := range s.files {
		maps.Copy(all, files)
	}
	s.mu.Unlock()
	for path, state := range all {
		m, err := prometheus.NewConstMetric(s.modified, prometheus.GaugeValue, float64(state.modified.Unix()), path)
		if err == nil && !state.modified.IsZero() { // a path that is no UTF-8 has no metric
			to <- m
		}
	}
}

func (s *Status) set(d *discoverer, files map[string]fileState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[d] = files
}

func (s *Status) remove(d *discoverer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.files, d)
}
