package server

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// damagedFolder returns the folder of a stopped node with a flipped bit in the tables of a family.
func damagedFolder(t *testing.T, family string, fill func(*testNode)) string {
	t.Helper()
	folder := t.TempDir()
	n := startFull(t, folder, func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	fill(n)
	n.scrubbed()
	n.stop()
	startFull(t, folder, nil).stop() // the next start writes nothing that could cause a compaction
	flipBlocks(t, tablesOf(t, folder, family), 1)
	return folder
}

func TestSingleNodeFailsAListOfDamagedKeys(t *testing.T) {
	folder := damagedFolder(t, string(rune(keyspace.Generic)), func(n *testNode) { n.answered(201, "PUT", "/kv/v1/plain/key", "value") })
	startFull(t, folder, nil).get("/kv/v1/plain").want(t, "a list", 500, "corrupt")
}

func TestBackupFindsDamageThatNoReadHasMet(t *testing.T) {
	folder := damagedFolder(t, "P", func(n *testNode) { n.importNoise(1) })
	n := startFull(t, folder, nil)
	var out bytes.Buffer
	b := backupOf(n, t.TempDir(), &out)
	if err := b.Run(t.Context()); err != nil || !strings.Contains(out.String(), "has damaged data") {
		t.Fatalf("a backup: %v\n%s", err, &out)
	}
	n.get("/api/v1/status/damage").want(t, "the queue", 200, `"cause":"unreadable"`)
	out.Reset()
	if err := (offline.Backups{Repository: b.Repository, Console: b.Console}).Verify(t.Context(), backup.Latest); err != nil || !strings.Contains(out.String(), "has damaged data") {
		t.Errorf("its verification: %v\n%s", err, &out)
	}
	n.stop()
	out.Reset()
	b.URL = ""
	if err := b.Run(t.Context()); err != nil || !strings.Contains(out.String(), "has damaged data") {
		t.Errorf("an offline backup: %v\n%s", err, &out)
	}

	own := damagedFolder(t, "P", func(n *testNode) { n.importNoise(1) })
	n = startFull(t, own, func(c *config.Config, _ *Options) { c.Backup.To = filepath.Join(t.TempDir(), "new") })
	n.shows("/api/v1/status/backup", "has damaged data")
}

//test:unraced
func TestReadOfKeysThatAllNodesLackNamesTheDamage(t *testing.T) {
	c := startCuttableCluster(t, func(string, *config.Config) {})
	c.settled()
	c.nodes[0].answered(201, "PUT", "/kv/v1/plain/key", "value")
	for _, n := range c.nodes {
		n.answered(200, "GET", "/kv/v1/plain/key", "")
	}
	for _, n := range c.nodes {
		n.stop()
	}
	for i := range c.nodes {
		c.inStore(i, flipIn(t, keyspace.Generic))
	}
	for _, n := range c.nodes {
		n.awaitReady()
	}
	for _, n := range c.nodes {
		eventually(t, "the reason", func() string {
			if a := n.get("/kv/v1/plain/key"); a.code != 503 || !strings.Contains(a.body, "needs a repair") {
				return fmt.Sprint(a.code, a.body)
			}
			return ""
		})
	}
	var out bytes.Buffer
	if err := backupOf(c.nodes[0], t.TempDir(), &out).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "has damaged data") {
		t.Errorf("a backup: %v", err)
	}
}

func TestDivergedNodeSaysSoAlsoAfterItsStop(t *testing.T) {
	c := startCuttableCluster(t, func(string, *config.Config) {})
	c.settled()
	a, last := c.nodes[0], c.nodes[2]
	last.health.member.Load().SetProblem("diverged", "has the only copy")
	const reason, problem = "acknowledged writes that the cluster lacks", `{"node":"c","kind":"diverged"`
	last.get("/-/ready").want(t, "readiness", 503, reason)
	last.do("POST", snapshotPath, "").want(t, "a snapshot", 503, reason)
	a.shows("/api/v1/status/cluster", problem)
	last.stop()
	a.get("/api/v1/status/cluster").want(t, "after the stop", 200, problem)
}
