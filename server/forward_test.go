package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
)

func TestOnlyABacklogLeavesAGapInForwarding(t *testing.T) {
	var held heldTakeover
	file := "remote_write: [{name: away, url: 'http://127.0.0.1:1', metadata_config: {send: false}}]"
	read := func(string) ([]byte, error) { return []byte(file), nil }
	loaded, err := config.Load(config.Sources{Args: []string{"--config.file=p.yml"}, ReadFile: read})
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Scrape = loaded.Scrape
		c.Web.EnableAdminAPI = true
		o.Takeover = &held
	})
	var b series.Batch
	b.AddSeries(labels.FromStrings(series.MetricName, "history"))
	b.AddSample(noon.Add(-3*time.Hour).UnixMilli(), 0, 1)
	b.AddSample(noon.Add(-time.Hour).UnixMilli(), 0, 1)
	if _, err := held.to.Append(t.Context(), &b); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return strings.Contains(n.get("/api/v1/status/forward").body, `"dropped":2`) })
	n.get("/api/v1/status/forward").want(t, "the status", 200, `"gaps":[]`)

	old := noon.Add(-4 * time.Hour)
	n.do("POST", "/api/v1/import/prometheus", fmt.Sprintln("imported 1", old.UnixMilli())).want(t, "an import", 204, "")
	n.do("POST", "/write", fmt.Sprintln("marked value=1", old.UnixNano()), "X-Varve-Import", "true").want(t, "an import", 204, "")
	await(t, func() bool { return strings.Contains(n.get("/api/v1/status/forward").body, `"samples":4`) })
	n.get("/api/v1/status/forward").want(t, "the status", 200, `"gaps":[],"skippedHistory"`)

	n.do("POST", "/write", fmt.Sprintln("backlog value=1", old.UnixNano())).want(t, "a backlog", 204, "")
	await(t, func() bool { return strings.Contains(n.get("/api/v1/status/forward").body, "lacks samples") })

	warning := n.do("POST", "/api/v1/admin/tsdb/delete_series?match[]=history", "").header.Get("Varve-Warning")
	if !strings.Contains(warning, "repeat the deletion at away") {
		t.Errorf("the warning of a deletion: %q", warning)
	}
}
