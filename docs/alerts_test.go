package docs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// alertTable returns a row for each rule of alerts.yml, with links that start in the directory reference.
func alertTable(t *testing.T) string {
	t.Helper()
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, For          string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(Alerts), &file); err != nil {
		t.Fatal(err)
	}
	toLink := strings.NewReplacer("{{ $externalURL }}/#/manual?page=", "../", "&section=", ".md#")
	var table strings.Builder
	table.WriteString("| Alert | Severity | Meaning | What to do |\n|---|---|---|---|\n")
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			severity, texts := rule.Labels["severity"], rule.Annotations
			if rule.For != "" {
				severity += ", after " + rule.For
			}
			fmt.Fprintf(&table, "| `%s` | %s | %s. | %s [Steps](%s) |\n",
				rule.Alert, severity, texts["summary"], texts["action"], toLink.Replace(texts["runbook_url"]))
		}
	}
	return table.String()
}

func TestAlertsAreDocumented(t *testing.T) {
	const path, begin, end = "reference/FINDINGS.md", "<!-- alerts: generated -->\n", "<!-- alerts: end -->"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(page), begin)
	got, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s has no generated table of alerts", path)
	}
	want := alertTable(t)
	if got == want {
		return
	}
	if !*rewrite {
		t.Fatalf("%s is outdated: run go test ./docs -rewrite", path)
	}
	if err := os.WriteFile(path, []byte(before+begin+want+end+after), 0o644); err != nil {
		t.Fatal(err)
	}
}
