package api

import (
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/promqltest"

	"github.com/varve-db/varve/query"
)

func TestSearchesAndLookupsFollowTheDialect(t *testing.T) {
	deps := depsOf(promqltest.LoadedStorage(t, `load 1m
		errors_total{team="a"} 0+60x10
		errors_total{team="b"} 0+60x7 1020+600x2
		{"a.b", "service.name"="x"} 1x10`))
	plain := serve(t, deps, Options{}, false)
	deps.Engine = query.New(query.Options{Dialect: "metricsql"})
	set := serve(t, deps, Options{}, false)
	const changes, rates, noValues = "query_changes?start=480&end=600&", `sum(rate(errors_total[1m]))`, "has no values"
	for _, c := range []struct {
		on               *server
		path, text, want string
	}{
		{set, "series?match[]=", `a.b`, `"service.name":"x"`},
		{set, "label/service.name/values?match[]=", `a.b{service.name="x"}`, `["x"]`},
		{plain, "labels?dialect=metricsql&match[]=", `{service.name=~"x"}`, `"service.name"`},
		{plain, "series?match[]=", `a.b`, "bad_data"},
		{set, "series?dialect=promql&match[]=", `a.b`, "bad_data"},
		{set, "query_why?query=", `sum(rate(nope[1m]))`, `"kind":"metric"`},
		{plain, "query_why?dialect=metricsql&query=", `sum(rate(nope))`, `"kind":"metric"`},
		{plain, "query_why?query=", `increase(nope[1h] anchored)`, `"kind":"metric"`},
		{plain, "query_why?query=", `rate(nope[1h] smoothed)`, `"kind":"metric"`},
		{plain, "query_why?query=", `increase(errors_total{team="A"}[1h] anchored)`, `{team=\"a\"}[1h] anchored)"`},
		{set, "query_why?query=", `sum(rate(erors_total[1m]))`, `"query":"` + rates},
		{set, "query_why?query=", rates, `"empty":false`},
		{set, changes + "query=", rates, `"query":"` + rates},
		{plain, changes + "dialect=metricsql&query=", rates, `"query":"` + rates},
		{plain, changes + "dialect=metricsql&query=", `sum(rate(errors_total))`, `"form":"expression"`},
		{set, changes + "dialect=promql&query=", rates, noValues},
		{plain, changes + "query=", rates, noValues},
	} {
		if got := c.on.get(t, "/api/v1/"+c.path+url.QueryEscape(c.text)); !strings.Contains(got.body, c.want) {
			t.Errorf("%s%s: %s, want %s", c.path, c.text, clip(got.body), c.want)
		}
	}
}
