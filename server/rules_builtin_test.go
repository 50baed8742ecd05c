package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// withBuiltinAlerts is withRuleFiles with all three switches on.
func withBuiltinAlerts(t *testing.T, folder string) func(*config.Config, *Options) {
	text, err := os.ReadFile("../docs/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	config.RegisterOwnAlerts(string(text))
	files := withRuleFiles(t, folder, "--rules.host-alerts", "--rules.service-alerts", "--rules.own-alerts")
	return func(c *config.Config, o *Options) {
		files(c, o)
		c.Rules.HostAlerts, c.Rules.ServiceAlerts, c.Rules.OwnAlerts = true, true, true
		c.SelfScrape.Interval = time.Hour // A second sample would let other tests' files raise VarveDiskFillsSoon.
	}
}

// runsIn waits until exactly these files or namespaces run an alert.
func (n *testNode) runsIn(alert string, sources ...string) {
	n.t.Helper()
	eventually(n.t, fmt.Sprint(alert, " in ", sources), func() string {
		a := n.get("/api/v1/rules?rule_name=" + alert)
		ok := a.code == 200 && strings.Count(a.body, `"source":`) == len(sources)
		for _, source := range sources {
			ok = ok && strings.Contains(a.body, source+`","source":`)
		}
		if ok {
			return ""
		}
		return fmt.Sprint(a.code, " ", a.body)
	})
}

func TestTheAPIReplacesOneBuiltinAlert(t *testing.T) {
	data, settings := t.TempDir(), withBuiltinAlerts(t, t.TempDir())
	n := startFull(t, data, settings)
	const alerts, changed = rulesPath + "/mine", "{name: 'builtin:HostCPUBusy', rules: [{alert: HostCPUBusy, expr: vector(1)}]}"
	n.do("POST", alerts, changed, "X-Scope-OrgID", "blue").want(t, "another tenant's own rule", 202, "")
	n.do("POST", alerts, "{name: 'builtin:HostDown'}", "X-Scope-OrgID", "blue").want(t, "another tenant", 400, "only the default tenant")
	n.do("POST", alerts, "{name: 'builtin:HostCPU'}").want(t, "a mistyped name", 400, `no built-in alert has the name "HostCPU"`)
	n.answered(202, "POST", alerts, "{name: 'builtin:Typo', rules: [{alert: Typo, expr: vector(1)}]}")
	n.runsIn("Typo", "mine")
	n.shows("/api/v1/rules", `no built-in alert has the name \"Typo\"`)
	n.answered(202, "POST", alerts, "{name: HostDown, rules: [{alert: HostDown, expr: up == 0}]}")
	n.runsIn("HostCPUBusy", definition.HostAlerts)

	n.answered(202, "POST", alerts, changed)
	n.answered(202, "POST", alerts, "{name: 'builtin:VarveDown', rules: []}")
	inForce := func() {
		t.Helper()
		n.runsIn("HostDown", definition.HostAlerts, "mine")
		n.runsIn("VarveCrashLoop", definition.OwnAlerts)
		n.runsIn("HostCPUBusy", "mine")
		n.runsIn("VarveDown")
		n.shows(rulesPath+"?format=json", `{"name":"builtin:VarveDown","rules":[]}`)
	}
	inForce()
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	inForce()
	n.stop()
	n = startFull(t, data, settings)
	inForce()

	n.answered(202, "DELETE", alerts+"/builtin:VarveDown", "")
	n.runsIn("VarveDown", definition.OwnAlerts)
	n.answered(202, "DELETE", alerts, "")
	n.runsIn("HostCPUBusy", definition.HostAlerts)
}

func TestAFileReplacesOneBuiltinAlert(t *testing.T) {
	folder := t.TempDir()
	path := filepath.Join(folder, "a.rules")
	putRuleFile(t, path, `groups:
  - {name: 'builtin:HostDiskFillsSoon', rules: []}
  - {name: 'builtin:ProbeFailed', rules: [{alert: ProbeFailed, expr: vector(1), labels: {builtin: services, severity: critical}}]}
  - {name: 'builtin:Typo', rules: [{alert: Typo, expr: vector(1)}]}`)
	n := startFull(t, t.TempDir(), withBuiltinAlerts(t, folder))
	n.runsIn("ProbeFailed", "a.rules")
	n.runsIn("Typo", "a.rules")
	n.runsIn("HostDiskFillsSoon")
	n.shows("/api/v1/rules", `no built-in alert has the name \"Typo\"`)
	var out strings.Builder
	if warnings, err := (offline.RuleFiles{}).Check(&out, n.Config().RuleFiles()); err != nil || warnings != 1 {
		t.Errorf("want a warning of the mistyped name alone: %v, %s", err, &out)
	}

	putRuleFile(t, path, "groups: []")
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	n.runsIn("HostDiskFillsSoon", definition.HostAlerts)
	n.runsIn("ProbeFailed", definition.ServiceAlerts)
}

func TestAChangedBuiltinAlertKeepsItsStateAndSummary(t *testing.T) {
	folder := t.TempDir()
	putRuleFile(t, filepath.Join(folder, "a.rules"), "groups: [{name: g, rules: [{record: redis_up, expr: vector(0)}]}]")
	n := startFull(t, t.TempDir(), withBuiltinAlerts(t, folder))
	const path = "/api/v1/rules?rule_name=ServiceDown"
	n.shows(path, "activeAt")
	_, since, _ := strings.Cut(n.get(path).body, `"activeAt"`)
	// If the old group is in an evaluation, the new one takes the time from ALERTS_FOR_STATE, which has whole seconds.
	since = since[:len(`:"2006-01-02T15:04:05`)]

	g := definition.Parser{}.Files([]string{definition.ServiceAlerts})[0].Groups[0].Written
	g.Name, g.Rules = "builtin:ServiceDown", g.Rules[3:4]
	g.Rules[0].Expr, g.Rules[0].For = "redis_up < 1", 0
	text, err := definition.Encode(g)
	if err != nil {
		t.Fatal(err)
	}
	n.answered(202, "POST", rulesPath+"/mine", string(text))
	n.shows(path, `"state":"firing","activeAt"`+since)
	n.shows(path, "redis does not respond")
}

func TestOwnAlertsAreOnByDefaultUnlessAFileHasThem(t *testing.T) {
	folder := t.TempDir()
	withBuiltinAlerts(t, folder) // It registers the alerts.
	routes, path := filepath.Join(folder, "alertmanager.yml"), filepath.Join(folder, "a.rules")
	putRuleFile(t, routes, "{route: {receiver: nobody}, receivers: [{name: nobody}]}")
	files := withRuleFiles(t, folder, "--alertmanager.config.file="+routes)
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		files(c, o)
		loaded, err := o.Reload()
		if err != nil {
			t.Fatal(err)
		}
		c.Alertmanager, c.SelfScrape = loaded.Alertmanager, loaded.SelfScrape
	})
	n.runsIn("VarveRetentionWillDrop", definition.OwnAlerts)
	n.runsIn("VarveBackupsFail") // Its severity is info.
	for _, step := range []struct {
		text string
		on   bool
	}{
		{"groups: [{name: copy, rules: [{alert: VarveDown, expr: up == 0}]}]", false},
		{"groups: [{name: copy, rules: [{alert: VarveDown, expr: up ==}]}]", false}, // The last good text stays in force.
		{"groups: [{name: 'builtin:VarveDown', rules: [{alert: VarveDown, expr: up == 0}]}]", true},
		{"groups: []", true},
	} {
		putRuleFile(t, path, step.text)
		_ = n.Reload() // One text is broken.
		if step.on {
			n.runsIn("VarveRetentionWillDrop", definition.OwnAlerts)
		} else {
			n.runsIn("VarveRetentionWillDrop")
		}
	}
}

func TestOwnAlertsNeedOwnMetrics(t *testing.T) {
	_, err := config.Load(config.Sources{Args: []string{"--rules.own-alerts", "--self-scrape.interval=0"}})
	if err == nil || !strings.Contains(err.Error(), "stores none") {
		t.Errorf("got %v", err)
	}
}

func TestAFreshServerRaisesNoBuiltinAlert(t *testing.T) {
	n := startFull(t, t.TempDir(), withBuiltinAlerts(t, t.TempDir()))
	n.shows("/api/v1/query?query=varve_build_info", `"job":"varve"`)
	n.runsIn("VarveDown", definition.OwnAlerts)
	eventually(t, "rules that have run and are silent", func() string {
		// The forecast for hosts has a long interval of its own.
		rules := n.get("/api/v1/rules?file=builtin:own-alerts&file=builtin:service-alerts").body
		if all := strings.Count(rules, `"health":`); all != strings.Count(rules, `"health":"ok"`) || strings.Contains(rules, "activeAt") {
			return rules
		}
		return ""
	})
}
