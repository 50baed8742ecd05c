package twin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql"
)

// longQueries read the series of the days that have passed.
var longQueries = []struct {
	format string // takes a range
	sums   bool
}{
	{"max_over_time(temp[%s])", false},
	{"min_over_time(temp[%s] offset 1h)", false},
	{"count_over_time(fresh[%s])", false},
	{"last_over_time(backup_time[%s])", false},
	{"absent_over_time(fresh[%s])", false},
	{"quantile_over_time(0.9, temp[%s])", false},
	{"max_over_time(up[%s]) + on (instance, zone) group_left up", false},
	{"count_over_time(vector(1)[10m:]) + scalar(absent_over_time(nothing[%s]))", false},
	{"max_over_time(temp[5m:] offset %s)", false},
	{"avg_over_time(temp[%s])", true},
	{"sum_over_time(temp[%s])", true},
	{"increase(errors_total[%s])", true},
	{"rate(energy_total[%s])", true},
}

// query asks what dashboards ask. Each graph is asked twice, the second time from Varve's cache.
func (w *twins) query() string {
	r, now := w.random, time.Now()
	for range 6 {
		q := pick(r, longQueries...)
		text, rounded := fmt.Sprintf(q.format, pick(r, "5m", "1h", "2h", "12h", "1d", "3d", "30d")), q.sums && w.settings.windows
		past := now.Add(-time.Duration(r.Int64N(int64(now.Sub(w.began)/time.Second))) * time.Second)
		w.compareQuery(text, rounded, span{pick(r, now, now, past, past.Truncate(time.Hour)), 0, 0})
		every := pick(r, time.Minute, 5*time.Minute, time.Hour, 24*time.Hour)
		graph := span{pick(r, now, now.Truncate(every)), every, 1 + r.IntN(30)}
		w.compareQuery(text, rounded, graph)
		w.compareQuery(text, rounded, graph)
	}
	w.queryPods()
	return ""
}

// span is the end of a query and the steps before it; an instant query has none.
type span struct {
	end   time.Time
	every time.Duration
	steps int
}

func (s span) start() time.Time { return s.end.Add(-time.Duration(s.steps) * s.every) }

func (w *twins) compareQuery(text string, rounded bool, s span) {
	for _, n := range w.varve.regions() {
		w.compareQueryAt(n, text, rounded, s)
	}
}

func (w *twins) compareQueryAt(n *node, text string, rounded bool, s span) {
	got, warnings := w.askVarve(n, text, s)
	want := w.askPrometheus(text, s)
	name := fmt.Sprintf("answers to %s at %s, and %d steps of %s before,", text, stamp(s.end), s.steps, s.every)
	for _, difference := range firstDifferences(got, want, func(string) (string, bool) { return name, rounded }) {
		w.t.Fatalf("at %s %s\n\twarnings: %q", n.name, difference, warnings)
	}
}

func (w *twins) askVarve(n *node, text string, s span) (pointsBySeries, []string) {
	path, arguments := "/api/v1/query?", url.Values{"query": {text}, "time": {s.end.Format(time.RFC3339Nano)}}
	if s.steps > 0 {
		path = "/api/v1/query_range?"
		arguments = url.Values{"query": {text}, "start": {s.start().Format(time.RFC3339Nano)}, "end": arguments["time"], "step": {fmt.Sprint(s.every.Seconds())}}
	}
	var answer struct {
		Warnings []string
		Data     struct {
			Result []struct {
				Metric model.LabelSet
				Value  *model.SamplePair
				Values []model.SamplePair
			}
		}
	}
	w.must(json.Unmarshal(w.varve.call(n, "GET", path+arguments.Encode(), nil), &answer))
	all := pointsBySeries{}
	for _, series := range answer.Data.Result {
		if series.Value != nil {
			series.Values = append(series.Values, *series.Value)
		}
		key := series.Metric.String()
		for _, p := range series.Values {
			all[key] = append(all[key], point{ms: int64(p.Timestamp), value: float64(p.Value)})
		}
	}
	return all, answer.Warnings
}

func (w *twins) askPrometheus(text string, s span) pointsBySeries {
	q, err := w.prometheus.engine.NewRangeQuery(context.Background(), w.prometheus.db, nil, text, s.start(), s.end, max(s.every, time.Second))
	w.must(err)
	defer q.Close()
	result := q.Exec(context.Background())
	w.must(result.Err)
	all := pointsBySeries{}
	for _, series := range result.Value.(promql.Matrix) {
		own := model.LabelSet{}
		for name, v := range series.Metric.Map() {
			own[model.LabelName(name)] = model.LabelValue(v)
		}
		key := own.String()
		for _, p := range series.Floats {
			all[key] = append(all[key], point{ms: p.T, value: p.F})
		}
	}
	return all
}
