package server

import (
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/config"
)

func TestATakeoverLeavesNoGapInForwarding(t *testing.T) {
	var held heldTakeover
	file := "remote_write: [{name: away, url: 'http://127.0.0.1:1', metadata_config: {send: false}}]"
	read := func(string) ([]byte, error) { return []byte(file), nil }
	loaded, err := config.Load(config.Sources{Args: []string{"--config.file=p.yml"}, ReadFile: read})
	if err != nil {
		t.Fatal(err)
	}
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Scrape = loaded.Scrape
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
}
