package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/internal/strict"
	"github.com/varve-db/varve/query"
	"github.com/varve-db/varve/query/usage"
)

var dailyRule = strict.Parameters("date compare match[] label sort limit timeout partial").WithFilters()

// Rows of each list of the cardinality by day.
const (
	usageRowsDefault = 10
	usageRowsMax     = 10_000
)

// dailyRequest is a request for the cardinality by day.
type dailyRequest struct {
	lookup
	days []time.Time // by usage.Period
	by   usage.Measure
}

// dailyCardinality answers what the series of one UTC day take, and how another day differs.
func (a *API) dailyCardinality(ctx context.Context, c *call) (answer, error) {
	r, err := a.parseDailyRequest(c.params)
	if err != nil {
		return answer{}, err
	}
	if r.selectors, err = query.Narrow(c.narrowing.filter, r.selectors); err != nil {
		return answer{}, err
	}
	ctx, budget, leave, err := a.deps.Engine.Admit(ctx, r.timeout)
	if err != nil {
		return answer{}, err
	}
	defer leave()
	tally := usage.NewTally(budget.Hold).Within(budget)
	var warnings annotations.Annotations
	var dates [2]string
	for period, day := range r.days {
		dates[period] = day.Format(time.DateOnly)
		if c.from.Usage == nil {
			continue
		}
		counter := tally.Counter(usage.Period(period))
		notes, err := counter.Count(ctx, c.from.Usage, day.UnixMilli(), day.AddDate(0, 0, 1).UnixMilli()-1, r.selectors)
		if err != nil {
			return answer{}, err
		}
		warnings.Merge(notes)
	}
	warnings.Merge(tally.Warnings())
	return marshalledAnswer(struct {
		Date    string `json:"date"`
		Compare string `json:"compare,omitempty"`
		usage.Report
	}{dates[usage.Current], dates[usage.Baseline], tally.Report(r.by, cmp.Or(r.limit, usageRowsDefault), c.params.get("label"))}, warnings)
}

func (a *API) parseDailyRequest(p *params) (r dailyRequest, err error) {
	if err := p.wellFormed(); err != nil {
		return r, err
	}
	if r.lookup, err = a.lookup(p, func(err error) error { return invalidParam("match[]", err) }); err != nil {
		return r, err
	}
	if r.limit > usageRowsMax {
		return r, invalidParam("limit", fmt.Errorf("must not exceed %d", usageRowsMax))
	}
	var known bool
	if r.by, known = usage.ParseMeasure(p.get("sort")); !known {
		return r, invalidParam("sort", fmt.Errorf("%q is not bytes, series or samples", p.get("sort")))
	}
	today := a.deps.Now().UTC().Format(time.DateOnly)
	for _, date := range []struct{ param, text string }{{"date", cmp.Or(p.get("date"), today)}, {"compare", p.get("compare")}} {
		if date.text == "" {
			continue
		}
		day, err := time.Parse(time.DateOnly, date.text)
		if err != nil {
			return r, invalidParam(date.param, fmt.Errorf("%q is not a date such as %s", date.text, today))
		}
		r.days = append(r.days, day)
	}
	return r, nil
}

// storedDays lists the days that have data on disk, with their sizes.
func (a *API) storedDays(_ context.Context, c *call) (answer, error) {
	type day struct {
		Date  string `json:"date"`
		Bytes int64  `json:"bytes"`
	}
	list := []day{}
	if c.from.Usage != nil {
		days, err := c.from.Usage.Days()
		if err != nil {
			return answer{}, &failure{kindInternal, err}
		}
		for _, d := range days {
			list = append(list, day{time.UnixMilli(d.Start).UTC().Format(time.DateOnly), d.Bytes})
		}
	}
	return marshalledAnswer(map[string][]day{"days": list}, nil)
}

// marshalledAnswer returns a small value as encoding/json writes it.
func marshalledAnswer(value any, warnings annotations.Annotations) (answer, error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return answer{}, fmt.Errorf("encode response: %w", err)
	}
	return answer{data: text(func(dst []byte) []byte { return append(dst, encoded...) }), warnings: warnings}, nil
}
