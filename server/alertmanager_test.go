package server

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/alertmanager"
	"github.com/varve-db/varve/server/config"
)

// withAlertmanager extends change by an embedded Alertmanager that notifies nobody.
func withAlertmanager(t *testing.T, change func(*config.Config, *Options)) func(*config.Config, *Options) {
	t.Helper()
	loaded, err := alertmanager.Parse([]byte("{route: {receiver: none}, receivers: [{name: none}]}"), ".")
	if err != nil {
		t.Fatal(err)
	}
	return func(c *config.Config, o *Options) {
		change(c, o)
		c.Alertmanager.Loaded = loaded
	}
}

func TestEmbeddedAlertmanager(t *testing.T) {
	received := &logBuffer{}
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(received, r.Body) }))
	defer hook.Close()
	path := filepath.Join(t.TempDir(), "alertmanager.yml")
	routeTo := func(receiver string) {
		text := fmt.Sprintf("route: {receiver: %s, group_wait: 0s}\nreceivers: [{name: none}, {name: hook, webhook_configs: [{url: %q}]}]\ntracing: {endpoint: x}", receiver, hook.URL)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	load := func() (config.Config, error) {
		return config.Load(config.Sources{Args: []string{"--alertmanager.config.file=" + path}, ReadFile: os.ReadFile})
	}
	routeTo("none")
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		loaded, err := load()
		if err != nil {
			t.Fatal(err)
		}
		c.Alertmanager, c.Web.EnableLifecycle, c.Web.ExternalURL = loaded.Alertmanager, true, "https://varve.example/x/"
		o.Now, o.Reload = time.Now, load
	})
	const v2 = "/alertmanager/api/v2/"
	n.as("blue", "GET", v2+"alerts", "").want(t, "a tenant without data", 200, "[]")
	n.as("blue", "GET", "/api/v1/alertmanagers", "").want(t, "where to silence", 200, `"embedded":true`)
	n.as("blue", "POST", "/prometheus"+v2+"alerts", `[{"labels":{"alertname":"A"}}]`).want(t, "an alert", 200, "")
	n.as("blue", "GET", v2+"alerts?filter=alertname%3D%22A%22", "").want(t, "its tenant", 200, `"varve_tenant":"blue"`)
	for _, other := range []string{"anonymous", "green"} {
		if a := n.as(other, "GET", v2+"alerts", ""); strings.TrimSpace(a.body) != "[]" || a.header.Get("Content-Type") != "application/json" {
			t.Errorf("%s sees %s as %s", other, a.body, a.header.Get("Content-Type"))
		}
	}
	for _, body := range []string{"", "{", "null", "[null]", "[{}]", `{"matchers":[null],"startsAt":"2000-01-01T00:00:00Z","endsAt":"2999-01-01T00:00:00Z","createdBy":"","comment":""}`} {
		for _, to := range []string{"alerts", "silences"} {
			if a := n.do("POST", v2+to, body); a.code >= 500 {
				t.Errorf("%q to %s: %d %s", body, to, a.code, a.body)
			}
		}
	}

	routeTo("missing")
	n.do("POST", "/-/reload", "").want(t, "a wrong file", 500, `undefined receiver "missing"`)
	routeTo("hook")
	n.do("POST", "/alertmanager/-/reload", "").want(t, "reload", 200, "")
	await(t, func() bool {
		return strings.Contains(received.String(), `"externalURL":"https://varve.example/x/alertmanager"`)
	})
	await(t, func() bool {
		return strings.Contains(n.as("blue", "GET", "/api/v1/deliveries", "").body, "lastDelivery")
	})
	n.as("green", "GET", "/api/v1/deliveries", "").want(t, "another tenant's deliveries", 200, `[{"name":"webhook[0]"}]}],"alerts":[]`)
	n.as("blue", "POST", "/api/v1/deliveries/test?receiver=hook", "").want(t, "a tenant's test", 403, "")
	n.do("POST", "/api/v1/deliveries/test?receiver=hook", "").want(t, "a test", 200, "lastDelivery")
	metrics := n.get("/metrics")
	metrics.want(t, "alerts", 200, `alertmanager_alerts{state="active",tenant="blue"} 1`)
	metrics.want(t, "omissions", 200, `varve_server_config_omitted{what="section"} 1`)
	n.get("/api/v1/status/omitted").want(t, "omissions", 200, `"jobs":[],"sections":[{"name":"tracing"`)
	n.as("blue", "GET", "/api/v1/status/omitted", "").want(t, "omissions for a tenant", 200, `"sections":[]`)
	if !strings.Contains(n.log.String(), "section=tracing") || strings.Contains(n.get(v2+"status").body, hook.URL) {
		t.Error("the log lacks the omission, or the status shows a secret")
	}
	n.stop()
}

