//go:build e2e && linux

package otel

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/otlptranslator"
	"go.opentelemetry.io/collector/pdata/pcommon"
	"go.opentelemetry.io/collector/pdata/pmetric"

	"github.com/varve-db/varve/e2e/otel/recorded"
)

// identities has the resource attributes that tell the fleet's resources apart, with their labels.
var identities = map[string]string{
	"service.name": "job", "service.instance.id": "instance", "host.name": "host_name", "process.pid": "process_pid",
	// A process keeps its id when it runs another program or changes its user. The kernel's workers often rename themselves.
	"process.executable.name": "process_executable_name", "process.owner": "process_owner",
}

// sentSamples is what some requests hold, as the Collector's own library reads them. Of a histogram it has the count.
type sentSamples struct {
	series map[string]map[int64]float64 // by the printed labels, then by the millisecond
	// other has the labels of resource attributes that are no identities. Varve may store them or not.
	other map[string]bool
}

func samplesOf(t *testing.T, requests []recorded.Request) sentSamples {
	s := sentSamples{series: map[string]map[int64]float64{}, other: map[string]bool{}}
	for _, request := range requests {
		metrics, err := new(pmetric.ProtoUnmarshaler).UnmarshalMetrics(request.Body)
		must(t, err)
		for _, resource := range metrics.ResourceMetrics().All() {
			identity := map[string]string{}
			for key, value := range resource.Resource().Attributes().All() {
				if label, identifies := identities[key]; identifies {
					identity[label] = value.AsString()
				} else {
					s.other[labelName(key)] = true
				}
			}
			for _, scope := range resource.ScopeMetrics().All() {
				for _, metric := range scope.Metrics().All() {
					s.addMetric(t, identity, metric)
				}
			}
		}
	}
	return s
}

func labelName(attribute string) string { return strings.ReplaceAll(attribute, ".", "_") }

type point interface {
	Attributes() pcommon.Map
	Timestamp() pcommon.Timestamp
}

func (s sentSamples) addMetric(t *testing.T, identity map[string]string, metric pmetric.Metric) {
	add := func(kind otlptranslator.MetricType, suffix string, p point, value float64) {
		namer := otlptranslator.NewMetricNamer("", otlptranslator.UnderscoreEscapingWithSuffixes)
		name, err := namer.Build(otlptranslator.Metric{Name: metric.Name(), Unit: metric.Unit(), Type: kind})
		must(t, err)
		labels := maps.Clone(identity)
		labels["__name__"] = name + suffix
		for key, value := range p.Attributes().All() {
			labels[labelName(key)] = value.AsString()
		}
		key := fmt.Sprint(labels)
		if s.series[key] == nil {
			s.series[key] = map[int64]float64{}
		}
		s.series[key][p.Timestamp().AsTime().UnixMilli()] = value
	}
	addNumbers := func(kind otlptranslator.MetricType, points pmetric.NumberDataPointSlice) {
		for _, p := range points.All() {
			add(kind, "", p, p.DoubleValue()+float64(p.IntValue())) // The value of the other type is 0.
		}
	}
	switch kind := metric.Type(); {
	case kind == pmetric.MetricTypeGauge:
		addNumbers(otlptranslator.MetricTypeGauge, metric.Gauge().DataPoints())
	case kind == pmetric.MetricTypeSum && metric.Sum().IsMonotonic():
		addNumbers(otlptranslator.MetricTypeMonotonicCounter, metric.Sum().DataPoints())
	case kind == pmetric.MetricTypeSum:
		addNumbers(otlptranslator.MetricTypeNonMonotonicCounter, metric.Sum().DataPoints())
	case kind == pmetric.MetricTypeHistogram:
		for _, p := range metric.Histogram().DataPoints().All() {
			add(otlptranslator.MetricTypeHistogram, "_count", p, float64(p.Count()))
		}
	case kind == pmetric.MetricTypeExponentialHistogram:
		for _, p := range metric.ExponentialHistogram().DataPoints().All() {
			add(otlptranslator.MetricTypeExponentialHistogram, "", p, float64(p.Count()))
		}
	default:
		t.Fatalf("%s is a %v", metric.Name(), kind)
	}
}

func (s sentSamples) count() (samples int) {
	for _, series := range s.series {
		samples += len(series)
	}
	return samples
}

// compare wants exactly one stored series for each sent one, with the same samples up to its last. A zero may precede them.
func (s sentSamples) compare(stored []result) error {
	matches := map[string][]result{}
	for _, series := range stored {
		labels := maps.Clone(series.Metric)
		maps.DeleteFunc(labels, func(name, _ string) bool { return s.other[name] })
		matches[fmt.Sprint(labels)] = append(matches[fmt.Sprint(labels)], series)
	}
	for key, want := range s.series {
		if len(matches[key]) != 1 {
			return fmt.Errorf("%d series are stored for %s", len(matches[key]), key)
		}
		got := matches[key][0].samples()
		last := slices.Max(slices.Collect(maps.Keys(want)))
		first := slices.Min(slices.Collect(maps.Keys(want)))
		maps.DeleteFunc(got, func(millisecond int64, v float64) bool { return millisecond > last || millisecond < first && v == 0 })
		if !maps.Equal(got, want) {
			return fmt.Errorf("%s has %v, want %v", key, got, want)
		}
	}
	return nil
}

// samples returns the values and the counts of histograms by millisecond.
func (r result) samples() map[int64]float64 {
	samples := map[int64]float64{}
	for _, sample := range slices.Concat(r.Values, r.Histograms) {
		value := sample[1]
		if histogram, is := value.(map[string]any); is {
			value = histogram["count"]
		}
		samples[int64(math.Round(sample[0].(float64)*1000))] = number(value)
	}
	return samples
}

// number reads a value of the HTTP API. What is no number becomes NaN, which equals nothing.
func number(value any) float64 {
	parsed, err := strconv.ParseFloat(fmt.Sprint(value), 64)
	if err != nil {
		return math.NaN()
	}
	return parsed
}

func sameSeries(got, want []result) error {
	stored := map[string]string{}
	for _, series := range got {
		stored[fmt.Sprint(series.Metric)] = fmt.Sprint(series.samples())
	}
	for _, series := range want {
		if samples := stored[fmt.Sprint(series.Metric)]; samples != fmt.Sprint(series.samples()) {
			return fmt.Errorf("%v has %s, want %v", series.Metric, samples, series.samples())
		}
	}
	if len(got) != len(want) {
		return fmt.Errorf("%d series are stored, want %d", len(got), len(want))
	}
	return nil
}
