package query

import (
	"testing"
	"time"
)

// TestSubqueryStepChanges has one engine answer at changing default steps, with parsed queries and results kept.
func TestSubqueryStepChanges(t *testing.T) {
	k := newKept(t, 1)
	defer func() { _ = k.db.Close() }()
	k.send(k.sent, k.now, 15*time.Second, 1)
	var step time.Duration
	e := New(Options{CacheBytes: 1 << 20, CacheCostMin: -1, SubqueryStep: func() time.Duration { return step }})
	for _, step = range []time.Duration{time.Minute, 15 * time.Second, time.Minute} {
		for _, reference := range []bool{false, true} {
			r := Request{Start: k.now.Add(-time.Hour), End: k.now, Step: time.Minute, Reference: reference}
			r.Query = "count_over_time(m[5m:" + step.String() + "])"
			want, wantErr := k.plain.Run(t.Context(), k.from, r)
			r.Query = "count_over_time(m[5m:])"
			got, gotErr := e.Run(t.Context(), k.from, r)
			if wantErr != nil || resultBytes(want.Value) == 0 {
				t.Fatalf("there is nothing to compare: %v", wantErr)
			}
			if how := exactly(r.Query, want, got, wantErr, gotErr); how != "" {
				t.Errorf("at %s: %s", step, how)
			}
		}
	}
	if counterOf(e.results.metrics.hits) == 0 {
		t.Error("no result was reused")
	}
}
