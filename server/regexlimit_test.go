package server

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestTextsOfARequestShareTheLimitOnPatterns(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	const matcher = "a=~`\\pL{150}`" // It takes more than half of the limit.
	const selector = "up{" + matcher + "}"
	const rule = "{alert: A, expr: '" + selector + "'},"
	const dryRun = "/api/v1/admin/retention/dry_run"
	n.answered(202, "POST", rulesPath+"/x", "{name: other, rules: ["+rule+"]}")
	for texts := 1; texts <= 2; texts++ {
		repeat := func(text string) string { return strings.Repeat(text, texts) }
		policies := "[{keep: 1d, match: [" + repeat("'"+selector+"',") + "]}]"
		targets := repeat(fmt.Sprintf(`{"expr":%q},`, selector)) + `{"expr":"up"}`
		for _, c := range []struct {
			method, path, body string
			codeOfOne          int
		}{
			{"POST", "/api/v1/import/grafana?dry_run=true", `{"panels":[{"type":"graph","targets":[` + targets + `]}]}`, 200},
			{"POST", rulesPath + "/x", "{name: g, rules: [" + repeat(rule) + "]}", 202},
			{"GET", "/api/v1/rules/replay?start=0&end=60" + repeat("&group="+url.QueryEscape("{name: g, rules: ["+rule+"]}")), "", 200},
			{"GET", "/api/v1/status/usage?since=1d" + repeat("&ignore="+url.QueryEscape(selector)), "", 200},
			{"POST", "/api/v1/hosts/retire?host=" + url.QueryEscape("{"+repeat(matcher+",")+"}"), "", 404},
			{"POST", dryRun, policies, 200},
			{"POST", dryRun, fmt.Sprintf(`{"retention.policies":%q}`, policies), 200},
		} {
			got := n.do(c.method, c.path, c.body)
			if texts == 1 {
				got.want(t, c.path, c.codeOfOne, "")
			} else {
				got.want(t, c.path, 400, "262,144 steps")
			}
		}
	}
}
