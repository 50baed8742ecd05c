package server

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestPrometheusSectionNeverShortensAFolder(t *testing.T) {
	folder, file := t.TempDir(), ""
	load := func() (config.Config, error) {
		return config.Load(config.Sources{Args: []string{"--config.file=p.yml"}, ReadFile: func(string) ([]byte, error) { return []byte(file), nil }})
	}
	section := func(retention string) string { return "storage: {tsdb: {retention: " + retention + "}}\n" }
	start := func(text string) *testNode {
		file = text
		return startFull(t, folder, func(c *config.Config, o *Options) {
			loaded, err := load()
			if err != nil {
				t.Fatal(err)
			}
			c.File, c.Scrape, c.Retention, c.Web.EnableAdminAPI = loaded.File, loaded.Scrape, loaded.Retention, true
			o.Reload = load
		})
	}
	keeps := func(n *testNode, time string, warning ...string) {
		t.Helper()
		n.answers(`"retention.time":"`+time+`"`, func() answer { return n.get(retentionStatusPath) })
		n.get("/api/v1/status/runtimeinfo").want(t, "runtime", 200, `"storageRetention":"`+time+`"`)
		for _, word := range warning {
			n.get("/api/v1/status/omitted").want(t, "the warning", 200, word)
		}
	}
	reload := func(n *testNode, text string) {
		t.Helper()
		file = text
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	n := start(section("{time: 1y}"))
	n.writeAges("a", 200)
	n.stop()
	for retention, value := range map[string]string{"{time: 15d}": "15d", "{size: 1GB}": "1GB", "{time: 120d}": "120d"} {
		n = start(section(retention))
		keeps(n, "1y", value, "1y", "set retention.time")
		n.counts("a", 10)
		n.get(retentionStatusPath).want(t, "nothing waits to be dropped", 200, `"grace":[]`)
		if log := n.log.String(); !strings.Contains(log, "set retention.time") || strings.Contains(log, "90d") {
			t.Errorf("the log says:\n%s", log)
		}
		n.stop()
	}
	n = start(section("{time: 2y}"))
	keeps(n, "2y", `"sections":[]`)
	reload(n, section("{time: 120d}")+"config: {strict: true}")
	keeps(n, "2y", "120d", "2y")
	reload(n, section("{time: 120d}")+"retention: {time: 120d}")
	keeps(n, "120d", `"sections":[]`)
	n.stop()
}

func TestADefaultNeverShortensAFolder(t *testing.T) {
	file := "retention: {time: 1y, policies: [{match: b, keep: 2y}]}"
	load := func() (config.Config, error) {
		return config.Load(config.Sources{Args: []string{"--config.file=p.yml"}, ReadFile: func(string) ([]byte, error) { return []byte(file), nil }})
	}
	start := func(folder string) *testNode {
		return startFull(t, folder, func(c *config.Config, o *Options) {
			loaded, err := load()
			if err != nil {
				t.Fatal(err)
			}
			c.File, c.Retention, c.Web.EnableAdminAPI = loaded.File, loaded.Retention, true
			o.Reload = load
		})
	}
	holds := func(n *testNode) {
		t.Helper()
		n.counts("a", 10)
		n.counts("b", 10)
		n.get(retentionStatusPath).want(t, "nothing waits to be dropped", 200, `"grace":[]`)
	}
	folder := t.TempDir()
	n := start(folder)
	random := n.options.Random
	n.writeAges("a", 200)
	n.writeAges("b", 370)
	n.stop()

	file = "{}"
	n = start(folder)
	holds(n)
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	holds(n)
	n.do("POST", "/api/v1/admin/retention/dry_run", "{}").want(t, "the dry run of that file", 200, `"keep":"1y"`)
	n.stop()

	restored, _ := restoreAt(t, folder, noon, random)
	n = start(restored)
	holds(n)
	file = "retention: {time: 90d, policies: []}"
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	n.answers(`"earlier":{`, func() answer { return n.get(retentionStatusPath) })
}
