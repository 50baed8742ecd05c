package why

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query"
)

const (
	// probesMax bounds the queries and lookups of one report.
	probesMax = 200
	// namesMax bounds the names or values among which the nearest is sought.
	namesMax = 50_000
	// setsMax bounds the label sets that a probe keeps of its result.
	setsMax = 10_000
)

const errTimeout = promql.ErrQueryTimeout("the search")

// prober asks the engine and the index.
type prober struct {
	from     Source
	group    *query.Group
	lookback time.Duration
	request  query.Request
	now      time.Time
	results  map[probe]result
	targets  map[string]Targets // by selector
	spent    int
	cut      error // the last limit that a probe has met
	warnings annotations.Annotations
}

// probe is a query with times in milliseconds. Without a step it is an instant query.
type probe struct {
	text             string
	start, end, step int64
	labelSets        bool // the result keeps them
}

// result summarizes what a probe returned.
type result struct {
	series    int
	sets      []labels.Labels // at most setsMax
	times     []int64         // of the first series's floats
	low, high float64         // of all floats but NaN; low > high if there is none
}

func (r result) empty() bool { return r.series == 0 }

// over returns the probe of a text at the request's times.
func (p *prober) over(text string) probe {
	r := p.request
	return probe{text: text, start: r.Start.UnixMilli(), end: r.End.UnixMilli(), step: r.Step.Milliseconds()}
}

func (p *prober) spend(ctx context.Context) error {
	p.spent++
	switch {
	case ctx.Err() != nil:
		p.cut = errTimeout
	case p.spent > probesMax:
		p.cut = &query.LimitError{Limit: "probes", Max: probesMax}
	default:
		return nil
	}
	return p.cut
}

func (p *prober) evaluate(ctx context.Context, q probe) (result, error) {
	if known, ok := p.results[q]; ok {
		return known, nil
	}
	if err := p.spend(ctx); err != nil {
		return result{}, err
	}
	step := time.Duration(q.step) * time.Millisecond
	r := query.Request{Query: q.text, Start: time.UnixMilli(q.start), End: time.UnixMilli(q.end), Step: step}
	if p.from.Translate != nil {
		if err := p.from.Translate(&r); err != nil {
			return result{}, err
		}
	}
	var got result
	warnings, err := p.group.Evaluate(ctx, r, func(value parser.Value) error {
		got = summarize(value, q.labelSets)
		return nil
	})
	if err != nil {
		if _, limited := errors.AsType[*query.LimitError](err); limited || ctx.Err() != nil {
			p.cut = err
		}
		return result{}, err
	}
	if len(p.results) == 0 { // The user's own query says what the storage lacks.
		p.warnings.Merge(warnings)
	}
	if !q.labelSets {
		p.results[q] = got
	}
	return got, nil
}

func summarize(value parser.Value, labelSets bool) result {
	r := result{low: math.Inf(1), high: math.Inf(-1)}
	add := func(set labels.Labels, points ...promql.FPoint) {
		r.series++
		if labelSets && len(r.sets) < setsMax {
			r.sets = append(r.sets, detach(set))
		}
		for _, point := range points {
			if r.series == 1 {
				r.times = append(r.times, point.T)
			}
			if !math.IsNaN(point.F) {
				r.low = min(r.low, point.F)
				r.high = max(r.high, point.F)
			}
		}
	}
	switch v := value.(type) {
	case promql.Matrix:
		for _, s := range v {
			add(s.Metric, s.Floats...)
		}
	case promql.Vector:
		for _, s := range v {
			add(s.Metric, promql.FPoint{T: s.T, F: s.F})
		}
	default:
		add(labels.EmptyLabels())
	}
	return r
}

// detach copies labels, whose bytes may belong to a querier.
func detach(set labels.Labels) labels.Labels {
	var pairs []string
	set.Range(func(l labels.Label) { pairs = append(pairs, strings.Clone(l.Name), strings.Clone(l.Value)) })
	return labels.FromStrings(pairs...)
}

// ask is evaluate for a probe without which the search cannot go on.
func (s *search) ask(ctx context.Context, q probe) (r result) {
	if s.err == nil {
		r, s.err = s.evaluate(ctx, q)
	}
	return r
}

// span is a range of time in milliseconds, with both ends.
type span struct{ from, to int64 }

var always = span{math.MinInt64, math.MaxInt64}

// lookup reads the index.
func (s *search) lookup(ctx context.Context, in span, read func(context.Context, storage.Querier) (annotations.Annotations, error)) {
	if s.err == nil {
		s.err = s.spend(ctx)
	}
	if s.err != nil {
		return
	}
	s.err = s.group.Lookup(ctx, in.from, in.to, func(ctx context.Context, q storage.Querier) error {
		warnings, err := read(ctx, q)
		s.warnings.Merge(warnings)
		return err
	})
}

// sample returns the labels of some series that match.
func (s *search) sample(ctx context.Context, in span, most int, ms []*labels.Matcher) (sets []labels.Labels) {
	s.lookup(ctx, in, func(ctx context.Context, q storage.Querier) (annotations.Annotations, error) {
		set := q.Select(ctx, false, &storage.SelectHints{Start: in.from, End: in.to, Func: "series", Limit: most}, slices.Clone(ms)...)
		for len(sets) < most && set.Next() {
			sets = append(sets, detach(set.At().Labels()))
		}
		return set.Warnings(), set.Err()
	})
	return sets
}

// exists reports whether the index has a series that matches. It may have no sample in the span.
func (s *search) exists(ctx context.Context, in span, ms ...*labels.Matcher) bool {
	return len(s.sample(ctx, in, 1, ms)) > 0
}

// list returns the values of a label among the series that match, or for "" their label names.
func (s *search) list(ctx context.Context, in span, label string, ms []*labels.Matcher) (list []string) {
	s.lookup(ctx, in, func(ctx context.Context, q storage.Querier) (warnings annotations.Annotations, err error) {
		hints := &storage.LabelHints{Limit: namesMax}
		var found []string
		if label == "" {
			found, warnings, err = q.LabelNames(ctx, hints, slices.Clone(ms)...)
		} else {
			found, warnings, err = q.LabelValues(ctx, label, hints, slices.Clone(ms)...)
		}
		for _, one := range found[:min(len(found), namesMax)] {
			list = append(list, strings.Clone(one))
		}
		return warnings, err
	})
	slices.Sort(list)
	return list
}
