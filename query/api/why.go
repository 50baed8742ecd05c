package api

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/query/why"
	"github.com/varve-db/varve/series"
)

// queryWhy says why a query has no series. It takes the times as queryExplain does.
func (a *API) queryWhy(ctx context.Context, c *call) (answer, error) {
	if err := whyRule.CheckForm(c.params.values); err != nil {
		return answer{}, badData(err)
	}
	request, err := a.explainRequest(c)
	if err != nil {
		return answer{}, err
	}
	from := why.Source{Samples: c.from.Queryable, Translate: partTranslator(c, request.Query)}
	asked := request
	if from.Translate != nil {
		asked.Query = c.params.get("query")
	}
	if c.from.Tenant == series.DefaultTenant && !c.narrowing.discreet { // As for /api/v1/targets.
		from.Targets = a.namedTargets
	}
	report, err := why.Empty(ctx, a.deps.Engine, from, asked, a.deps.Now())
	if err != nil {
		return answer{}, invalidQuery(err)
	}
	c.readsQuery(&request)
	if report.Empty {
		report.Findings = append(report.Findings, c.droppedForSize()...)
	}
	data, err := marshalled(report)
	return answer{data: data, warnings: report.Warnings, query: request.Query}, err
}

// sizeLimit is a Retention that also drops samples for their size. The text is empty if it has dropped none.
type sizeLimit interface {
	SizeCut() (before int64, text string)
}

// droppedForSize returns a finding if the call's query reads times that retention.size has dropped.
func (c *call) droppedForSize() []why.Finding {
	limit, ok := c.api.deps.Gaps.Retention.(sizeLimit)
	if !ok {
		return nil
	}
	before, text := limit.SizeCut()
	if text == "" || !slices.ContainsFunc(c.selections(), func(s gap.Selection) bool { return s.Min < before }) {
		return nil
	}
	return []why.Finding{{Kind: why.KindTime, Expr: c.reading.query, Text: text, Corrections: []why.Correction{}}}
}

// marshalled returns a small value as JSON.
func marshalled(value any) (part, error) {
	body, err := json.Marshal(value)
	if err != nil {
		return nil, &failure{kindInternal, err}
	}
	return text(func(dst []byte) []byte { return append(dst, body...) }), nil
}
