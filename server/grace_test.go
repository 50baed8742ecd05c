package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
	"github.com/varve-db/varve/server/retain"
)

const retentionStatusPath = "/api/v1/status/retention"

// writeAges stores ten samples of a metric each so many days before noon, and seals them.
func (n *testNode) writeAges(name string, ages ...time.Duration) {
	n.t.Helper()
	for _, age := range ages {
		n.answered(204, "POST", "/api/v1/write", writeRequest(n.t, name, noon.Add(-age*day), 10), "Content-Type", "application/x-protobuf", "Content-Encoding", "snappy")
	}
	n.answered(200, "POST", "/api/v1/admin/tsdb/seal", "")
}

// answers waits until an answer contains a text.
func (n *testNode) answers(text string, ask func() answer) {
	n.t.Helper()
	eventually(n.t, "an answer with "+text, func() string {
		if a := ask(); !strings.Contains(a.body, text) {
			return fmt.Sprint(a.code, " ", a.body, "\n", n.log)
		}
		return ""
	})
}

// counts waits until a metric has so many samples.
func (n *testNode) counts(name string, samples int) {
	n.t.Helper()
	n.answers(fmt.Sprintf(`"%d"]`, samples), func() answer { return n.query("sum(count_over_time("+name+"[2y])) or vector(0)", noon) })
}

// stores waits until the node has so many partitions on disk.
func (n *testNode) stores(partitions int) {
	n.t.Helper()
	eventually(n.t, "partitions", func() string {
		var listed struct{ Blocks []struct{ ID string } }
		n.get("/api/v1/status/tsdb/blocks").data(n.t, &listed)
		if len(listed.Blocks) != partitions {
			return fmt.Sprintf("%d, want %d\n%s", len(listed.Blocks), partitions, n.log)
		}
		return ""
	})
}

// startKeeping starts a node at a time after noon with retention.time in days.
func startKeeping(t *testing.T, folder string, days, after time.Duration) *testNode {
	t.Helper()
	return startFull(t, folder, func(c *config.Config, o *Options) {
		c.Web.EnableAdminAPI, c.Retention.Time = true, days*day
		clock := running()
		o.Now = func() time.Time { return clock().Add(after) }
	})
}

