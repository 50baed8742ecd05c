package query

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

// TestRepeatedQueries asks everything three times, at other times each: the expression of
// the first is used again, but for those that depend on the times.
func TestRepeatedQueries(t *testing.T) {
	now := time.UnixMilli(1_800_000)
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var batch series.Batch
	for _, host := range []string{"a", "end"} {
		batch.AddSeries(labels.FromStrings("__name__", "c", "h", host))
		for i := range int64(60) {
			batch.AddSample(i*30_000, 0, float64(i*i))
		}
	}
	if outcome, err := db.Append(t.Context(), series.DefaultTenant, &batch); err != nil || !outcome.Refused.Empty() {
		t.Fatal(err, outcome.Refused.String())
	}
	from := Local(db, series.DefaultTenant)
	e, fresh := New(Options{}), New(Options{})
	known := func(text string) bool { return e.expressions.get(text) != nil }
	for text, remembered := range map[string]bool{
		`rate(c[5m]) * 2`:                        true,
		`sum(c) @ 100`:                           false, // it does not parse
		`sum(c @ 100)`:                           true,
		`c @ end()`:                              false,
		`max_over_time(c[5m:1m] @ start())`:      false,
		`c * step()`:                             false,
		`c offset (range() / 10)`:                false,
		`count(c{h="end"})`:                      false, // for the word
		`c[5m]`:                                  true,  // and still no range query
		`"text"`:                                 false, // left to Prometheus's engine
		`c # ` + fmt.Sprintf("%01024d", 0) + `.`: false, // too long
	} {
		for k := range 3 {
			start := time.UnixMilli(int64(k) * 240_000)
			for _, r := range []Request{
				{Query: text, Start: start, End: start.Add(10 * time.Minute), Step: time.Duration(k+1) * time.Minute},
				{Query: text, Start: start.Add(8 * time.Minute), Lookback: time.Duration(k) * time.Minute},
			} {
				got, err := e.Run(t.Context(), from, r)
				want, wantErr := fresh.Run(t.Context(), from, Request{
					Query: text, Start: r.Start, End: r.End, Step: r.Step, Lookback: r.Lookback, Reference: true,
				})
				if fmt.Sprint(err) != fmt.Sprint(wantErr) {
					t.Fatalf("%s: error %v, want %v", text, err, wantErr)
				}
				if err != nil {
					continue
				}
				if got.Value.String() != want.Value.String() {
					t.Errorf("%s at %v: %v, want %v", text, r.Start, got.Value, want.Value)
				}
				got.Close()
				want.Close()
			}
		}
		if known(text) != remembered {
			t.Errorf("%s: remembered is %v", text, !remembered)
		}
	}
}

// TestRepeatedQueryLeftToReference asks again when there is a second metric, which makes
// two series of one where names are removed late: then Prometheus's engine has to take all.
func TestRepeatedQueryLeftToReference(t *testing.T) {
	now := time.UnixMilli(3_600_000)
	db, err := tsdb.Open(t.Context(), memkv.New(memkv.Options{}), tsdb.Options{Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var batch series.Batch
	for k, name := range []string{"a", "b"} {
		batch.AddSeries(labels.FromStrings("__name__", name))
		for i := int64(60 * k); i < 120; i++ {
			batch.AddSample(i*30_000, 0, float64(i))
		}
	}
	if outcome, err := db.Append(t.Context(), series.DefaultTenant, &batch); err != nil || !outcome.Refused.Empty() {
		t.Fatal(err, outcome.Refused.String())
	}
	e := New(Options{DelayedNameRemoval: true, Claims: func(expr parser.Expr) bool { _, call := expr.(*parser.Call); return !call }})
	for _, c := range []struct {
		at       int64
		executor string
	}{{1200, executorColumnar}, {3000, executorReference}, {1200, executorColumnar}} {
		r := Request{Query: `count(rate({__name__=~"a|b"}[5m]))`, Start: time.Unix(c.at, 0)}
		got, err := e.Run(t.Context(), Local(db, series.DefaultTenant), r)
		if err != nil {
			t.Fatalf("at %d: %v", c.at, err)
		}
		r.Reference = true
		want, err := e.Run(t.Context(), Local(db, series.DefaultTenant), r)
		if err != nil {
			t.Fatal(err)
		}
		if got.Value.String() != want.Value.String() || got.Work.Executor != c.executor || c.executor == executorReference && got.Work.Samples == 0 {
			t.Errorf("at %d: %v by %+v, want %v", c.at, got.Value, got.Work, want.Value)
		}
		got.Close()
		want.Close()
	}
}

// TestExpressionsAreFew keeps what is asked and drops what is not.
func TestExpressionsAreFew(t *testing.T) {
	e, expr := &expressions{}, parser.Expr(&parser.NumberLiteral{})
	e.put("asked", expr)
	for i := range 10 * expressionsMax {
		e.put(fmt.Sprint(i), expr)
		if e.get("asked") == nil {
			t.Fatalf("forgotten after %d others", i)
		}
	}
	if n := len(e.recent) + len(e.old); n > 2*expressionsMax || e.get("0") != nil {
		t.Errorf("%d are kept", n)
	}
}