func TestTheProbesOfAnAlertmanager(t *testing.T) {
	n := startFull(t, t.TempDir(), withAlertmanager(t, func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) }))
	n.get("/alertmanager/-/healthy").want(t, "healthy", 200, "healthy")
	n.get("/alertmanager/-/ready").want(t, "ready", 200, "")
	n.get("/alertmanager/metrics").want(t, "metrics for a stranger", 401, "")
	var metrics string
	await(t, func() bool { // the pipelines start in the background
		metrics = n.do("GET", "/alertmanager/metrics", "", "Authorization", "Bearer "+tokenOf("read")).body
		return strings.Contains(metrics, "\nalertmanager_notifications_total")
	})
	for name, want := range map[string]bool{"varve_alertmanager_active": true, "go_goroutines": true, "varve_rules_": false} {
		if strings.Contains(metrics, "\n"+name) != want {
			t.Errorf("%s is in the metrics: %t", name, !want)
		}
	}
	n.do("POST", "/alertmanager/-/reload", "", "Authorization", "Bearer "+tokenOf("admin")).want(t, "reload", 403, "Lifecycle API is not enabled")
	n.stop()
	off := startFull(t, t.TempDir(), nil)
	for _, path := range []string{"-/healthy", "-/ready", "metrics"} {
		off.get("/alertmanager/"+path).want(t, path, 404, "the embedded Alertmanager is off")
	}
}

func TestASenderMayAlertButNotSilence(t *testing.T) {
	n := startFull(t, t.TempDir(), withAlertmanager(t, func(c *config.Config, _ *Options) { c.Web.ConfigFile = guarded(t) }))
	const v2 = "/alertmanager/api/v2/"
	const silence = `{"matchers":[{"name":"a","value":"b","isRegex":false}],"startsAt":"2000-01-01T00:00:00Z","endsAt":"2099-01-01T00:00:00Z","createdBy":"x","comment":"x"}`
	sender := []string{"Authorization", "Bearer " + tokenOf("write")}
	n.do("POST", v2+"alerts", `[{"labels":{"alertname":"A"}}]`, sender...).want(t, "an alert", 200, "")
	n.do("POST", v2+"silences", silence, sender...).want(t, "a silence", 403, "read and write")
	n.do("DELETE", v2+"silence/x", "", sender...).want(t, "its end", 403, "read and write")
	n.do("POST", v2+"silences", silence, "Authorization", "Bearer "+tokenOf("team")).want(t, "with both scopes", 200, "silenceID")
	n.stop()
}

func TestRulesTellWithWhichLabelsAlertsAreSent(t *testing.T) {
	folder := t.TempDir()
	for name, text := range map[string]string{
		"prometheus.yml": "global: {external_labels: {site: north}}\nrule_files: [rules.yml]\n" +
			"alerting: {alert_relabel_configs: [{action: labeldrop, regex: replica}, {action: drop, source_labels: [alertname], regex: B}]}",
		"rules.yml": "groups: [{name: g, interval: 100ms, rules: [{alert: A, expr: vector(1), labels: {replica: one}}, " +
			"{alert: B, expr: vector(1)}]}]",
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	args := []string{"--config.file=" + filepath.Join(folder, "prometheus.yml")}
	loaded, err := config.Load(config.Sources{ReadFile: os.ReadFile, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Scrape = loaded.Scrape
		o.Now = time.Now
	})
	if !strings.Contains(n.log.String(), config.UnheardWarning) {
		t.Error("the log does not warn that no Alertmanager is configured")
	}
	for _, want := range []string{`"sentLabels":{"alertname":"A","site":"north"}`, `"sentLabels":{}`} {
		eventually(t, want, func() string {
			if body := n.get("/api/v1/rules?sent_labels=true").body; !strings.Contains(body, want) {
				return body
			}
			return ""
		})
	}
	if body := n.get("/api/v1/rules").body; strings.Contains(body, "sentLabels") {
		t.Errorf("nobody asked for them: %s", body)
	}
}
