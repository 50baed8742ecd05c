package api

import (
	"bytes"
	"strconv"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
)

// TestLargeFamiliesAreOne sends families in pieces, whose type stands once in text.
func TestLargeFamiliesAreOne(t *testing.T) {
	const large, small = 2500, 3
	var samples promql.Vector
	for i := range large {
		samples = append(samples, promql.Sample{T: 1000, F: float64(i), Metric: labels.FromStrings("__name__", "large", "i", strconv.Itoa(i))})
	}
	for i := range small {
		samples = append(samples, promql.Sample{T: 1000, F: float64(i), Metric: labels.FromStrings("__name__", "small", "i", strconv.Itoa(i))})
	}
	e := newExposition(samples, expfmt.NewFormat(expfmt.TypeTextPlain), nil, func() error { return nil })
	var body []byte
	pieces := 0
	for done := false; !done; pieces++ {
		var err error
		if body, done, err = e.next(body); err != nil {
			t.Fatal(err)
		}
	}
	if pieces != 3 || bytes.Count(body, []byte("# TYPE")) != 2 {
		t.Errorf("%d pieces, %d types", pieces, bytes.Count(body, []byte("# TYPE")))
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]int{"large": large, "small": small} {
		f := families[name]
		if f == nil || len(f.Metric) != want || f.GetType() != dto.MetricType_UNTYPED || f.Metric[want-1].GetUntyped().GetValue() != float64(want-1) {
			t.Errorf("%s: %d metrics", name, len(f.GetMetric()))
		}
	}
}
