package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestTheDialectAppliesToQueriesAndRules(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "varve.yml")
	writeFile(t, file, "rule_files: [rules.yml]\n")
	writeFile(t, filepath.Join(folder, "rules.yml"), "groups: [{name: g, rules: [{record: r, expr: increase(m)}]}]\n")
	read, err := config.Load(config.Sources{Args: []string{"--config.file=" + file, "--query.dialect=metricsql"}, ReadFile: os.ReadFile})
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Scrape.Jobs, c.Query = read.Scrape.Jobs, read.Query })
	n.query("m default 7", noon).want(t, "query", 200, `"7"`)
	n.shows("/api/v1/rules", "metricsql_increase(m[")
}

func TestRulesHaveADialectOfTheirOwn(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Rules.Dialect = "metricsql" })
	const group = "{name: g, rules: [{record: r, expr: 'rate(m[1m])'}, {record: s, expr: m default 7}]}"
	n.do("POST", "/config/v1/rules/n", group).want(t, "the group", 202, "success")
	n.shows("/api/v1/rules?rule_name[]=r", `"query":"rate(m[1m])"`)
	n.shows("/api/v1/rules?rule_name[]=r", `"dialect":"metricsql"`)
	n.shows("/api/v1/rules?schedules=true", `"dialect":"metricsql","queryDialect":"promql"`)
	n.query("m default 7", noon).want(t, "query", 400, "query.dialect")
}
