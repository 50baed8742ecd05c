package query

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb"
)

const weekEnd = thinnedFrom + 7*day + 19*hour

// weekTarget has counters of one metric, which it exposes in (from, to].
type weekTarget struct {
	metric   string
	series   int
	from, to int64
}

// weekTargets are an API server, nodes, and pods that live for minutes, hours or days.
func weekTargets() []weekTarget {
	const start = weekEnd - 7*day
	r := rand.New(rand.NewPCG(1, 1))
	targets := []weekTarget{{"pod_total", 4, start, weekEnd}, {"requests_total", 400, start, weekEnd}}
	for range 20 {
		targets = append(targets, weekTarget{"up", 1, start, weekEnd})
	}
	for range 5000 {
		from := start + r.Int64N(7*day)
		targets = append(targets, weekTarget{"pod_total", 4, from, from + pick(r, []int64{hour / 6, hour / 6, hour / 6, 10 * hour, 3 * day})})
	}
	return targets
}

// openWeek returns a sealed week with the intervals of the set "week" in bench/peers.
func openWeek(b *testing.B) *tsdb.DB {
	db, targets := openForBenchmark(b, weekEnd), weekTargets()
	for start := thinnedFrom; start < weekEnd; start += day {
		var batch series.Batch
		for number, t := range targets {
			var times []int64
			for at := max(start, t.from)/30_000*30_000 + 30_000; at <= min(start+day, t.to, weekEnd); at += 30_000 {
				if at%600_000 == 0 || at%300_000 == 0 && at > weekEnd-day || at > weekEnd-hour {
					times = append(times, at-1-int64(number)*7919%29_999)
				}
			}
			for i := 0; i < t.series && len(times) > 0; i++ {
				batch.AddSeries(labels.FromStrings("__name__", t.metric, "a", fmt.Sprint(i), "namespace", fmt.Sprint(number%30), "pod", fmt.Sprint(number)))
				for _, at := range times {
					batch.AddSample(at, 0, float64((at-t.from+30_000)/int64(97+i)+at%89))
				}
				if t.to < min(start+day, weekEnd) {
					batch.AddSample(t.to, 0, math.Float64frombits(value.StaleNaN))
				}
			}
		}
		appendBatch(b, db, &batch)
		if _, err := db.Seal(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	return db
}

// BenchmarkWeekOfPods asks for graphs of few and of many series over sealed days.
func BenchmarkWeekOfPods(b *testing.B) {
	db := openWeek(b)
	for _, q := range []struct {
		name, text string
		span       int64
		step       time.Duration
	}{
		{"young", `sum(increase(requests_total[30d]))`, day, 2 * time.Minute},
		{"absent", `absent(up > 0)`, 7 * day, 20 * time.Minute},
		{"pod", `sum(rate(pod_total{pod="0"}[20m]))`, 7 * day, 20 * time.Minute},
		{"namespace", `sum(rate(pod_total{namespace="0"}[20m]))`, 7 * day, 20 * time.Minute},
		{"cluster", `sum(rate(pod_total[20m]))`, 7 * day, 20 * time.Minute},
	} {
		b.Run(q.name, func(b *testing.B) {
			repeatRequest(b, db, Request{Query: q.text, Start: time.UnixMilli(weekEnd - q.span), End: time.UnixMilli(weekEnd), Step: q.step})
		})
	}
}
