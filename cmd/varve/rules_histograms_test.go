package main

import (
	"bytes"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/prompb"
)

// The two histograms look the same in the usual answer of a query: one bucket from 1 to 2.
func TestBackfillKeepsNativeHistograms(t *testing.T) {
	url, start := serveVarve(t), time.Now().Add(-20*time.Hour).Truncate(time.Hour)
	var write prompb.WriteRequest
	for kind, h := range map[string]*histogram.FloatHistogram{
		"exponential": {ZeroThreshold: 0.25}, "custom": {Schema: histogram.CustomBucketsSchema, CustomValues: []float64{1, 2, 7}},
	} {
		s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: "latency"}, {Name: "kind", Value: kind}}}
		h.CounterResetHint, h.Count, h.PositiveSpans, h.PositiveBuckets = histogram.GaugeType, 3, []histogram.Span{{Offset: 1, Length: 1}}, []float64{3}
		for minute := range 13*60 + 1 {
			h.Sum = float64(minute)
			s.Histograms = append(s.Histograms, prompb.FromFloatHistogram(start.Add(time.Duration(minute)*time.Minute).UnixMilli(), h))
		}
		write.Timeseries = append(write.Timeseries, s)
	}
	body, err := write.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	reply, err := http.Post(url+"/api/v1/write", "application/x-protobuf", bytes.NewReader(snappy.Encode(nil, body)))
	if err != nil || reply.Body.Close() != nil || reply.StatusCode != http.StatusNoContent {
		t.Fatal(reply, err)
	}
	// Histograms are equal only with the same schema, bounds and zero threshold.
	file := ruleFile(t, `groups: [{name: g, rules: [{record: copy, expr: latency}, {record: equal, expr: count(copy == latency)}]}]`)
	for range 2 {
		wantRules(t, 0, "2 recording rules", "backfill", "--url="+url, "--start="+start.Format(time.RFC3339), "--end="+start.Add(13*time.Hour).Format(time.RFC3339), file)
		if got, _, err := exportFrom(t, "--url="+url, "--match=equal"); err != nil || !strings.Contains(got, "["+strings.Repeat("2,", 13*60)+"2]") {
			t.Errorf("got %.300s (%v)", got, err)
		}
	}
}
