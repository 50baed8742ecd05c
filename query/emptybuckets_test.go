package query

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/tsdbtest"
)

// TestEmptyBucketsOfAChunkAreNoDifference stores a histogram that stays the same for
// three samples and then gets a bucket more. The chunk of the last two gives the third an
// empty bucket, which the first two, flushed before, do not have.
func TestEmptyBucketsOfAChunkAreNoDifference(t *testing.T) {
	same := &histogram.Histogram{Schema: 0, Count: 3, Sum: 5, PositiveSpans: []histogram.Span{{Offset: 1, Length: 2}}, PositiveBuckets: []int64{1, 1}}
	more := &histogram.Histogram{Schema: 0, Count: 5, Sum: 50, PositiveSpans: []histogram.Span{{Offset: 1, Length: 2}, {Offset: 2, Length: 1}}, PositiveBuckets: []int64{1, 1, 0}}
	engine := New(Options{DelayedNameRemoval: true})
	for _, mode := range tsdbtest.Modes {
		for _, float := range []bool{false, true} {
			s := tsdbtest.New(t, mode)
			app := s.AppenderV2(t.Context())
			for i, h := range []*histogram.Histogram{same, same, same, more} {
				var fh *histogram.FloatHistogram
				if h = h.Copy(); float {
					h, fh = nil, h.ToFloat(nil)
				}
				if _, err := app.Append(0, labels.FromStrings("__name__", "h"), 0, int64(i)*10_000, 0, h, fh, storage.AppendV2Options{}); err != nil {
					t.Fatal(err)
				}
				if i%2 == 1 {
					if err := app.Commit(); err != nil {
						t.Fatal(err)
					}
					app = s.AppenderV2(t.Context())
				}
			}
			for _, reference := range []bool{false, true} {
				name := fmt.Sprintf("%s, float %t, reference %t", mode, float, reference)
				ask := func(text string, at int64) promql.Vector {
					t.Helper()
					result, err := engine.Run(t.Context(), Local(s.DB(), series.DefaultTenant), Request{Query: text, Start: time.UnixMilli(at), Reference: reference})
					if err != nil {
						t.Fatalf("%s: %s: %v", name, text, err)
					}
					defer result.Close()
					return result.Value.(promql.Vector)
				}
				if v := ask("changes(h[1h])", 30_000); len(v) != 1 || v[0].F != 1 {
					t.Errorf("%s: changes: %v, want 1", name, v)
				}
				if v := ask("h == h offset 10s", 20_000); len(v) != 1 {
					t.Errorf("%s: %d series are equal to what they were, want 1", name, len(v))
				}
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestAnnotationsPointIntoTheQueryAsTyped has a part that is evaluated by Prometheus's
// engine and not written as it is printed.
func TestAnnotationsPointIntoTheQueryAsTyped(t *testing.T) {
	s := tsdbtest.New(t, "memory")
	defer s.Close()
	app := s.AppenderV2(t.Context())
	if _, err := app.Append(0, labels.FromStrings("__name__", "up"), 0, 0, 1, nil, nil, storage.AppendV2Options{}); err != nil {
		t.Fatal(err)
	}
	if err := app.Commit(); err != nil {
		t.Fatal(err)
	}
	engine := New(Options{DelayedNameRemoval: true, Claims: func(e parser.Expr) bool { return !isInfo(e) }})
	for text, column := range map[string]string{
		"info( quantile_over_time(2,up[5m]))":               "(1:26)",
		"1 +  info(quantile_over_time(2,  up[5m])  )":       "(1:30)",
		"info(quantile_over_time(2, up[5m]))":               "(1:25)",
		"sum( info(\nquantile_over_time(\n2,up[5m])) ) + 0": "(3:1)",
	} {
		result, err := engine.Run(t.Context(), Local(s.DB(), series.DefaultTenant), Request{Query: text, Start: time.UnixMilli(0)})
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		warnings, _ := result.Warnings.AsStrings(text, 0, 0)
		if len(warnings) != 1 || warnings[0][len(warnings[0])-len(column):] != column {
			t.Errorf("%q: %q, want it at %s", text, warnings, column)
		}
		result.Close()
	}
}
