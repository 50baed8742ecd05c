package lifetest

import (
	"encoding/json"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// query is a request of PromQL. Each series of its result stems from one stored series.
type query struct {
	tenant     string
	by         selector
	text       string
	start, end int64 // equal for an instant query
	step       int64
	more       url.Values

	// A point at t looks at the samples in (t-offset-span, t-offset].
	span, offset int64
	// suits are the resolutions that answer it exactly.
	suits resolutions
	// grows says that a further sample never makes a point smaller.
	grows bool
	// shifted says that a graph's steps lie between the ends of windows that otherwise suit it.
	// It may be approximate, with a warning, but for its last step.
	shifted bool
	// coarse says that a warning excuses all points that it names.
	coarse bool
	// reach is how far the points of a range vector lie before the time of the query.
	reach int64
}

func (q query) String() string {
	if q.step == 0 {
		return fmt.Sprintf("%s of %s at %s %v", q.text, q.tenant, moment(q.start), q.more)
	}
	return fmt.Sprintf("%s of %s, %s to %s by %s %v", q.text, q.tenant, moment(q.start), moment(q.end), duration(q.step), q.more)
}

// dividing returns the samples, and the windows whose width divides all of some times.
func dividing(times ...int64) resolutions {
	set := only(raw)
	for r := raw + 1; r < len(widths); r++ {
		if !slices.ContainsFunc(times, func(t int64) bool { return t%widths[r] != 0 }) {
			set |= only(r)
		}
	}
	return set
}

// census counts or sums each day of the whole life. Every width suits it.
func (l *life) census(tenant string) query {
	by := pick(l.dice, selectors...)
	return query{
		tenant: tenant, by: by, text: pick(l.dice, "count", "sum") + "_over_time(" + by.text + "[1d])",
		start: floor(l.born, day) - 40*day, end: floor(l.model.now, day) + day, step: day, span: day, suits: dividing(day), grows: true,
	}
}

var (
	growing     = []string{"count_over_time(%s)", "sum_over_time(%s)", "max_over_time(%s)", "sum by (s) (count_over_time(%s))"}
	fromWindows = []string{"avg_over_time(%s)", "min_over_time(%s)", "last_over_time(%s)", "present_over_time(%s)", "rate(%s)", "increase(%s)", "delta(%s)"}
	fromSamples = []string{"quantile_over_time(0.9, %s)", "changes(%s)", "irate(%s)", "stddev_over_time(%s)"}
)

func (l *life) drawQuery() query {
	d, r := l.dice, l.drawRead()
	step := pick(d, minute, 5*minute, 5*minute, 7*minute, 45*minute, hour, hour, hour, 6*hour, day)
	q := query{tenant: r.tenant, by: r.by, more: url.Values{}, span: step * pick[int64](d, 1, 1, 1, 2, 12)}
	if d.chance(15) {
		q.offset = pick(d, 10*minute, hour, day)
	}
	q.start = windowEnd(r.focus+q.offset, step)
	if d.chance(15) {
		q.start += d.Int64N(step)
	}
	q.end = q.start
	if d.chance(65) {
		q.step = step
		q.start -= step * d.Int64N(30)
		q.end += step * (1 + d.Int64N(30))
	}
	l.drawExpression(&q, step)
	switch d.IntN(10) {
	case 0, 1:
		q.more.Set("executor", "reference")
		q.suits = only(raw)
	case 2:
		q.more.Set("max_source_resolution", "raw")
		q.suits = only(raw)
	default:
		q.shifted = q.step > 0 && dividing(q.step, q.start) != dividing(q.step)
	}
	return q
}

func (l *life) drawExpression(q *query, step int64) {
	d, offset := l.dice, ""
	if q.offset > 0 {
		offset = " offset " + duration(q.offset)
	}
	ranged := q.by.text + "[" + duration(q.span) + "]" + offset
	q.suits = dividing(q.start, q.step, q.span, q.offset)
	switch roll := d.IntN(100); {
	case roll < 30:
		q.text, q.grows = fmt.Sprintf(pick(d, growing...), ranged), true
	case roll < 55:
		q.text = fmt.Sprintf(pick(d, fromWindows...), ranged)
	case roll < 65:
		q.text, q.suits = fmt.Sprintf(pick(d, fromSamples...), ranged), only(raw)
	case roll < 72:
		outer := pick[int64](d, 4, 30) * step
		q.text = fmt.Sprintf("max_over_time(count_over_time(%s)[%s:%s])", ranged, duration(outer), duration(step))
		q.suits &= dividing(step)
		q.span += outer
	case roll < 88 && q.step == 0:
		q.text, q.reach, q.suits = ranged, q.span+q.offset, only(raw)
	case q.step == 0 && d.chance(50):
		q.text, q.reach, q.suits = fmt.Sprintf("rate(%s)[%s:%s]", ranged, duration(24*step), duration(step)), 24*step, only(raw)
	default:
		q.text, q.span, q.suits = q.by.text+offset, l.lookback, dividing(q.start, q.step, q.offset)
		if q.step == 0 {
			q.suits = only(raw)
		}
	}
}

// looksAt returns the times that a point depends on, both included.
func (q query) looksAt(t int64) (from, to int64) {
	if q.reach > 0 && !strings.Contains(q.text, ":") { // the points are samples
		return t, t
	}
	return t - q.offset - q.span + 1, t - q.offset
}

// looksAtAll returns the times that the whole answer depends on.
func (q query) looksAtAll() (from, to int64) {
	from, _ = q.looksAt(q.start - q.reach)
	return from, q.end - q.offset
}

func (l *life) checkQuery(q query) {
	form := url.Values{"query": {q.text}, "time": {seconds(q.start)}}
	path := "/api/v1/query"
	if q.step > 0 {
		form = url.Values{"query": {q.text}, "start": {seconds(q.start)}, "end": {seconds(q.end)}, "step": {seconds(q.step)}}
		path = "/api/v1/query_range"
	}
	for name, values := range q.more {
		form[name] = values
	}
	var answer struct {
		Warnings []string
		Data     struct {
			Result []struct {
				Metric             map[string]string
				Value, Histogram   []any
				Values, Histograms [][]any
			}
		}
	}
	l.must(json.Unmarshal(l.demand(l.anyNode(), request{tenant: q.tenant, path: path, form: form}).body, &answer))
	got := result{}
	for _, row := range answer.Data.Result {
		for _, pair := range slices.Concat(row.Values, row.Histograms, [][]any{row.Value, row.Histogram}) {
			if pair != nil {
				l.addOnce(got, row.Metric["s"], int64(math.Round(pair[0].(float64)*1000)), l.number(pair[1]))
			}
		}
	}
	warnings := slices.DeleteFunc(answer.Warnings, func(w string) bool { // Prometheus's own, about histograms
		return strings.Contains(w, "conflicting counter resets") || strings.Contains(w, "is not a gauge")
	})
	l.compare("query", q, got, strings.Join(warnings, "; "))
}

// number reads a float or a histogram of an answer.
func (l *life) number(v any) float64 {
	if h, ok := v.(map[string]any); ok {
		return l.number(h["count"]) + l.number(h["sum"])
	}
	f, err := strconv.ParseFloat(v.(string), 64)
	l.must(err)
	return f
}

// compare judges the answer to a query. A warning excuses a point only if it names the point's
// time, and if that time was not promised all along.
func (l *life) compare(door string, q query, got result, warnings string) {
	m, named := l.model, l.spansIn(warnings)
	list := m.selected(q.tenant, q.by)
	if from, to := q.looksAtAll(); warnings != "" && !q.shifted && m.whole(list, from, to, q.suits) {
		l.fail("%s %s: a warning, but all was promised: %s", door, q, warnings)
	}
	least, most := l.evaluate(q, m.kept), l.evaluate(q, m.possible)
	for id := range got {
		if !q.by.selects(id) || id == "" {
			l.fail("%s %s: has the series %q", door, q, id)
		}
	}
	for _, s := range list {
		for _, t := range timesOf(s.id, got, least, most) {
			from, to := q.looksAt(t)
			v, want, limit := got.at(s.id, t), least.at(s.id, t), most.at(s.id, t)
			excused := named.overlap(from, to) && (q.coarse || q.shifted && t < q.end || !m.whole(list, from, to, q.suits))
			verdict := ""
			switch uncertain := m.uncertain(s, from, to); {
			case !uncertain && equal(v, want):
				verdict = "equal"
				if slices.ContainsFunc(s.between(from, to), func(p sample) bool { return m.kept(s, p) && !m.keptIn(s, p, raw) }) {
					verdict = "equal, from windows"
				}
			case q.grows && q.suits == dividing(day) && v > limit && !equal(v, limit):
				// Nothing excuses a sample that counts twice.
			case excused:
				verdict = "named in a warning"
			case uncertain && (!q.grows || (v > want || equal(v, want)) && (v < limit || equal(v, limit))):
				verdict = "not promised"
			}
			if verdict == "" {
				l.fail("%s %s: %s at %s is %v, want %v (at most %v); warnings: %q\n%s", door, q, s.id, moment(t), v, want, limit, warnings, m.describe(s, from, to))
			}
			l.seen[door+": points "+verdict]++
		}
	}
}

// absent stands for a point that a result lacks.
var absent = math.Inf(-1)

func (r result) at(id string, t int64) float64 {
	if v, ok := r[id][t]; ok {
		return v
	}
	return absent
}

func equal(a, b float64) bool {
	return a == b || a != absent && b != absent && math.Abs(a-b) <= 1e-9*max(math.Abs(a), math.Abs(b), 1e-3)
}

func timesOf(id string, results ...result) (times []int64) {
	for _, r := range results {
		for t := range r[id] {
			times = append(times, t)
		}
	}
	slices.Sort(times)
	return slices.Compact(times)
}

// describe lists the first samples of a time, and where they are kept.
func (m *model) describe(s *series, from, to int64) string {
	var b strings.Builder
	list := s.between(from, to)
	for _, p := range list[:min(len(list), 30)] {
		fmt.Fprintf(&b, "  %s %v, possible: %t, kept in:", moment(p.t), s.value(p.t), m.possible(s, p))
		for r, width := range widths {
			if m.keptIn(s, p, r) {
				fmt.Fprint(&b, " ", strings.Replace(duration(width), "0s", "raw", 1))
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}
