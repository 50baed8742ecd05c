//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

// TestALostMajorityPages mostly sleeps, because a node pages only five minutes after its start.
func TestALostMajorityPages(t *testing.T) {
	if !seeds.Long() {
		t.Skip("set VARVE_LONG")
	}
	t.Parallel()
	const alert = "VarveNoLeader"
	embedded, outside := newWebhook(t), newWebhook(t)
	address := strings.TrimPrefix(startAlertmanager(t, outside.config()), "http://")
	settings := saveFile(t, t.TempDir(), "varve.yml", fmt.Sprintf(`
alerting: {alertmanagers: [{static_configs: [{targets: [%[1]q]}]}]}
scrape_configs: [{job_name: alertmanager, static_configs: [{targets: [%[1]q]}]}]
`, address))
	c := startCluster(t, "--alertmanager.config.file="+embedded.config(), "--config.file="+settings)
	wantPages := func(count int) {
		t.Helper()
		embedded.wantCount("firing", alert, count)
		outside.wantCount("firing", alert, count)
	}
	c.leader("samples")
	time.Sleep(5 * time.Minute)

	// An election pages nobody.
	leader := c.leader("samples")
	survivor := c.other(leader)
	leader.Kill()
	time.Sleep(70 * time.Second)
	leader.restart()
	wantPages(0)

	for _, n := range c.nodes {
		if n != survivor {
			n.Kill()
		}
	}
	lost := time.Now()
	time.Sleep(55 * time.Second)
	wantPages(0)
	for _, hook := range []*webhook{embedded, outside} {
		page := hook.await("firing", alert)
		t.Logf("after %s: %v %v", page.arrived.Sub(lost).Round(time.Second), page.Labels, page.Annotations)
		if !strings.Contains(page.Annotations["summary"], survivor.Name+" cannot reach a majority") {
			t.Errorf("the page says %v", page.Annotations)
		}
	}

	for _, n := range c.nodes {
		if n != survivor {
			n.start()
		}
	}
	c.AwaitWrites()
	embedded.await("resolved", alert)
	outside.await("resolved", alert)
	wait(t, "the gap is listed", func() bool { return strings.Contains(string(survivor.get("/api/v1/gaps").body), `"cause":"no-leader"`) })

	// A rolling restart pages nobody.
	for _, n := range c.nodes {
		n.stopGracefully()
		n.restart()
	}
	wantPages(1)
}
