package api

import (
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/metricsql"
	"github.com/varve-db/varve/query"
)

// partTranslator is for endpoints that take a query apart. They work on the text as the user wrote it, so that their
// findings quote that text, and translate each part that they run. It returns nil if the translation has changed
// nothing, or if the text is no PromQL. Then they work on the translated text.
func partTranslator(c *call, translated string) func(*query.Request) error {
	written := c.params.get("query")
	if written == translated {
		return nil
	}
	if _, err := c.api.deps.Engine.ParseIn(metricsql.PromQL, written); err != nil {
		return nil
	}
	return func(part *query.Request) error { return translate(c, part) }
}

// parseAnyDialect is for the texts of rules and dashboards, since rules may use MetricsQL while queries do not.
func (a *API) parseAnyDialect(text string) (parser.Expr, error) {
	return a.deps.Engine.ParseIn(metricsql.MetricsQL, text)
}
