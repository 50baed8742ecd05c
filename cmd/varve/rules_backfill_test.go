package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

// withSections gives a server the Prometheus sections of a text.
func withSections(t *testing.T, text string) func(*config.Config) {
	loaded, err := config.Load(config.Sources{Args: []string{"--config.file=" + ruleFile(t, text)}, ReadFile: os.ReadFile})
	if err != nil {
		t.Fatal(err)
	}
	return func(c *config.Config) { c.Scrape = loaded.Scrape }
}

const keepOnlyAPI = "write_relabel_configs: [{action: keep, source_labels: [job], regex: api}]\n"

func TestBackfillContinuesARunningGroup(t *testing.T) {
	const rules = "groups: [{name: g, rules: [{record: old, expr: vector(1)}, %s]}]"
	running := ruleFile(t, fmt.Sprintf(rules, ""))
	url := "--url=" + serveVarve(t, withSections(t, keepOnlyAPI+fmt.Sprintf("global: {evaluation_interval: 1s}\nrule_files: [%q]", running)))
	timesOf := func(name string) []int64 {
		var line struct{ Timestamps []int64 }
		text, _, err := exportFrom(t, url, "--match="+name)
		if err == nil && text != "" {
			err = json.Unmarshal([]byte(text), &line)
		}
		if err != nil {
			t.Fatal(err)
		}
		return line.Timestamps
	}
	for deadline := time.Now().Add(time.Minute); len(timesOf("old")) == 0 && time.Now().Before(deadline); {
		time.Sleep(50 * time.Millisecond)
	}
	live := timesOf("old")[0]
	file := ruleFile(t, fmt.Sprintf(rules, "{record: new, expr: vector(1)}"))
	wantRules(t, 0, "that the server already had, of old\n", "backfill", url, "--start=-10m", file)
	for _, name := range []string{"old", "new"} {
		times := timesOf(name)
		if len(times) < 600 {
			t.Errorf("%s has %d samples", name, len(times))
		}
		for _, at := range times {
			if (at-live)%1000 != 0 {
				t.Fatalf("%s has a sample at %d, and a live round is at %d", name, at, live)
			}
		}
	}
}

func TestOnlyAnAdminBackfillsPastRelabelling(t *testing.T) {
	sender, admin := ruleFile(t, strings.Repeat("sender-", 8)), ruleFile(t, strings.Repeat("admin-", 8))
	url := "--url=" + serveVarve(t, withSections(t, keepOnlyAPI), func(c *config.Config) {
		c.Web.ConfigFile = ruleFile(t, fmt.Sprintf("tokens: [{name: s, token_file: %q, scopes: [read, write]}, "+
			"{name: a, token_file: %q, scopes: [read, write, admin]}]", sender, admin))
	})
	dropped := ruleFile(t, "groups: [{name: g, rules: [{record: r, expr: vector(1)}]}]")
	kept := ruleFile(t, "groups: [{name: g, rules: [{record: r, expr: vector(1), labels: {job: api}}]}]")
	wantRules(t, 1, "needs the scope admin", "backfill", url, "--auth.token-file="+sender, "--start=-5m", dropped)
	for token, file := range map[string]string{sender: kept, admin: dropped} {
		for _, said := range []string{"1 recording rule", "that the server already had"} {
			wantRules(t, 0, said, "backfill", url, "--auth.token-file="+token, "--start=-5m", file)
		}
	}
}
