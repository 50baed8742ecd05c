package server

import (
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

//test:unraced
func TestBackupsAndRestoresTellOfValuesInS3(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	bucket := httptest.NewServer(gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server())
	t.Cleanup(bucket.Close)
	folder, backups := t.TempDir(), t.TempDir()
	start := func(keep time.Duration) *testNode {
		return startFull(t, folder, func(c *config.Config, _ *Options) {
			c.Blobs.S3 = config.S3{Endpoint: bucket.Listener.Addr().String(), Region: "us-east-1", Insecure: true, PathStyle: true}
			c.Blobs.KeepObjects = keep
			c.Backup.To = backups
		})
	}
	backUp := func(url string) {
		t.Helper()
		var out strings.Builder
		err := offline.Backup{
			Repository: offline.Repository{Where: t.TempDir()}, Console: offline.Console{Out: &out, Progress: io.Discard},
			Path: folder, URL: url, Client: http.DefaultClient, Options: backup.Options{Now: time.Now, Random: rand.Uint64},
		}.Run(t.Context())
		if err != nil || !strings.Contains(out.String(), "only the addresses of values in S3") {
			t.Errorf("%v: %s", err, &out)
		}
	}
	const status = "/api/v1/status/health"
	n := start(time.Hour)
	n.do("PUT", "/kv/spaces/files", `{"value_max":"8MiB","external":"s3://files/x","external_above":"1MiB"}`).want(t, "a policy", 201, "")
	for _, key := range []string{"a", "b"} {
		n.do("PUT", "/kv/v1/files/"+key, strings.Repeat("v", 1<<20+1)).want(t, "a value", 201, "")
	}
	n.get(status).want(t, "the original", 200, "kv.s3.keep-deleted to at least 1w")
	backUp("http://" + n.Address())
	editStopped(t, n, folder, (*pebblekv.Store).MarkRestored)
	backUp("")

	n = start(7 * 24 * time.Hour)
	n.do("DELETE", "/kv/v1/files/a", "").want(t, "a deletion", 204, "")
	n.get(status).want(t, "the restored server", 200, "objects-held")
	n.do("POST", "/api/v1/admin/cluster/accept_loss?name=all", "").want(t, "the acceptance", 200, "")
	if got := n.get(status).body; strings.Contains(got, "LARGE-VALUES") {
		t.Errorf("a finding is left: %s", got)
	}
}
