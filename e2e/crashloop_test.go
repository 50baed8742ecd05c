//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// TestACrashLoopShowsAndPages has no rules, like a node that dies before it evaluates one.
func TestACrashLoopShowsAndPages(t *testing.T) {
	t.Parallel()
	embedded, outside := newWebhook(t), newWebhook(t)
	address := strings.TrimPrefix(startAlertmanager(t, outside.config()), "http://")
	settings := saveFile(t, t.TempDir(), "varve.yml", fmt.Sprintf("alerting: {alertmanagers: [{static_configs: [{targets: [%q]}]}]}", address))
	n := newNode(t, "--alertmanager.config.file="+embedded.config(), "--config.file="+settings)
	for crashes := 1; crashes <= 3; crashes++ {
		// Neither a start on the folder in use nor a clean stop counts.
		varve(t, "serve", "--storage.path="+n.Folder, "--http.listen=127.0.0.1:0").want(t, "a second server", 1)
		n.stopGracefully()
		n.restart()
		embedded.wantCount("firing", "VarveCrashLoop", 0)
		n.Kill()
		n.restart()
		if want := fmt.Sprintf("varve_server_recent_crashes %d\n", crashes); !strings.Contains(string(n.get("/metrics").body), want) {
			t.Fatalf("the metrics lack %s", want)
		}
		report := string(n.get("/api/v1/status/health").body)
		if strings.Contains(report, `"part":"server","kind":"crash-loop","severity":"warning"`) != (crashes == 3) {
			t.Fatalf("after %d crashes: %s", crashes, report)
		}
	}
	embedded.await("firing", "VarveCrashLoop")
	outside.await("firing", "VarveCrashLoop")
}
