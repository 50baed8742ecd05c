package rules

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/varve-db/varve/internal/metricsql/native"
	"github.com/varve-db/varve/rules/definition"
)

const (
	// inputLookback is how long before an outage a series must have had a sample to count as input.
	inputLookback = 5 * time.Minute
	// outageMax bounds the search for the last samples before an outage, and outageStep is its precision.
	outageMax  = 32 * 24 * time.Hour
	outageStep = time.Minute
	// missingMax bounds the series that an input lists. From there on every alert waits.
	missingMax = 1000
)

// input says how far the series that a rule reads are back after an outage.
type input struct {
	// missing are series that were written regularly up to the outage, and not since.
	missing []labels.Labels
	// resumed says that each selector has new samples, in every series that was alive.
	resumed bool
	// instant says that the rule reads only the newest sample of each series.
	instant bool
}

// lacks reports whether a missing series may decide a result: none of its labels contradicts it.
func (in *input) lacks(result labels.Labels) bool {
	return len(in.missing) >= missingMax || slices.ContainsFunc(in.missing, func(series labels.Labels) bool {
		related := true
		series.Range(func(l labels.Label) {
			if v := result.Get(l.Name); v != "" && v != l.Value && l.Name != model.MetricNameLabel {
				related = false
			}
		})
		return related
	})
}

// survey examines the input of one rule. Times are milliseconds.
type survey struct {
	input
	tenant     *tenant
	start, end int64
	// visited are the expressions seen so far, with the time since which their input is new.
	visited map[string]int64
}

// surveyInput examines the input of a rule. After an error nothing is proven and nothing missing.
func (g *Group) surveyInput(ctx context.Context, r *rule, at time.Time) input {
	s := survey{
		input: input{resumed: true, instant: true}, tenant: g.tenant, visited: map[string]int64{},
		start: g.tenant.resumed(g.pause).UnixMilli(), end: at.Add(-g.offset).UnixMilli(),
	}
	if _, err := s.expression(ctx, r.inputs.Query); err != nil {
		return input{}
	}
	return s.input
}

// expression returns the time at which the last series of an expression came back. A rule writes
// new samples from old ones, so a recorded series counts only after the input of its own rule.
func (s *survey) expression(ctx context.Context, query string) (since int64, err error) {
	if known, ok := s.visited[query]; ok {
		return known, nil
	}
	since = s.start
	s.visited[query] = since
	expr, err := definition.AnyExpression(query)
	if err != nil {
		return 0, err
	}
	s.instant = s.instant && isInstant(expr)
	for _, matchers := range parser.ExtractSelectors(expr) {
		from := s.start
		for _, source := range s.tenant.recordersOf(matchers) {
			back, err := s.expression(ctx, source)
			if err != nil {
				return 0, err
			}
			from, s.instant = max(from, back), false
		}
		back, err := s.selector(ctx, matchers, from, shortestRate(expr))
		if err != nil {
			return 0, err
		}
		since = max(since, back)
	}
	s.visited[query] = since
	return since, nil
}

func isInstant(expr parser.Expr) bool {
	instant := true
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		switch n := node.(type) {
		case *parser.MatrixSelector, *parser.SubqueryExpr:
			instant = false
		case *parser.VectorSelector:
			instant = instant && n.OriginalOffset == 0 && n.OriginalOffsetExpr == nil && n.Timestamp == nil
		}
		return nil
	})
	return instant
}

// shortestRate returns the shortest range of a function that compares samples, or 0.
func shortestRate(expr parser.Expr) (shortest time.Duration) {
	parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
		if call, ok := node.(*parser.Call); ok && len(call.Args) > 0 && !strings.HasSuffix(call.Func.Name, "_over_time") {
			if m, ok := call.Args[0].(*parser.MatrixSelector); ok {
				reach := m.Range
				if w := native.WindowOf(call); w != nil {
					reach = time.Duration(w.Width+w.Near) * time.Millisecond
				}
				shortest = min(cmp.Or(shortest, reach), reach)
			}
		}
		return nil
	})
	return shortest
}

// recordersOf returns the expressions of the rules that record the metric of a selector.
func (t *tenant) recordersOf(matchers []*labels.Matcher) (queries []string) {
	name := slices.IndexFunc(matchers, func(m *labels.Matcher) bool { return m.Name == model.MetricNameLabel })
	if name < 0 {
		return nil
	}
	plans := t.plansElsewhere()
	for _, g := range t.list() {
		plans[g.id] = g.wanted.Load()
	}
	for _, p := range plans {
		d := p.definition
		for i := 0; d != nil && i < len(d.Rules); i++ {
			if d.Rules[i].Record != "" && matchers[name].Matches(d.Rules[i].Record) {
				queries = append(queries, d.Inputs[i].Query)
			}
		}
	}
	return queries
}

