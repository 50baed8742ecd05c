package api

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

// exposedSamplesMax is how many samples make a block of an exposition.
const exposedSamplesMax = 1000

// exposition is the source of an answer in an exposition format: it groups samples that
// are sorted by name into families.
type exposition struct {
	samples  promql.Vector // that are left
	format   expfmt.FormatType
	escaping model.EscapingScheme
	external []labels.Label // in order
	ended    func() error

	family  exposedFamily // the latest
	labels  []labels.Label
	names   []exposedName // of labels
	encoder expfmt.Encoder
	encoded bytes.Buffer
}

// exposedFamily is what the samples of a family share. A name with samples of several types
// becomes several families; Prometheus reads them all.
type exposedFamily struct {
	name string
	kind dto.MetricType
}

func newExposition(samples promql.Vector, format expfmt.Format, external externalLabels, ended func() error) *exposition {
	e := &exposition{samples: samples, format: format.FormatType(), escaping: format.ToEscapingScheme(), ended: ended}
	e.encoder = expfmt.NewEncoder(&e.encoded, format)
	for name, value := range external {
		e.external = append(e.external, labels.Label{Name: name, Value: value})
	}
	if _, ok := external["instance"]; !ok { // It keeps the scraper from adding a wrong instance.
		e.external = append(e.external, labels.Label{Name: "instance"})
	}
	slices.SortFunc(e.external, func(x, y labels.Label) int { return strings.Compare(x.Name, y.Name) })
	return e
}

// next implements source.
func (e *exposition) next(dst []byte) (_ []byte, done bool, err error) {
	if err := e.ended(); err != nil {
		return dst, false, err
	}
	block := e.samples[:min(len(e.samples), exposedSamplesMax)]
	// Text has no place for native histograms. It takes custom buckets for classic ones.
	rest := slices.DeleteFunc(block, func(s promql.Sample) bool {
		return s.H != nil && !s.H.UsesCustomBuckets() && e.format == expfmt.TypeTextPlain
	})
	for len(rest) > 0 {
		family, n := familyOf(rest[0]), 1
		for n < len(rest) && familyOf(rest[n]) == family {
			n++
		}
		if dst, err = e.appendFamily(dst, family, rest[:n]); err != nil {
			return dst, false, &failure{kindInternal, fmt.Errorf("federate: %w", err)}
		}
		rest = rest[n:]
	}
	clear(block) // The labels go as they are sent.
	e.samples = e.samples[len(block):]
	return dst, len(e.samples) == 0, nil
}

func familyOf(s promql.Sample) exposedFamily {
	name := s.Metric.Get(model.MetricNameLabel)
	switch {
	case s.H == nil:
		return exposedFamily{name, dto.MetricType_UNTYPED}
	case s.H.CounterResetHint == histogram.GaugeType:
		return exposedFamily{name, dto.MetricType_GAUGE_HISTOGRAM}
	default:
		return exposedFamily{name, dto.MetricType_HISTOGRAM}
	}
}

// appendFamily appends what a block has of a family. Text names the type once.
func (e *exposition) appendFamily(dst []byte, family exposedFamily, samples promql.Vector) ([]byte, error) {
	goesOn := family == e.family
	e.family = family
	switch {
	case family.name == "":
		return dst, nil
	case family.kind == dto.MetricType_UNTYPED && e.format == expfmt.TypeTextPlain:
		return e.appendText(dst, samples, goesOn), nil
	case family.kind == dto.MetricType_UNTYPED && e.format == expfmt.TypeProtoDelim:
		return e.appendDelimited(dst, samples), nil
	}
	message := &dto.MetricFamily{Name: &e.family.name, Type: &e.family.kind}
	for _, s := range samples {
		message.Metric = append(message.Metric, e.metric(s))
	}
	e.encoded.Reset()
	err := e.encoder.Encode(message)
	written := e.encoded.Bytes()
	if goesOn && e.format == expfmt.TypeTextPlain {
		_, written, _ = bytes.Cut(written, []byte{'\n'})
	}
	return append(dst, written...), err
}

// labelsOf returns the exposed labels of a series. They are valid until the next call.
func (e *exposition) labelsOf(own labels.Labels) []labels.Label {
	e.labels = e.labels[:0]
	own.Range(func(l labels.Label) {
		if l.Name != model.MetricNameLabel && l.Value != "" {
			e.labels = append(e.labels, l)
		}
	})
	for _, l := range e.external {
		if own.Get(l.Name) == "" {
			e.labels = append(e.labels, l)
		}
	}
	return e.labels
}

func (e *exposition) metric(s promql.Sample) *dto.Metric {
	metric := &dto.Metric{TimestampMs: &s.T}
	for _, l := range e.labelsOf(s.Metric) {
		metric.Label = append(metric.Label, &dto.LabelPair{Name: &l.Name, Value: &l.Value})
	}
	switch {
	case s.H == nil:
		metric.Untyped = &dto.Untyped{Value: &s.F}
	case s.H.UsesCustomBuckets():
		metric.Histogram = classicHistogram(s.H)
	default:
		metric.Histogram = nativeHistogram(s.H)
	}
	return metric
}

func nativeHistogram(h *histogram.FloatHistogram) *dto.Histogram {
	return &dto.Histogram{
		SampleCountFloat: &h.Count,
		SampleSum:        &h.Sum,
		Schema:           &h.Schema,
		ZeroThreshold:    &h.ZeroThreshold,
		ZeroCountFloat:   &h.ZeroCount,
		NegativeSpan:     spans(h.NegativeSpans),
		NegativeCount:    h.NegativeBuckets,
		PositiveSpan:     spans(h.PositiveSpans),
		PositiveCount:    h.PositiveBuckets,
	}
}

func spans(of []histogram.Span) []*dto.BucketSpan {
	var out []*dto.BucketSpan
	for _, s := range of {
		out = append(out, &dto.BucketSpan{Offset: &s.Offset, Length: &s.Length})
	}
	return out
}

// classicHistogram counts up the buckets of a histogram with custom borders. The
// last one, up to infinity, is what the formats add themselves.
func classicHistogram(h *histogram.FloatHistogram) *dto.Histogram {
	out := &dto.Histogram{SampleCountFloat: &h.Count, SampleSum: &h.Sum}
	counts := map[int32]float64{}
	for buckets := h.PositiveBucketIterator(); buckets.Next(); {
		counts[buckets.At().Index] = buckets.At().Count
	}
	total := 0.0
	for i, border := range h.CustomValues {
		total += counts[int32(i)]
		sum := total
		out.Bucket = append(out.Bucket, &dto.Bucket{UpperBound: &border, CumulativeCountFloat: &sum})
	}
	return out
}