func parsePolicies(t *testing.T, text string) *retention.Rules {
	t.Helper()
	list, err := retention.ParseText([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return &list
}

func TestShorterRetentionAtAStartCanBeUndone(t *testing.T) {
	folder := t.TempDir()
	n := startKeeping(t, folder, 365, 0)
	n.writeAges("a", 200, 100, 0)
	n.writeAges("secret", 200)
	n.stop()

	n = startKeeping(t, folder, 90, 0)
	n.counts("a", 10)
	n.write("/api/v1/write", writeRequest(t, "a", noon.Add(-150*day), 1)).want(t, "a write", 400, "too_old")
	const advice = "put back retention.time=1y, and restart or reload"
	for _, text := range []string{`"until":"2030-01-03T12:0`, `"earlier":{"retention.time":"1y"},"partitions":2,`, advice} {
		n.get(retentionStatusPath).want(t, "status", 200, text)
		n.do("POST", "/api/v1/admin/retention/dry_run", "").want(t, "dry run", 200, text)
	}
	n.get("/metrics").want(t, "metrics", 200, "varve_retention_grace_partitions 2\n")
	if log := n.log.String(); !strings.Contains(log, advice) || !strings.Contains(log, "at=2030-01-03T12:0") {
		t.Errorf("the log says\n%s", log)
	}
	n.do("POST", "/api/v1/admin/tsdb/delete_series?match[]=secret", "").want(t, "deletion", 204, "")
	c := n.Config()
	n.stop()
	var out bytes.Buffer
	preview := offline.RetentionPreview{Config: c, Now: func() time.Time { return noon.Add(time.Hour) }, Out: &out}
	if err := preview.Run(t.Context()); err != nil || !strings.Contains(out.String(), "dropped at 2030-01-03T12:0") || !strings.Contains(out.String(), advice) {
		t.Errorf("the dry run of the folder: %v\n%s", err, &out)
	}

	startKeeping(t, folder, 30, 10*time.Hour).stop()
	n = startKeeping(t, folder, 365, 23*time.Hour)
	n.counts("a", 30)
	n.counts("secret", 0)
	n.get(retentionStatusPath).want(t, "status", 200, `"grace":[]`)
	n.stop()

	startKeeping(t, folder, 90, 0).stop()
	startKeeping(t, folder, 90, day+time.Minute).stores(1)
}

// Seals and rewrites take series out of partitions, which a grace holds back too.
func TestShorterPolicyAtAReloadCanBeUndone(t *testing.T) {
	var wanted config.Config
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Web.EnableAdminAPI = true
		wanted = *c
		o.Reload = func() (config.Config, error) { return wanted, nil }
	})
	reload := func(policies string, grace time.Duration) {
		t.Helper()
		wanted.Retention.Policies, wanted.Retention.Grace = parsePolicies(t, policies), grace
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	n.writeAges("a", 20, 0)
	n.do("POST", "/api/v1/admin/retention/dry_run", "[{match: a, keep: 7d}]").want(t, "dry run", 200, `"partitionsPartly":1`)
	reload("[{match: a, keep: 7d}]", day)
	n.counts("a", 10)
	n.get(retentionStatusPath).want(t, "status", 200, "give up a part of 1 partition, from 2029-12-13T00:00:00Z")
	n.writeAges("b", 20)
	reload("[]", day)
	n.counts("a", 20)

	reload("[{match: a, keep: 7d}]", 0)
	n.answers("varve_retention_rewritten_partitions_total 1", func() answer { return n.get("/metrics") })
	reload("[]", day)
	n.counts("a", 10)
	n.counts("b", 10)
}

// forgetRetention makes a folder one of a version that stored no retention settings of a node.
func forgetRetention(t *testing.T, folder string) {
	t.Helper()
	store, err := pebblekv.Open(filepath.Join(folder, config.StoreFolder), pebblekv.Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	var b kv.Batch
	b.Delete(keyspace.AppendString([]byte{keyspace.Node}, "retention"))
	if err := store.Apply(&b, kv.Sync); err != nil {
		t.Fatal(err)
	}
}

func TestFolderWithoutStoredSettingsGetsAGrace(t *testing.T) {
	folder := t.TempDir()
	n := startKeeping(t, folder, 200, 0)
	n.writeAges("a", 199, 0)
	n.stop()
	forgetRetention(t, folder)
	n = startKeeping(t, folder, 199, 0)
	n.get(retentionStatusPath).want(t, "an upgrade", 200, `"grace":[]`)
	n.stop()
	forgetRetention(t, folder)
	n = startKeeping(t, folder, 90, 0)
	n.get(retentionStatusPath).want(t, "a forgotten flag", 200, "no record of its earlier settings")
	n.stop()
	startKeeping(t, folder, 200, time.Hour).counts("a", 20)
}

func TestStoredSettingsDoNotCountAfterAnEarlierVersion(t *testing.T) {
	folder := t.TempDir()
	n := startKeeping(t, folder, 365, 0)
	n.writeAges("a", 200, 0)
	n.stop()
	// The store says 10 days, as if the version that kept a year had not recorded that.
	store, err := pebblekv.Open(filepath.Join(folder, config.StoreFolder), pebblekv.Options{Reserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	err = retain.Keeper{Store: store}.Save(retention.History{Policy: retention.Policy{Keep: 10 * day, Grace: day}})
	lowered := os.WriteFile(filepath.Join(folder, config.StoreFolder, "FORMAT"), []byte(`{"format":1}`), 0o600)
	if err := errors.Join(err, lowered, store.Close()); err != nil {
		t.Fatal(err)
	}
	n = startKeeping(t, folder, 10, 0)
	n.get(retentionStatusPath).want(t, "status", 200, "no record of its earlier settings")
	n.stop()
	startKeeping(t, folder, 365, 0).counts("a", 20)
}

func TestRemovedWidthCanBePutBack(t *testing.T) {
	folder := t.TempDir()
	start := func(width, after time.Duration) *testNode {
		return startFull(t, folder, func(c *config.Config, o *Options) {
			c.Web.EnableAdminAPI, c.Downsample.Widths[0] = true, width
			c.Retention.Policies = parsePolicies(t, "[{resolution: raw, keep: 5d}]")
			o.Now = func() time.Time { return noon.Add(after) }
		})
	}
	start(time.Hour, 0).stop()
	n := start(0, 0)
	if log := n.log.String(); !strings.Contains(log, "put back downsample.widths=1h") || !strings.Contains(log, "downsample.widths makes none") {
		t.Errorf("the log says\n%s", log)
	}
	n.write("/api/v1/write", writeRequest(t, "a", noon.Add(-5*day+time.Hour), 10)).want(t, "write", 204, "")
	n.writeAges("b", 0)
	n.stop()
	n = start(0, 13*time.Hour)
	n.get(retentionStatusPath).want(t, "status", 200, `"earlier":{"downsample.widths":"1h"},"partitions":1,`)
	n.stores(2)
	n.stop()
	n = start(time.Hour, 14*time.Hour)
	n.do("POST", "/api/v1/admin/tsdb/downsample", "").want(t, "downsample", 200, "")
	n.counts("a", 10)
}

func TestRestoreNamesSeriesThatHaveAged(t *testing.T) {
	folder := t.TempDir()
	n := startFull(t, folder, func(c *config.Config, _ *Options) {
		c.Web.EnableAdminAPI, c.Retention.Policies = true, parsePolicies(t, "[{match: a, keep: 50h}]")
	})
	n.writeAges("a", 2)
	n.writeAges("b", 2, 0)
	n.stop()
	_, said := restoreAt(t, folder, noon.Add(day), n.options.Random)
	for _, text := range []string{
		"downsample.widths=none", "and retention.policies: [{match: ['a'], keep: 2d2h}] in the configuration file",
		"aged     10 samples or windows in 1 partition by {match: ['a'], keep: 2d2h}", "removes them at once",
	} {
		if !strings.Contains(said, text) {
			t.Errorf("the restore lacks %q:\n%s", text, said)
		}
	}
}

// restoreAt backs up a folder and restores it at a time. It returns the new folder and the report.
func restoreAt(t *testing.T, folder string, now time.Time, random func() uint64) (again, said string) {
	t.Helper()
	where := offline.Repository{Where: t.TempDir()}
	saving := offline.Backup{Repository: where, Console: offline.Console{Out: io.Discard, Progress: io.Discard}, Path: folder}
	saving.Options.Now, saving.Options.Random = running(), random
	if err := saving.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	restore := offline.Restore{Repository: where, Console: offline.Console{Out: &out, Progress: io.Discard}, Name: backup.Latest, Path: t.TempDir()}
	restore.Random, restore.Now = random, func() time.Time { return now }
	if err := restore.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	return restore.Path, out.String()
}

func TestPolicyForWindowsThatNobodyMakesIsReported(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		c.Retention.Policies = parsePolicies(t, "[{resolution: 1h, keep: 730d}]")
		c.Scrape.Strict = true
		if err := c.Validate(); err != nil {
			t.Errorf("a server refuses the policy: %v", err)
		}
	})
	const text = "retention policy 1 keeps 1h windows (2y), but downsample.widths does not make them"
	n.get(retentionStatusPath).want(t, "status", 200, `"warnings":["`+text)
	if !strings.Contains(n.log.String(), text) {
		t.Errorf("the log says\n%s", n.log)
	}
}

// startYearCluster starts a cluster that keeps a year, with samples of 200, 100 and 0 days ago.
func startYearCluster(t *testing.T, change func(name string, c *config.Config, o *Options)) *clusterNodes {
	t.Helper()
	cluster := startCluster(t, func(name string, c *config.Config, o *Options) {
		c.Retention.Time = 365 * day
		change(name, c, o)
	})
	cluster.nodes[0].writeAges("a", 200, 100, 0)
	for _, n := range cluster.nodes {
		n.counts("a", 30)
		n.writeAges("a")
	}
	return cluster
}

func TestAppliedSettingsCanBeUndone(t *testing.T) {
	cluster := startYearCluster(t, func(name string, c *config.Config, _ *Options) {
		if name != "a" {
			c.Retention.Time = 30 * day
		}
		if name == "c" {
			c.Retention.Grace = 0
		}
	})
	apply := func(n *testNode, samples int) {
		t.Helper()
		n.answered(204, "POST", "/api/v1/admin/cluster/settings", "")
		for _, n := range cluster.nodes {
			n.counts("a", samples)
		}
	}
	apply(cluster.nodes[1], 10)
	for _, n := range cluster.nodes {
		n.get(retentionStatusPath).want(t, "status", 200, "put back retention.time=1y on one node")
		n.stores(3)
	}
	apply(cluster.nodes[0], 30)
	apply(cluster.nodes[2], 10)
	for _, n := range cluster.nodes {
		n.stores(1)
	}
}

// TestClusterFolderKeepsItsHistory takes the folder of a member, as an earlier version left it,
// into a new cluster and back to one node.
func TestClusterFolderKeepsItsHistory(t *testing.T) {
	cluster := startYearCluster(t, func(string, *config.Config, *Options) {})
	folder, random := cluster.nodes[0].Config().Storage.Path, cluster.nodes[0].options.Random
	for _, n := range cluster.nodes {
		n.stop()
	}
	forgetRetention(t, folder)

	t.Run("an old backup founds a cluster with the founder's settings", func(t *testing.T) {
		again, said := restoreAt(t, folder, noon.Add(200*day), random)
		if !strings.Contains(said, "retention.time=1y") || !strings.Contains(said, "aged     1 of 3 partitions") {
			t.Errorf("the restore says\n%s", said)
		}
		founded := startCluster(t, func(name string, c *config.Config, _ *Options) {
			c.Retention.Time = 0
			if name == "a" {
				c.Storage.Path = again
			}
		})
		for _, n := range founded.nodes {
			n.get(retentionStatusPath).want(t, "status", 200, `"retention.time":"0s"`)
			n.counts("a", 30)
		}
	})

	t.Run("back to one node", func(t *testing.T) {
		reset := offline.Reset{Path: folder, Alone: true, Random: random, Agree: func(offline.Copy) error { return nil }}
		if _, err := reset.Run(); err != nil {
			t.Fatal(err)
		}
		outlook, err := reset.Outlook(t.Context(), noon)
		if err != nil || !strings.Contains(outlook.String(), "retention.time=1y") {
			t.Errorf("the reset lacks the cluster's retention: %v\n%s", err, outlook)
		}
		n := startKeeping(t, folder, 90, time.Hour)
		n.get(retentionStatusPath).want(t, "status", 200, `"earlier":{"retention.time":"1y"},"partitions":2,`)
		n.stop()
		startKeeping(t, folder, 365, 2*time.Hour).counts("a", 30)
	})
}
