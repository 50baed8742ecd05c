package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/ingest/scrape"
	"github.com/varve-db/varve/server/config"
)

func TestTheStatusNamesOnlyAnEmptyVolumeOfRules(t *testing.T) {
	mounts := t.TempDir()
	for _, folder := range []string{"missing/..data", "filled/..data", "ordinary"} {
		if err := os.MkdirAll(filepath.Join(mounts, folder), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	fill := func(folder string) {
		if err := os.WriteFile(filepath.Join(mounts, folder, "a.yml"), []byte("groups: []\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	fill("filled")
	jobs, err := scrape.Parse([]byte("rule_files: [missing/*.yml, filled/*.yml, ordinary/*.yml]"), mounts, nil)
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Scrape.Jobs = jobs })
	n.get("/api/v1/status/health").want(t, "status", 200, `"details":[{"text":"`+filepath.Join(mounts, "missing")+`"}]`)
	fill("missing")
	await(t, func() bool { return !strings.Contains(n.get("/api/v1/status/health").body, "rules-missing") })
}
