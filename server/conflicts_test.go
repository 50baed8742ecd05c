package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

func TestTheStatusTellsOfDiscardedValues(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	for other := range 2 {
		for _, v := range []int{0, other} {
			n.do("POST", "/api/v1/import/prometheus", fmt.Sprintf("m%d %d %d", other, v, noon.UnixMilli())).want(t, "write", 204, "")
		}
		n.do("POST", "/api/v1/admin/tsdb/flush", "")
		if report := n.get("/api/v1/status/health").body; strings.Contains(report, `"kind":"conflicts"`) != (other != 0) {
			t.Errorf("after the values 0 and %d: %s", other, report)
		}
	}
}