// selector looks for a sample from a time on, in each series that was alive before the outage. It
// returns the time of the latest of these first samples. If the range of a rate lacks the sample before, the second one counts.
func (s *survey) selector(ctx context.Context, matchers []*labels.Matcher, from int64, rate time.Duration) (since int64, err error) {
	stopped, err := s.lastBeforeStart(ctx, matchers)
	if err != nil {
		return 0, err
	}
	since, renewed := from, false
	oldest := stopped - inputLookback.Milliseconds()
	err = s.tenant.eachSeries(ctx, matchers, oldest, s.end, func(series labels.Labels, it chunkenc.Iterator) bool {
		before, run := 0, 0 // samples before the start, and since the last stale marker
		paired := rate == 0
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			oneSuffices := paired || run == 0
			switch t := it.AtT(); {
			case t >= from && (oneSuffices || isStale(kind, it)):
				renewed = true
				if run > 0 {
					since = max(since, t)
				}
				return true
			case isStale(kind, it):
				before, run = 0, 0
			case t < s.start:
				before++
				run++
			default:
				run++
			}
			paired = paired || it.AtT() >= from || it.AtT() > s.end-rate.Milliseconds()
		}
		s.resumed = s.resumed && run == 0
		if before > 1 { // a single sample promises no further one
			s.missing = append(s.missing, series)
		}
		return len(s.missing) < missingMax
	})
	s.resumed = s.resumed && renewed
	return since, err
}

func isStale(kind chunkenc.ValueType, it chunkenc.Iterator) bool {
	if kind != chunkenc.ValFloat {
		_, h := it.AtFloatHistogram(nil)
		return value.IsStaleNaN(h.Sum)
	}
	_, v := it.At()
	return value.IsStaleNaN(v)
}

// lastBeforeStart returns about when a selector had its last sample before the start, or the start
// if it had none. It doubles the distance until it finds a sample, then halves the rest.
func (s *survey) lastBeforeStart(ctx context.Context, matchers []*labels.Matcher) (int64, error) {
	var empty, filled time.Duration // distances from the start; filled is 0 until a sample is found
	for filled == 0 || filled-empty > outageStep {
		next := (empty + filled) / 2
		if filled == 0 {
			next = max(2*empty, outageStep)
		}
		if filled == 0 && empty >= outageMax {
			return s.start, nil
		}
		found := false
		within := &storage.SelectHints{Start: s.start - next.Milliseconds(), End: s.start - empty.Milliseconds() - 1}
		err := eachSeriesIn(ctx, s.tenant.localDays(), matchers, within, func(_ labels.Labels, it chunkenc.Iterator) bool {
			found = it.Next() != chunkenc.ValNone
			return !found
		})
		if err != nil {
			return 0, err
		}
		if found {
			filled = next
		} else {
			empty = next
		}
	}
	return s.start - filled.Milliseconds(), nil
}

// localDays returns the samples without archived days. The search for an outage goes back for weeks, and must not make
// a rule on recent samples wait for a bucket.
func (t *tenant) localDays() storage.Queryable {
	if archiving, ok := t.env.backend.(Archiving); ok {
		return archiving.LocalDays(t.id)
	}
	return t.env.backend.Queryable(t.id)
}

// eachSeries visits the series of a selector in a span of time, until visit returns false.
func (t *tenant) eachSeries(ctx context.Context, matchers []*labels.Matcher, from, to int64, visit func(labels.Labels, chunkenc.Iterator) bool) (err error) {
	return eachSeriesIn(ctx, t.env.backend.Queryable(t.id), matchers, &storage.SelectHints{Start: from, End: to}, visit)
}

func eachSeriesIn(ctx context.Context, from storage.Queryable, matchers []*labels.Matcher, within *storage.SelectHints,
	visit func(labels.Labels, chunkenc.Iterator) bool,
) (err error) {
	q, err := from.Querier(within.Start, within.End)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, q.Close()) }()
	set := q.Select(ctx, false, within, matchers...)
	var it chunkenc.Iterator
	for set.Next() {
		it = set.At().Iterator(it)
		if more := visit(set.At().Labels(), it); !more || it.Err() != nil {
			return it.Err()
		}
	}
	return set.Err()
}

// hadOutage reports whether the tenant had samples when its rules started. The first call decides,
// so samples that are imported into a new folder do not look like those from before an outage.
func (t *tenant) hadOutage(ctx context.Context) bool {
	t.outageMu.Lock()
	defer t.outageMu.Unlock()
	if t.outageKnown {
		return t.outage
	}
	t.outageKnown = true
	q, err := t.localDays().Querier(t.started().Add(-outageMax).UnixMilli(), t.started().UnixMilli()-1)
	if err != nil {
		return false
	}
	names, _, err := q.LabelNames(ctx, &storage.LabelHints{Limit: 1})
	t.outage = errors.Join(err, q.Close()) == nil && len(names) > 0
	return t.outage
}
