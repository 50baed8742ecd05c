package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

// startReloadable returns a node with some flags, and what reloads it with others.
func startReloadable(t *testing.T, flags ...string) (*testNode, func(...string)) {
	fixed := []string{
		"--storage.path=" + t.TempDir(), "--http.listen=127.0.0.1:0", "--self-scrape.interval=0", "--web.enable-admin-api",
		"--retention.time=1y", "--retention.grace=0",
	}
	load := func() (config.Config, error) {
		return config.Load(config.Sources{Args: append(fixed, flags...), ReadFile: os.ReadFile})
	}
	first, err := load()
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, "", func(c *config.Config, o *Options) { *c, o.Reload = first, load })
	return n, func(others ...string) {
		flags = others
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
	}
}

func (n *testNode) statusSays(want bool, texts ...string) {
	n.t.Helper()
	eventually(n.t, "the status", func() string {
		status := n.get("/api/v1/status/health").body
		for _, text := range texts {
			if strings.Contains(status, text) != want {
				return fmt.Sprintf("%q should be %t in %s", text, want, status)
			}
		}
		return ""
	})
}

func TestStatusNamesSettingsThatAwaitARestart(t *testing.T) {
	const rules = "--rules.host-alerts"
	file := filepath.Join(t.TempDir(), "alertmanager.yml")
	if err := os.WriteFile(file, []byte("route: {receiver: r}\nreceivers: [{name: r}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n, reload := startReloadable(t, rules)
	advice := []string{"set backup.to", "Set alertmanager.config.file"}
	n.statusSays(true, advice...)
	for range 2 {
		reload(rules, "--backup.to="+t.TempDir(), "--alertmanager.config.file="+file, "--web.config.file=web.yml", "--log.level=debug")
		n.statusSays(true, `"part":"server","kind":"restart-needed","severity":"warning"`, "backup.to, ", "web.config.file")
		n.statusSays(false, advice...)
		n.get("/metrics").want(t, "the metric", 200, "varve_server_settings_awaiting_restart 3")
	}
	reload(rules)
	n.statusSays(false, "restart-needed")
	n.statusSays(true, advice...)
	if lines := strings.Count(n.log.String(), "configuration reloaded"); lines != 3 {
		t.Errorf("three reloads have logged %d lines", lines)
	}
}

func TestSizeThatKeepsAlmostNothing(t *testing.T) {
	n, reload := startReloadable(t, "--retention.size=50GB")
	n.writeAges("a", 6, 3, 0)
	n.counts("a", 30)

	reload("--retention.size=50B")
	n.stores(1)
	const dropped = "retention.size=50B has dropped all samples before"
	n.statusSays(true, `"size-keeps-little","severity":"warning"`, dropped)
	n.get(fmt.Sprint("/api/v1/query_why?query=a&time=", noon.Add(-3*day).Unix())).want(t, "why", 200, dropped)
	if why := n.get("/api/v1/query_why?query=b").body; strings.Contains(why, dropped) {
		t.Errorf("the size is blamed for the present: %s", why)
	}
	reload("--retention.size=50B", "--retention.time=0")
	n.statusSays(false, "size-keeps-little")
	// The history is as long as the samples are kept, and far shorter than their windows are.
	file := filepath.Join(t.TempDir(), "varve.yml")
	if err := os.WriteFile(file, []byte("retention: {policies: [{resolution: 1h, keep: 730d}]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	reload("--retention.size=50B", "--retention.time=2d", "--downsample.widths=1h", "--config.file="+file)
	n.statusSays(true, `"size-keeps-little","severity":"warning"`, "keep of retention policy 1 is 2y")
	reload("--retention.size=50GB")
	n.statusSays(false, "size-keeps-little")
}
