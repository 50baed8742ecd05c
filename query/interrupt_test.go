package query

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// TestDeadlineEndsOneSeries asks for functions of one series that take minutes.
func TestDeadlineEndsOneSeries(t *testing.T) {
	now := time.Date(2026, 1, 4, 12, 0, 0, 0, time.UTC)
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var batch series.Batch
	if reason, detail := batch.AddSeries(labels.FromStrings("__name__", "m", "a", "0123456789")); reason != "" {
		t.Fatal(detail)
	}
	batch.AddSample(now.UnixMilli(), 0, 1)
	if outcome, err := db.Append(t.Context(), series.DefaultTenant, &batch); err != nil || !outcome.Refused.Empty() {
		t.Fatal(err, outcome.Refused.String())
	}
	long := "m"
	for range 18 {
		long = `label_join(` + long + `, "a", "", "a", "a")`
	}
	for text, r := range map[string]Request{
		`info(quantile_over_time(0.5, (time() * vector(1))[1000h:1m]))`:  {Start: now, End: now.Add(10_000 * time.Minute), Step: time.Minute, Reference: true},
		`label_replace(` + long + `, "x", "$1", "a", "(.*9){300}b")`:     {Start: now},
		`1 + label_replace(` + long + `, "x", "$1", "a", "(.*9){300}b")`: {Start: now},
	} {
		r.Query, r.Timeout = text, 100*time.Millisecond
		ended := make(chan error, 1)
		go func() {
			_, err := New(Options{}).Run(context.Background(), Local(db, series.DefaultTenant), r)
			ended <- err
		}()
		select {
		case err := <-ended:
			if !errors.As(err, new(promql.ErrQueryTimeout)) {
				t.Errorf("%s: %v", text, err)
			}
		case <-time.After(time.Minute): // it would take longer
			t.Errorf("%s: goes on after its deadline", text)
		}
	}
}
