package api

import (
	"context"
	"encoding/json"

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
	from := why.Source{Samples: c.from.Queryable}
	if c.from.Tenant == series.DefaultTenant && !c.narrowing.discreet { // As for /api/v1/targets.
		from.Targets = a.namedTargets
	}
	report, err := why.Empty(ctx, a.deps.Engine, from, request, a.deps.Now())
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
