package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
)

func TestChangedFilesAreReloadedUnasked(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "varve.yml")
	writeFile(t, file, "rule_files: ['*.rules']\n")
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		base := *c
		o.Reload = func() (config.Config, error) {
			read, err := config.Load(config.Sources{Args: []string{"--config.file=" + file}, ReadFile: os.ReadFile})
			wanted := base
			wanted.Scrape.Jobs, wanted.Retention.Time = read.Scrape.Jobs, read.Retention.Time
			wanted.Scrape.AutoReload = config.AutoReload{On: true, Interval: time.Second}
			return wanted, err
		}
		var err error
		if *c, err = o.Reload(); err != nil {
			t.Fatal(err)
		}
	})
	shows := func(path, wanted string) {
		t.Helper()
		eventually(t, path+" with "+wanted, func() string {
			if got := n.get(path).body; !strings.Contains(got, wanted) {
				return got
			}
			return ""
		})
	}
	writeFile(t, filepath.Join(folder, "new.rules"), "groups: [{name: added, rules: [{record: one, expr: vector(1)}]}]\n")
	shows("/api/v1/rules", `"name":"added"`)
	writeFile(t, file, "retention: {time: soon}\n")
	shows("/api/v1/status/runtimeinfo", `"reloadConfigSuccess":false`)
	shows("/api/v1/rules", `"name":"added"`)
	writeFile(t, file, "retention: {time: 180d}\n")
	shows("/api/v1/status/flags", `"retention.time":"180d"`)
	shows("/api/v1/status/runtimeinfo", `"reloadConfigSuccess":true`)
	n.stop()
}
