package query

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// TestNamesOfAPartGoWithTheQuery has info return
// two series that differ in a name alone that is removed late. No point
// meets them, so the query as a whole has no error.
func TestNamesOfAPartGoWithTheQuery(t *testing.T) {
	now := time.Date(2026, 1, 4, 12, 0, 0, 0, time.UTC)
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var batch series.Batch
	for _, name := range []string{"requests", "errors"} {
		if reason, detail := batch.AddSeries(labels.FromStrings("__name__", name, "job", "api", "instance", "0")); reason != "" {
			t.Fatal(detail)
		}
		batch.AddSample(now.UnixMilli(), 0, 1)
	}
	if outcome, err := db.Append(t.Context(), series.DefaultTenant, &batch); err != nil || !outcome.Refused.Empty() {
		t.Fatal(err, outcome.Refused.String())
	}
	engine := New(Options{DelayedNameRemoval: true})
	for text, fails := range map[string]bool{
		`none < on () info(max_over_time({job="api"}[5m]))`: false,
		`info(max_over_time({job="api"}[5m])) + 0`:          true, // there they do meet
	} {
		for _, reference := range []bool{false, true} {
			result, err := engine.Run(context.Background(), Local(db, series.DefaultTenant), Request{Query: text, Start: now, End: now, Reference: reference})
			if (err != nil) != fails {
				t.Errorf("%s, reference %t: %v", text, reference, err)
			}
			if err == nil {
				if n := len(result.Value.(promql.Vector)); n != 0 {
					t.Errorf("%s: %d points", text, n)
				}
				result.Close()
			}
		}
	}
}
