package manual

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	runbook   = regexp.MustCompile(`runbook_url: '\{\{ \$externalURL \}\}/#/manual\?page=([\w/-]+)&section=([\w-]+)'`)
	stepsLink = regexp.MustCompile(`\[Steps\]\(([^#)]*)#?([^)]*)\)`)
)

func readPage(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(root + "/docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// hasSteps reports whether a numbered list follows a heading of a page, before the next heading.
func hasSteps(text, fragment string) bool {
	inside := false
	for line := range strings.Lines(text) {
		if title, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && line[0] == '#' {
			inside = anchor(title) == fragment
		} else if inside && strings.HasPrefix(line, "1. ") {
			return true
		}
	}
	return false
}

func TestEachAlertLeadsToSteps(t *testing.T) {
	alerts := strings.Split(readPage(t, "alerts.yml"), "- alert: ")[1:]
	if len(alerts) < 80 {
		t.Errorf("%d alerts", len(alerts))
	}
	table := readPage(t, "reference/FINDINGS.md")
	for _, alert := range alerts {
		name, _, _ := strings.Cut(alert, "\n")
		to := runbook.FindStringSubmatch(alert)
		if to == nil || !hasSteps(readPage(t, to[1]+".md"), to[2]) {
			t.Errorf("%s has no runbook_url that leads to numbered steps", name)
			continue
		}
		_, row, _ := strings.Cut(table, "`"+name+"`")
		row, _, _ = strings.Cut(row, "\n")
		if !strings.Contains(row, path.Base(to[1])+".md#"+to[2]+")") {
			t.Errorf("FINDINGS.md does not lead from %s to its runbook", name)
		}
	}
}

func TestEachBuiltinAlertLeadsToSteps(t *testing.T) {
	checkRunbooks(t, "hosts.yml", "metrics/HOSTS")
	checkRunbooks(t, "targets.yml", "metrics/HOSTS")
	checkRunbooks(t, "services.yml", "metrics/SERVICES")
	checkRunbooks(t, "kubernetes.yml", "metrics/KUBERNETES-ALERTS")
}

func checkRunbooks(t *testing.T, rules, guide string) {
	t.Helper()
	page := readPage(t, guide+".md")
	for _, alert := range strings.Split(readPage(t, "../rules/definition/"+rules), "- alert: ")[1:] {
		name, _, _ := strings.Cut(alert, "\n")
		to := runbook.FindStringSubmatch(alert)
		if to == nil || to[1] != guide || !hasSteps(page, to[2]) || !strings.Contains(page, "[`"+name+"`](#"+to[2]+")") {
			t.Errorf("the runbook_url of %s and its row in %s do not lead to the same numbered steps", name, guide)
		}
	}
}

func TestEachFindingLeadsToSteps(t *testing.T) {
	page := readPage(t, "reference/FINDINGS.md")
	links := stepsLink.FindAllStringSubmatch(page, -1)
	if len(links) < 120 {
		t.Errorf("%d links", len(links))
	}
	for _, to := range links {
		text := page
		if to[1] != "" {
			text = readPage(t, "reference/"+to[1])
		}
		if !hasSteps(text, to[2]) {
			t.Errorf("%s leads to no numbered steps", to[0])
		}
	}
}
