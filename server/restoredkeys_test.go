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
	if report := n.get("/api/v1/status/health").body; strings.Contains(report, "keys-lost") {
		t.Errorf("a store without keys has the finding: %s", report)
	}
	for _, path := range []string{"/kv/v1/carts/ann", "/kv/topics/orders/messages", "/kv/topics/orders/groups/g/messages"} {
		if a := n.get(path); a.code != http.StatusNotFound || a.header.Get("Varve-Warning") == "" {
			t.Errorf("%s gets %d with %v", path, a.code, a.header)
		}
	}
}
