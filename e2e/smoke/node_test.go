//go:build e2e

package smoke

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

func TestAcknowledgedWritesSurviveAKill(t *testing.T) {
	t.Parallel()
	n := start(processtest.NewNode(t))
	write(t, n, "acknowledged")
	read(t, n, "acknowledged")
	n.Kill()
	read(t, start(n), "acknowledged")
}

func TestABackupIsRestored(t *testing.T) {
	t.Parallel()
	backups := t.TempDir()
	n := start(processtest.NewNode(t, "--web.enable-admin-api"))
	write(t, n, "before")
	command(t, "backup", "--url="+n.URL(), "--to="+backups)
	write(t, n, "after")
	n.Kill()

	restored := processtest.NewNode(t)
	command(t, "restore", "--from="+backups, "--backup=latest", "--storage.path="+restored.Folder)
	read(t, start(restored), "before")
	if status, reply := restored.Do(http.MethodGet, "/kv/v1/smoke/after", ""); status != http.StatusNotFound {
		t.Errorf("a key from after the backup: got %d %s, want 404", status, reply)
	}
}

func TestAScrapedValueFiresAnAlertThatReachesAWebhook(t *testing.T) {
	t.Parallel()
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		fmt.Fprintln(w, "temperature 31")
	}))
	t.Cleanup(target.Close)
	var notified atomic.Bool
	webhook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err == nil && strings.Contains(string(body), `"alertname":"TooHot"`) {
			notified.Store(true)
		}
	}))
	t.Cleanup(webhook.Close)

	rules := processtest.File(t, "groups: [{name: rooms, rules: [{alert: TooHot, expr: temperature > 30}]}]")
	settings := processtest.File(t, fmt.Sprintf(`
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: room, static_configs: [{targets: [%q]}]}]`, rules, target.Listener.Addr()))
	routes := processtest.File(t, fmt.Sprintf(`
route: {receiver: hook, group_wait: 1s}
receivers: [{name: hook, webhook_configs: [{url: %q}]}]`, webhook.URL))
	n := start(processtest.NewNode(t, "--config.file="+settings, "--alertmanager.config.file="+routes))
	n.Insist(http.MethodGet, "/api/v1/alerts", "", `"state":"firing"`)
	processtest.Await(t, "the webhook gets the alert", notified.Load)
}

func TestThreeNodesLoseTheirLeader(t *testing.T) {
	t.Parallel()
	c := processtest.NewCluster(t, 3)
	c.Start()
	i := c.Leader("samples", "keyspaces")
	leader, second, third := c.Nodes[i], c.Nodes[(i+1)%3], c.Nodes[(i+2)%3]
	write(t, second, "before")
	leader.Kill()
	write(t, second, "after")
	read(t, third, "before")
	read(t, third, "after")
	read(t, start(leader), "after")
}
