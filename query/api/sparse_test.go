package api

import (
	"net/url"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/promqltest"
)

func TestAnswersSayThatWindowsAreTooShort(t *testing.T) {
	s := serve(t, depsOf(promqltest.LoadedStorage(t, `load 30s
		m_total{i="new"} _x20 1
		m_total{i="old"} 0+1x40
		idle_total 5x40
		meter_total 0 _x119 7 _x119 14 _x119 21
		daily 1 _x2879 2 _x2879 3`)), Options{}, false)
	const (
		minutes = "query_range?start=60&end=600&step=30"
		hours   = "query_range?start=3600&end=10800&step="
		days    = "query_range?start=3600&end=180000&step=1d"
		dialect = "&dialect=metricsql"
	)
	for _, c := range []struct{ path, query, want string }{
		{minutes, `sum(rate(m_total[30s]))`, "rate needs two samples, but m_total has at most one in a window of 30s"},
		{minutes, `rate(m_total[45s] offset 10s) or vector(0)`, "window of 45s"},
		{"query?", `irate(m_total[30s])`, "irate needs two samples"},
		{hours + "1h", `increase(meter_total[1h])`, "$__rate_interval"},
		{hours + "1m" + dialect, `irate(meter_total[5m])`, "at most one in a window of 5m and the lookback"},
		{"query?time=7200" + dialect, `rate(meter_total)`, "set query.lookback-delta"},
		{minutes, `rate(m_total[30s])`, "the data source's scrape interval"},
		{days, `daily`, "daily has samples only between the steps, which look back 5m"},

		{days + dialect, `daily > 100`, ""},
		{hours + "5m&lookback_delta=61m" + dialect, `increase(meter_total) > 7`, ""},
		{hours + "1h", `meter_total < 0`, ""},
		{minutes, `rate(m_total[31s]) > 100`, ""},
		{minutes, `rate(none_total[30s])`, ""},
		{minutes + dialect, `rate(idle_total)`, ""},
		{minutes + dialect, `irate(idle_total)`, ""},
		{"query?", `rate(m_total[5m])`, ""},
		{"query?", `rate(m_total[5m]) > 100`, ""},
	} {
		body := s.get(t, "/api/v1/"+c.path+"&query="+url.QueryEscape(c.query)).body
		_, infos, has := strings.Cut(body, `"infos"`)
		if !strings.Contains(body, "success") || has != (c.want != "") || !strings.Contains(infos, c.want) {
			t.Errorf("%s %s: %s, want %q", c.path, c.query, clip(body), c.want)
		}
	}
}
