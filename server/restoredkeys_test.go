package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestBackupFromBeforeTheFirstKeyWarnsItsReaders(t *testing.T) {
	set := func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true }
	n := startFull(t, t.TempDir(), set)
	folder := restoredCopy(n)
	n.answered(http.StatusCreated, http.MethodPut, "/kv/v1/carts/ann", "book")
	n.stop()
	n = startFull(t, folder, set)
	if a := n.get("/kv/v1/carts/ann"); a.code != http.StatusNotFound || a.header.Get("Varve-Warning") == "" {
		t.Errorf("the lost key gets %d with %v", a.code, a.header)
	}
	if report := n.get("/api/v1/status/health").body; strings.Contains(report, "keys-lost") {
		t.Errorf("a store without keys has the finding: %s", report)
	}
}
