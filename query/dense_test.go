package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
)

const (
	denseFrom    = thinnedFrom + day + hour
	denseSeconds = 3000
)

// denseWorld has samples at 1 s with start timestamps: sealed up to second 2,100, flushed up to 2,700, and then in memory.
// Each series has one event in one of these places.
func denseWorld(t *testing.T) *longWorld {
	w := &longWorld{Rand: rand.New(rand.NewPCG(1, 2)), t: t, store: &flawedStore{Store: memkv.New(memkv.Options{})}}
	w.open()
	var batches [3]series.Batch
	for _, event := range []string{"none", "restart", "start", "marker", "gap", "late", "gauge", "whole"} {
		for _, when := range []int64{1500, 2100, 2400, 2900} {
			for i := range batches {
				batches[i].AddSeries(labels.FromStrings("__name__", "m_total", "event", event, "when", fmt.Sprint(when)))
			}
			v, start := 0.0, int64(denseFrom-500)
			for k := range int64(denseSeconds) {
				at, batch := denseFrom+k*1000, &batches[k/2100+k/2700]
				v += 100 + 5*w.NormFloat64()
				switch {
				case event == "gauge":
					v -= 100
				case event == "whole":
					v = math.Round(v - 100)
				case event == "late" && k >= when:
					at += w.Int64N(20)
				case k != when:
				case event == "restart":
					v, start = 0, at-300
				case event == "start":
					start = at - 300
				case event == "marker":
					batch.AddSample(at, start, math.Float64frombits(value.StaleNaN))
					continue
				case event == "gap":
					continue
				}
				batch.AddSample(at, start, v)
			}
		}
	}
	w.must(w.db.Append(t.Context(), 0, &batches[0]))
	w.must(w.db.Seal(t.Context()))
	w.must(w.db.Append(t.Context(), 0, &batches[1]))
	w.must(nil, w.db.Flush(t.Context()))
	w.must(w.db.Append(t.Context(), 0, &batches[2]))
	return w
}

//test:unraced
func TestDenseSamplesGiveTheAnswersOfPrometheus(t *testing.T) {
	w := denseWorld(t)
	for _, starts := range []bool{false, true} {
		engine := New(Options{UseStartTimestamps: starts})
		for function := range strings.FieldsSeq("rate irate resets delta first_over_time last_over_time avg_over_time sum_over_time count_over_time abs") {
			for _, step := range []time.Duration{15, 60, 300, 1100} {
				r := Request{
					Query: fmt.Sprintf("%s(m_total[%ds])", function, 30+w.IntN(600)), Step: step * time.Second,
					Start: time.UnixMilli(denseFrom + w.Int64N(2500e3)), End: time.UnixMilli(denseFrom + 2500e3 + w.Int64N(1000e3)),
				}
				if function == "abs" {
					r.Query = "abs(m_total)"
				}
				var answers [2]answer
				for i := range answers {
					r.Reference = i == 1
					result, err := engine.Run(t.Context(), Local(w.db, 0), r)
					w.must(nil, err)
					answers[i] = answerOf(r.Query, result, nil)
					result.Close()
				}
				if d := difference(answers[1], answers[0]); d != "" {
					t.Fatalf("%s from %v to %v each %v, starts %v: %s", r.Query, r.Start, r.End, r.Step, starts, d)
				}
			}
		}
	}
}

func TestOnlyFallingCountersHaveTheirStartsDecoded(t *testing.T) {
	w := denseWorld(t)
	const end = denseFrom + denseSeconds*1000
	q, err := w.db.Querier(0, denseFrom, end)
	w.must(nil, err)
	defer q.Close()
	for event, want := range map[string]int{"none": 0, "late": 0, "restart": denseSeconds} {
		set, err := q.SelectColumns(t.Context(), denseFrom, end, labels.MustNewMatcher(labels.MatchEqual, "event", event))
		w.must(nil, err)
		reader := set.Reader()
		reader.Sieve(func(*chunks.Columns) column.Sieve {
			return column.Sieve{Every: 300, Rising: true, Starts: column.StartsIfFalling}
		})
		for i := range 4 {
			c, err := reader.Read(t.Context(), i)
			w.must(nil, err)
			if len(c.Starts) != want {
				t.Errorf("%v has %d start timestamps, want %d", set.Labels(i), len(c.Starts), want)
			}
		}
		reader.Close()
	}
}
