package server

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/varve-db/varve/server/config"
)

// TestTwoThousandDays writes a sample of each day in one request, more than are taken at a
// time, and two that no clock ever showed.
//
//test:unraced
func TestTwoThousandDays(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Retention.Time = 0 })
	s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "days"}}}
	for day := range 2000 {
		s.Samples = append(s.Samples, prompb.Sample{Timestamp: noon.Add(-24 * time.Hour * time.Duration(day)).UnixMilli(), Value: 1})
	}
	s.Samples = append(s.Samples, prompb.Sample{Timestamp: math.MinInt64}, prompb.Sample{Timestamp: math.MaxInt64})
	body, err := (&prompb.WriteRequest{Timeseries: []prompb.TimeSeries{s}}).Marshal()
	if err != nil {
		t.Fatal(err)
	}
	answer := n.write("/api/v1/write", string(snappy.Encode(nil, body)))
	for _, want := range []string{"refused 1 sample (too_old)", "refused 1 sample (too_far_ahead)", `{__name__="days"}`} {
		if answer.code != 400 || !strings.Contains(answer.body, want) {
			t.Errorf("status %d, want 400 and %q: %s", answer.code, want, answer.body)
		}
	}
	n.write("/api/v1/write", writeRequest(t, "other", noon, 10)).want(t, "another sender", 204, "")
	n.query("other", noon).want(t, "another sender's sample", 200, `"9"`)
	n.query("sum(count_over_time(days[2000d]))", noon).want(t, "what was kept", 200, `"2000"`)
}
