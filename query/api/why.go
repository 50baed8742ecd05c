package api

import (
	"context"
	"encoding/json"

	"github.com/varve-db/varve/query/why"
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
	report, err := why.Empty(ctx, a.deps.Engine, c.from.Queryable, request, a.deps.Now())
	if err != nil {
		return answer{}, invalidQuery(err)
	}
	c.readsQuery(&request)
	data, err := marshalled(report)
	return answer{data: data, warnings: report.Warnings, query: request.Query}, err
}

// marshalled returns a small value as JSON.
func marshalled(value any) (part, error) {
	body, err := json.Marshal(value)
	if err != nil {
		return nil, &failure{kindInternal, err}
	}
	return text(func(dst []byte) []byte { return append(dst, body...) }), nil
}
