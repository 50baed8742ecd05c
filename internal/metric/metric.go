// Package metric declares and registers the node's own metrics.
//
// Above: every package that has metrics. Below: Prometheus's client library.
// Concurrency: one goroutine fills a Set; its metrics may be used together.
package metric

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Set registers each metric that it makes.
type Set struct {
	registerer prometheus.Registerer
	prefix     string
	registered []prometheus.Collector
	declared   []*prometheus.Desc // for the next Collect
}

// In returns a Set whose names begin with prefix. With a nil r its metrics work, but nobody gathers them.
func In(r prometheus.Registerer, prefix string) *Set { return &Set{registerer: r, prefix: prefix} }

// Add registers a collector. It panics if a name is taken.
func Add[C prometheus.Collector](s *Set, c C) C {
	if s.registerer != nil {
		s.registerer.MustRegister(c)
		s.registered = append(s.registered, c)
	}
	return c
}

// Unregister frees the names of all metrics of the Set.
func (s *Set) Unregister() {
	for _, c := range s.registered {
		s.registerer.Unregister(c)
	}
}

// Counter makes a counter.
func (s *Set) Counter(name, help string) prometheus.Counter {
	return Add(s, prometheus.NewCounter(prometheus.CounterOpts{Name: s.prefix + name, Help: help}))
}

// CounterVec makes a counter with labels.
func (s *Set) CounterVec(name, help string, labels ...string) *prometheus.CounterVec {
	return Add(s, prometheus.NewCounterVec(prometheus.CounterOpts{Name: s.prefix + name, Help: help}, labels))
}

// CounterFunc makes a counter that calls value at each scrape.
func (s *Set) CounterFunc(name, help string, value func() float64) {
	Add(s, prometheus.NewCounterFunc(prometheus.CounterOpts{Name: s.prefix + name, Help: help}, value))
}

// Gauge makes a gauge.
func (s *Set) Gauge(name, help string) prometheus.Gauge {
	return Add(s, prometheus.NewGauge(prometheus.GaugeOpts{Name: s.prefix + name, Help: help}))
}

// GaugeVec makes a gauge with labels.
func (s *Set) GaugeVec(name, help string, labels ...string) *prometheus.GaugeVec {
	return Add(s, prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: s.prefix + name, Help: help}, labels))
}

// GaugeFunc makes a gauge that calls value at each scrape.
func (s *Set) GaugeFunc(name, help string, value func() float64) {
	Add(s, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: s.prefix + name, Help: help}, value))
}

// Histogram makes a histogram.
func (s *Set) Histogram(name, help string, buckets []float64) prometheus.Histogram {
	return Add(s, prometheus.NewHistogram(prometheus.HistogramOpts{Name: s.prefix + name, Help: help, Buckets: buckets}))
}

// HistogramVec makes a histogram with labels.
func (s *Set) HistogramVec(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
	return Add(s, prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: s.prefix + name, Help: help, Buckets: buckets}, labels))
}

// Scrape takes the samples of one scrape.
type Scrape = chan<- prometheus.Metric

// Declare describes a metric of the next Collect, and returns the function that reports a sample of it.
// A name that ends in _total is a counter, and any other is a gauge.
func (s *Set) Declare(name, help string, labels ...string) func(to Scrape, value float64, labels ...string) {
	desc := prometheus.NewDesc(s.prefix+name, help, labels, nil)
	s.declared = append(s.declared, desc)
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return func(to Scrape, value float64, labels ...string) {
		to <- prometheus.MustNewConstMetric(desc, kind, value, labels...)
	}
}

// Collect has each scrape call collect, which reports the declared metrics.
func (s *Set) Collect(collect func(Scrape)) prometheus.Collector {
	c := &collector{s.declared, collect}
	s.declared = nil
	return Add(s, c)
}

type collector struct {
	descs   []*prometheus.Desc
	collect func(Scrape)
}

func (c *collector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range c.descs {
		to <- d
	}
}

func (c *collector) Collect(to Scrape) { c.collect(to) }

// OneIf returns 1 for true and 0 for false.
func OneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
