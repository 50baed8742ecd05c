package server

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/diskuse"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/tsdb"
	"github.com/varve-db/varve/web/overview"
)

func TestOverviewOfWrites(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.SelfScrape.Interval = time.Minute })
	await(t, func() bool { return strings.Contains(n.query("varve_build_info", noon).body, `"1"]`) })
	n.get("/api/v1/status/overview").want(t, "a fresh node", 200, `"writes":{"unknown":"The server has just started.`)
	n.get("/api/v1/status/overview").want(t, "its disk", 200, `"outlook":"unknown"`)

	var past strings.Builder
	add := func(name, labels, instance string, minutes, value int) {
		at := noon.Add(-time.Duration(minutes) * time.Minute).UnixMilli()
		fmt.Fprintf(&past, "%s{job=\"varve\",instance=%q%s} %d %d\n", name, instance, labels, value, at)
	}
	for _, instance := range []string{n.Address(), "another server"} {
		for minutes := 6; minutes > 0; minutes-- { // The node's own scrape at noon is a restart.
			add("varve_tsdb_appended_samples_total", "", instance, minutes, (10-minutes)*6000)
			add("varve_tsdb_appended_histograms_total", "", instance, minutes, 0)
			add("varve_ingest_refused_total", `,kind="sample",reason="old"`, instance, minutes, 1000)
		}
		add("varve_ingest_refused_total", `,kind="sample",reason="first"`, instance, 1, 7)
	}
	n.do("POST", "/api/v1/import/prometheus", past.String()).want(t, "import", 204, "")
	var got struct{ Writes overview.WriteFigures }
	n.get("/api/v1/status/overview").data(t, &got)
	if w := got.Writes; math.Abs(w.Samples-200.0/3) > 0.01 || w.Refused != 7 || w.Failed != 0 {
		t.Errorf("%+v", w)
	}
}

func TestSettingsHaveTheirDefaults(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Retention.Time = 30 * 24 * time.Hour })
	n.get("/api/v1/status/settings").want(t, "changed", 200, `{"name":"retention.time","value":"30d","default":"90d"`)
	n.do("GET", "/api/v1/status/settings", "", "X-Scope-OrgID", "team").
		want(t, "a tenant", 200, `{"name":"storage.path","value":"","default":""`)
}

// The days are small, so they share the store's blocks.
func TestAllRoutesAgreeOnTheSizeOfPartitions(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, folder, withAdminAPI)
	var body strings.Builder
	for i := range 10 * 24 {
		for pod := range 40 {
			fmt.Fprintf(&body, "m{pod=\"%d\"} %d %d\n", pod, i*pod*7919%1000, noon.Add(time.Duration(i-252)*time.Hour).UnixMilli())
		}
	}
	n.do("POST", "/api/v1/import/prometheus", body.String()).want(t, "import", 204, "")
	n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "seal", 200, "")
	measure := func() (total int64) {
		var blocks struct{ Blocks []tsdb.Block }
		var disk diskuse.Status
		var stored struct{ Days []struct{ Bytes int64 } }
		n.get("/api/v1/status/tsdb/blocks").data(t, &blocks)
		n.get("/api/v1/status/disk").data(t, &disk)
		n.get("/api/v1/status/cardinality/days").data(t, &stored)
		var byDay int64
		for i, b := range blocks.Blocks {
			total += int64(b.Stats.Bytes)
			byDay += stored.Days[i].Bytes
		}
		bar := stored.Days[8].Bytes
		if tile := int64(n.cardinality("date=" + dateBefore(2)).Total.Bytes); disk.Partitions != total || byDay != total ||
			tile < bar*85/100 || tile > bar*115/100 {
			t.Errorf("blocks %d, folder %d, days %d; a day has %d, and its series %d", total, disk.Partitions, byDay, bar, tile)
		}
		return total
	}
	before := measure()
	n.do("POST", "/api/v1/admin/tsdb/delete_series?match[]=m%7Bpod=%227%22%7D", "").want(t, "delete", 204, "")
	after := measure()
	n.stop()
	var text, progress strings.Builder
	var report tsdb.CheckReport
	if err := (offline.Inspection{Path: folder, JSON: true, Out: &text, Progress: &progress}).Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	// The store counts whole blocks, so the layout of its tables weighs more than one series of forty.
	grown := after > before*110/100
	if err := json.Unmarshal([]byte(text.String()), &report); err != nil || grown || int64(report.PartitionBytes) != after {
		t.Errorf("%d bytes, %d after a deletion, and check finds %d: %v", before, after, report.PartitionBytes, err)
	}
}
