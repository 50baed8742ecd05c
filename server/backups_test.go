package server

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

const loansPath = "/api/v1/admin/backup/snapshots"

// lastBackup waits until a node knows a good backup other than before.
func lastBackup(n *testNode, before string) backup.Summary {
	n.t.Helper()
	var s backup.Status
	eventually(n.t, "a backup", func() string {
		a := n.get("/api/v1/status/backup")
		if a.data(n.t, &s); s.Last == nil || s.Last.Name == before {
			return a.body
		}
		return ""
	})
	return *s.Last
}

func snapshotsOf(n *testNode) []string {
	names, _ := filepath.Glob(filepath.Join(n.Config().Storage.Path, config.SnapshotFolder, "*"))
	return names
}

func TestServerBacksItselfUp(t *testing.T) {
	folder, repository := t.TempDir(), filepath.Join(t.TempDir(), "new")
	now := running()
	set := func(c *config.Config, o *Options) {
		c.Backup.To = repository
		c.Backup.Keep = 1
		c.Backup.Schedule, _ = backup.ParseSchedule("100y") // No scheduled time passes during the test.
		o.Now = now
	}
	n := startFull(t, folder, set)
	first := lastBackup(n, "")
	n.do("PUT", "/kv/v1/fruit/apple", "sweet").want(t, "value", 201, "")
	var out bytes.Buffer
	eventually(t, "a backup on request", func() string {
		if err := backupOf(n, "", &out).Run(t.Context()); err != nil {
			return err.Error()
		}
		return ""
	})
	second := mustDecode[backup.Result](t, out.String())
	if len(second.Removed) > 0 || second.Name == first.Name || len(snapshotsOf(n)) > 0 {
		t.Errorf("%+v, snapshots %v", second, snapshotsOf(n))
	}
	n.stop()

	left := filepath.Join(folder, config.SnapshotFolder, snapshot.OwnPrefix+"20300102T030405Z-1f0e3dad99908345")
	if err := os.MkdirAll(left, 0o750); err != nil {
		t.Fatal(err)
	}
	n = startFull(t, folder, set)
	if last := lastBackup(n, ""); last.Name != second.Name || len(snapshotsOf(n)) > 0 {
		t.Errorf("after a restart: %+v, snapshots %v", last, snapshotsOf(n))
	}
	n.get("/metrics").want(t, "metrics", 200, "varve_backup_last_success_timestamp_seconds 1.")

	r := offline.Restore{Repository: offline.Repository{Where: repository}, Console: offline.Console{Out: io.Discard, Progress: io.Discard}, Name: backup.Latest, Path: t.TempDir(), Random: n.options.Random}
	if err := r.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	startFull(t, r.Path, nil).get("/kv/v1/fruit/apple").want(t, "restored", 200, "sweet")
}

func TestAFailedListOfBackupsShowsInTheStatus(t *testing.T) {
	repository := filepath.Join(t.TempDir(), "backups")
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Backup = config.Backup{To: repository} })
	n.do("POST", "/api/v1/admin/backup", "").want(t, "a backup", 200, "")
	eventually(t, "a folder that is moved away", func() string { // Windows does not move an open one.
		if err := os.Rename(repository, repository+".gone"); err != nil {
			return err.Error()
		}
		return ""
	})
	n.get("/api/v1/admin/backup/list") // It fails, unless a look of the job has made the folder again.
	n.get("/api/v1/status/backup").want(t, "the status", 200, `"error":"the repository `)
}

func TestClusterBacksItselfUpWithoutItsCutOffNode(t *testing.T) {
	repository := t.TempDir()
	schedule, err := backup.ParseSchedule("2s")
	if err != nil {
		t.Fatal(err)
	}
	cluster := startCuttableCluster(t, func(_ string, c *config.Config) {
		c.Backup.To = repository
		c.Backup.Schedule = schedule
	})
	cluster.settled()
	maker := lastBackup(cluster.nodes[1], "").Node
	cut := cluster.nodes[maker[0]-'a']
	cluster.cut(int(maker[0]-'a'), true)
	since := cut.options.Now()
	eventually(t, "a backup by another node, known at the one that is cut off", func() string {
		if last := lastBackup(cut, ""); last.Node == maker || last.Taken.Before(since) {
			return last.Name
		}
		return ""
	})
}

func TestStopEndsABackupOnRequest(t *testing.T) {
	asked := make(chan struct{})
	ask := sync.OnceFunc(func() { close(asked) })
	silent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.Method != http.MethodPut {
			_, _ = io.WriteString(w, "<ListBucketResult></ListBucketResult>")
			return
		}
		ask()
		<-r.Context().Done()
	}))
	t.Cleanup(silent.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) {
		c.Backup = config.Backup{To: "s3://bucket", S3: config.S3{
			Endpoint: silent.Listener.Addr().String(), Region: "r", Insecure: true,
		}}
	})
	ended := make(chan error)
	go func() { ended <- backupOf(n, "", new(bytes.Buffer)).Run(t.Context()) }()
	<-asked
	n.stop()
	if err := <-ended; err == nil || !strings.Contains(err.Error(), "the node stops") || len(snapshotsOf(n)) > 0 {
		t.Errorf("%v, snapshots %v", err, snapshotsOf(n))
	}
}

func TestLentSnapshotsAreBoundedAndExpire(t *testing.T) {
	var minutes atomic.Int64
	n := startFull(t, t.TempDir(), func(c *config.Config, o *Options) {
		c.Web.EnableAdminAPI = true
		o.Now = func() time.Time { return noon.Add(time.Duration(minutes.Load()) * time.Minute) }
	})
	var kept, lent snapshot.Taken
	n.do("POST", snapshotPath, "").data(t, &kept)
	n.do("DELETE", loansPath+"/"+kept.Name, "").want(t, "a snapshot of the admin API", 404, "has not lent")
	for range 4 { // the limit
		n.do("POST", loansPath, "").data(t, &lent)
	}
	n.do("POST", loansPath, "").want(t, "one more", 503, "which is the limit")
	minutes.Add(4)
	n.do("PUT", loansPath+"/"+lent.Name, "").want(t, "renewal", 204, "")
	minutes.Add(4)
	n.do("POST", loansPath, "").want(t, "after the others have expired", 200, "")
	n.do("DELETE", loansPath+"/"+lent.Name, "").want(t, "the renewed one", 204, "")
	if left := snapshotsOf(n); len(left) != 2 {
		t.Errorf("snapshots %v", left)
	}
}

func TestBackupShowsWhyItGotNoSnapshot(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "no such location", http.StatusNotFound)
	}))
	defer proxy.Close()
	b := offline.Backup{URL: proxy.URL, Client: proxy.Client()}
	if err := b.ListOnServer(t.Context()); err == nil || !strings.Contains(err.Error(), "no such location") {
		t.Errorf("list: %v", err)
	}
	b = backupOf(startFull(t, t.TempDir(), func(*config.Config, *Options) {}), t.TempDir(), new(bytes.Buffer))
	b.URL = proxy.URL
	if err := b.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "no such location") {
		t.Errorf("back up: %v", err)
	}
}
