package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
)

func TestOnlyAStartThatWritesRaisesTheFormat(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, folder, nil)
	n.get("/api/v1/status/runtimeinfo").want(t, "a new folder", 200, `"dataFormat":10`)
	n.stop()
	store := filepath.Join(folder, config.StoreFolder)
	if err := os.WriteFile(filepath.Join(store, "FORMAT"), []byte(`{"format":1,"engine":"pebble"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	n = startFull(t, folder, func(c *config.Config, _ *Options) { c.Storage.ReadOnly = true })
	n.get("/api/v1/status/runtimeinfo").want(t, "read-only", 200, `"dataFormat":1}`)
	n.stop()
	if format := pebblekv.FormatIn(store); format != 1 {
		t.Errorf("a read-only start has left format %d", format)
	}
	n = startFull(t, folder, nil)
	n.get("/api/v1/status/runtimeinfo").want(t, "an earlier release's folder", 200, `"dataFormat":10`)
	if log := n.log.String(); !strings.Contains(log, "from=1 to=10") {
		t.Errorf("the log has:\n%s", log)
	}
}
