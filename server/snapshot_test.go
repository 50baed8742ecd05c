package server

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

const snapshotPath = "/api/v1/admin/tsdb/snapshot"

func TestBackupOfAMemberIsCurrentOrFails(t *testing.T) {
	cluster := startCuttableCluster(t, func(string, *config.Config) {})
	cluster.settled()
	a, c := cluster.nodes[0], cluster.nodes[2]
	cluster.cut(2, true)
	a.answered(201, "PUT", "/kv/v1/s/k", "written during the cut")
	a.answered(204, "POST", "/api/v1/write", writeRequest(t, "a", noon, 10), "Content-Type", "application/x-protobuf", "Content-Encoding", "snappy")

	var out bytes.Buffer
	b := backupOf(c, t.TempDir(), &out)
	if err := b.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "may lack the writes of the last") {
		t.Fatalf("a backup of a node that is cut off: %v", err)
	}
	b.Stale = time.Hour
	if err := b.Run(t.Context()); err != nil || !strings.Contains(out.String(), `"stale": "`) {
		t.Fatalf("a backup that may be old: %v\n%s", err, &out)
	}

	cluster.cut(2, false)
	b = backupOf(c, t.TempDir(), &out)
	eventually(t, "a backup after the cut", func() string {
		if err := b.Run(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	restore := offline.Restore{Repository: b.Repository, Console: offline.Console{Out: io.Discard, Progress: io.Discard}, Name: backup.Latest, Path: t.TempDir(), Random: c.options.Random}
	if err := restore.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	restored := startFull(t, restore.Path, func(_ *config.Config, o *Options) { o.Now = c.options.Now })
	restored.get("/kv/v1/s/k").want(t, "the key", 200, "written during the cut")
	restored.counts("a", 10)

	c.health.member.Load().SetProblem("repair", "a partition is being fetched")
	c.do("POST", snapshotPath, "").want(t, "during a repair", 503, "a partition is being fetched")
	c.do("POST", snapshotPath+"?damaged=true", "").want(t, "on request", 200, `"warnings":["the snapshot has damaged data: a partition`)
	a.answers(`{"node":"c","kind":"repair","text":"a partition is being fetched"}`, func() answer { return a.get("/api/v1/status/cluster") })
	a.get("/metrics").want(t, "metrics", 200, `varve_cluster_problem{kind="repair",node="c"} 1`)

	b.Damaged = true
	if err := b.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	var warned backup.Result
	for decoder := json.NewDecoder(&out); decoder.More(); {
		if err := decoder.Decode(&warned); err != nil {
			t.Fatal(err)
		}
	}
	var said bytes.Buffer
	restore.Name = warned.Name
	restore.Path = t.TempDir()
	restore.Out = &said
	if err := restore.Run(t.Context()); err != nil || !strings.Contains(said.String(), "warning  the snapshot has damaged data") {
		t.Errorf("the restore of a backup with a warning: %v\n%s", err, &said)
	}

	c.stop()
	out.Reset()
	b.URL = ""
	if err := b.Run(t.Context()); err != nil || !strings.Contains(out.String(), "the folder is of a cluster's node") {
		t.Errorf("a backup of a stopped member: %v\n%s", err, &out)
	}
}

func TestSnapshotOfASingleNodeNamesDamage(t *testing.T) {
	a := &admin{enabled: true, taker: snapshot.NewTaker(snapshot.Options{
		Folder: t.TempDir(), Random: func() uint64 { return 7 }, Log: slog.New(slog.DiscardHandler), Now: time.Now,
		Checkpoint: func(string) error { return nil },
		Damage: func() ([]string, error) {
			return damageStatus{Blocks: []pebblekv.DamagedBlock{{File: "000007.sst", Offset: 64, Bytes: 4096}}}.places(), nil
		},
	})}
	n := openNode(t, nil, fakeParts(a.routes()...)).serve().awaitReady()
	n.do("POST", snapshotPath, "").want(t, "snapshot", 200, "damaged data: 4096 bytes at 64 in 000007.sst")
	n.do("POST", snapshotPath+"?stale=soon", "").want(t, "a wrong age", 400, "stale: ")
	n.do("POST", snapshotPath+"?damaged=perhaps", "").want(t, "a wrong word", 400, "use true or false")
}
