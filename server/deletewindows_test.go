package server

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
)

// TestDeletionSaysThatWholeWindowsGo deletes a minute of a day that has only windows of an hour.
func TestDeletionSaysThatWholeWindowsGo(t *testing.T) {
	folder, day := t.TempDir(), noon.Add(-6*24*time.Hour).Truncate(24*time.Hour)
	start := func(policies string) *testNode {
		rules, err := retention.ParseText([]byte(policies))
		if err != nil {
			t.Fatal(err)
		}
		return startFull(t, folder, func(c *config.Config, _ *Options) {
			c.Web.EnableAdminAPI = true
			c.Downsample.Widths = [2]time.Duration{time.Hour}
			c.Retention.Policies, c.Retention.Grace = &rules, 0
		})
	}
	between := func(from, to time.Duration) string {
		return fmt.Sprintf("?match[]=g&start=%d&end=%d", day.Add(from).Unix(), day.Add(to).Unix())
	}
	exact := func(n *testNode, parameters string) {
		t.Helper()
		if a := n.get("/api/v1/admin/deletions/preview" + parameters); a.code != 200 || strings.Contains(a.body, "warnings") {
			t.Errorf("preview of %s: %+v", parameters, a)
		}
	}
	minute := between(10*time.Minute, 11*time.Minute)
	n := start("[]")
	n.write("/api/v1/write", writeRequest(t, "g", day.Add(2*time.Hour), 480)).want(t, "write", 204, "")
	n.write("/api/v1/write", writeRequest(t, "today", noon, 1)).want(t, "write", 204, "")
	n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "seal", 200, "")
	n.do("POST", "/api/v1/admin/tsdb/downsample", "").want(t, "downsample", 200, "")
	exact(n, minute)
	n.stop()

	n = start("[{resolution: raw, keep: 3d}]")
	defer n.stop()
	taken := "whole windows, from 2029-12-27T00:00:15.000Z to 2029-12-27T01:00:00.000Z"
	n.shows("/api/v1/admin/deletions/preview"+minute, taken) // once retention has dropped the samples
	n.get("/api/v1/admin/deletions/preview"+minute).want(t, "preview", 200, fmt.Sprintf(`"maxTime":%d`, day.Add(time.Hour).UnixMilli()))
	exact(n, between(time.Second, time.Hour))
	response, err := http.Post(n.url("/api/v1/admin/tsdb/delete_series"+minute), "", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if h := response.Header; !strings.Contains(h.Get("Varve-Warning"), taken) || h.Get("Varve-Deleted-Windows") != "1" {
		t.Errorf("deletion: %d %v", response.StatusCode, h)
	}
	for _, text := range []string{taken, `"partitions":1`, `"windows":1`} {
		n.get("/api/v1/admin/deletions").want(t, "list", 200, text)
	}
}
