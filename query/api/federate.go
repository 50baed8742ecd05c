package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/plan"
	"github.com/varve-db/varve/series"
)

// metricIncomplete is in the answer of a federation that lacks samples.
const metricIncomplete = "varve_federation_incomplete"

// federate exposes the newest sample of every series that a selector matches, as
// a scraped target would.
func (a *API) federate(ctx context.Context, c *call) error {
	if err := c.params.wellFormed(); err != nil {
		return err
	}
	selectors, err := a.deps.Engine.ParseSelectorsIn(c.params.get("dialect"), c.params.all("match[]"))
	if err != nil {
		return badData(err)
	}
	lacks, err := newMissing(c)
	if err != nil {
		return err
	}
	ctx, budget, leave, err := a.deps.Engine.AdmitStream(ctx)
	if err != nil {
		return err
	}
	c.atEnd(leave)
	if !a.sharded() {
		budget.OnlyLists()
	}
	external := externalLabels(a.options.ExternalLabels())
	samples, err := a.newest(ctx, budget, selectors, external, lacks)
	if err != nil {
		return ofStorage(err)
	}
	budget.Settle()
	if lacks.refusal() != nil || lacks.pending() { // a scraper sees no header
		samples = append(samples, promql.Sample{Metric: labels.FromStrings(series.MetricName, metricIncomplete), T: milliseconds(a.deps.Now()), F: 1})
	}
	slices.SortStableFunc(samples, func(x, y promql.Sample) int {
		return strings.Compare(x.Metric.Get(labels.MetricName), y.Metric.Get(labels.MetricName))
	})
	format := expfmt.NegotiateAccept(
		http.Header{"Accept": {string(c.http.Request.Header.Peek("Accept"))}},
		expfmt.NewFormat(expfmt.TypeProtoDelim), expfmt.NewFormat(expfmt.TypeProtoText),
		expfmt.NewFormat(expfmt.TypeProtoCompact), expfmt.NewFormat(expfmt.TypeTextPlain))
	c.http.SetContentType(string(format))
	return lacks.send(newExposition(samples, format, external, c.goesOn(ctx)), c.send)
}

// ofStorage makes what is no more special a failure of the server.
func ofStorage(err error) error {
	if f := classify(err); f.kind != kindExecution {
		return f
	}
	_, incomplete := errors.AsType[*incompleteError](err)
	if _, ok := asLimit(err); ok || incomplete {
		return err
	}
	return &failure{kindInternal, err}
}

// newest returns the last sample of each series in label order, unless it is a stale marker.
func (a *API) newest(ctx context.Context, budget *query.Budget, selectors [][]*labels.Matcher, external externalLabels, lacks *missing) (promql.Vector, error) {
	now := a.deps.Now()
	asked := plan.Source{Min: milliseconds(now.Add(-a.deps.Engine.Lookback())), Max: milliseconds(now)}
	given := make([]givenSelector, len(selectors))
	stored := make([][]*labels.Matcher, len(selectors))
	for i, selector := range selectors {
		given[i] = external.given(selector)
		stored[i] = given[i].matchers
	}
	lacks.call.client().Selected(stored...)
	found, warnings, err := query.Newest(ctx, lacks.call.from.Queryable, budget, asked, stored)
	if err != nil {
		return nil, err
	}
	for i, g := range given {
		if err := lacks.selected(ctx, fixedWarnings(warnings), asked.Min, asked.Max, g.matchers); err != nil {
			return nil, err
		}
		found[i] = slices.DeleteFunc(found[i], func(s promql.Sample) bool { return !g.wants(s.Metric) })
	}
	return unionOf(found), nil
}

// unionOf merges vectors that are in label order, and keeps one sample of each series.
func unionOf(vectors []promql.Vector) promql.Vector {
	switch len(vectors) {
	case 0:
		return nil
	case 1:
		return vectors[0]
	}
	x, y := unionOf(vectors[:len(vectors)/2]), unionOf(vectors[len(vectors)/2:])
	out := make(promql.Vector, 0, len(x)+len(y))
	for len(x) > 0 && len(y) > 0 {
		switch order := labels.Compare(x[0].Metric, y[0].Metric); {
		case order < 0:
			out = append(out, x[0])
			x = x[1:]
		case order > 0:
			out = append(out, y[0])
			y = y[1:]
		default:
			x = x[1:]
		}
	}
	return append(append(out, x...), y...)
}
