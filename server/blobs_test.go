package server

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/copied"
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
	start := func() *testNode {
		return startFull(t, folder, func(c *config.Config, _ *Options) {
			c.Blobs.S3 = config.S3{Endpoint: bucket.Listener.Addr().String(), Region: "us-east-1", Insecure: true, PathStyle: true}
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
	n := start()
	n.do("PUT", "/kv/spaces/files", `{"value_max":"8MiB","external":"s3://files/x","external_above":"1MiB"}`).want(t, "a policy", 201, "")
	for _, key := range []string{"a", "b"} {
		n.do("PUT", "/kv/v1/files/"+key, strings.Repeat("v", 1<<20+1)).want(t, "a value", 201, "")
	}
	backUp("http://" + n.Address())
	editStopped(t, n, folder, (*pebblekv.Store).MarkRestored)
	backUp("")

	n = start()
	n.do("DELETE", "/kv/v1/files/a", "").want(t, "a deletion", 204, "")
	n.get(status).want(t, "the restored server", 200, "objects-held")
	n.do("POST", "/api/v1/admin/cluster/accept_loss?name=all", "").want(t, "the acceptance", 200, "")
	if got := n.get(status).body; strings.Contains(got, "LARGE-VALUES") {
		t.Errorf("a finding is left: %s", got)
	}
}

//test:unraced
func TestValuesInS3StayAsLongAsTheirBackup(t *testing.T) {
	n, objects, _ := withValuesInS3(t, t.TempDir(), func(c *config.Config, o *Options) {
		o.Now = running()
		c.Blobs.KeepObjects = time.Second
		c.Backup = config.Backup{To: t.TempDir(), Keep: 1}
	})
	backUp := func() { n.do("POST", "/api/v1/admin/backup", "").want(t, "a backup", 200, "") }
	awaitObjects := func(want int) {
		eventually(t, "the removal of objects", func() string {
			if list, err := objects.ListBucket("files", nil, gofakes3.ListBucketPage{}); err != nil || len(list.Contents) != want {
				return fmt.Sprintf("want %d objects: %+v, %v", want, list, err)
			}
			return ""
		})
	}
	backUp()
	n.do("PUT", "/kv/v1/files/later", strings.Repeat("v", 1<<20+1)).want(t, "a value", 201, "")
	for _, key := range []string{"a", "later"} {
		n.do("DELETE", "/kv/v1/files/"+key, "").want(t, "a deletion", 204, "")
	}
	awaitObjects(2) // The object of a was due first.
	look := offline.Backups{
		Repository: offline.Repository{Where: n.Config().Backup.To}, Console: offline.Console{Out: io.Discard, Progress: io.Discard},
	}
	if err := look.Verify(t.Context(), backup.Latest); err != nil {
		t.Fatal(err)
	}
	backUp()
	awaitObjects(1)
}

// withValuesInS3 stores two values in a bucket. Start serves a folder with that bucket.
func withValuesInS3(t *testing.T, folder string, set ...func(*config.Config, *Options)) (
	n *testNode, objects *s3mem.Backend, start func(string) *testNode,
) {
	t.Setenv("AWS_ACCESS_KEY_ID", "test")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "test")
	objects = s3mem.New()
	bucket := httptest.NewServer(gofakes3.New(objects, gofakes3.WithAutoBucket(true)).Server())
	t.Cleanup(bucket.Close)
	start = func(folder string) *testNode {
		return startFull(t, folder, func(c *config.Config, o *Options) {
			c.Blobs.S3 = config.S3{Endpoint: bucket.Listener.Addr().String(), Region: "us-east-1", Insecure: true, PathStyle: true}
			for _, change := range set {
				change(c, o)
			}
		})
	}
	n = start(folder)
	n.do("PUT", "/kv/spaces/files", `{"value_max":"8MiB","external":"s3://files/x","external_above":"1MiB"}`).want(t, "a policy", 201, "")
	for _, key := range []string{"a", "b"} {
		n.do("PUT", "/kv/v1/files/"+key, strings.Repeat("v", 1<<20+1)).want(t, "a value", 201, "")
	}
	return n, objects, start
}

//test:unraced
func TestVerifyAndRestoreLookForTheValuesInS3(t *testing.T) {
	folder := t.TempDir()
	n, objects, _ := withValuesInS3(t, folder)
	var out strings.Builder
	says := func(err error, fails bool, want string) {
		t.Helper()
		if got := fmt.Sprint(&out, err); (err != nil) != fails || !strings.Contains(got, want) {
			t.Errorf("want %q in %s", want, got)
		}
		out.Reset()
	}
	look := offline.Backups{Repository: offline.Repository{Where: t.TempDir()}, Console: offline.Console{Out: &out, Progress: io.Discard}}
	save := offline.Backup{
		Repository: look.Repository, Console: look.Console, Path: folder, URL: "http://" + n.Address(), Client: http.DefaultClient,
		Options: backup.Options{Now: time.Now, Random: rand.Uint64},
	}
	says(save.Run(t.Context()), false, "")
	says(look.Verify(t.Context(), backup.Latest), false, "2 of 2 values found")
	list, err := objects.ListBucket("files", nil, gofakes3.ListBucketPage{})
	says(err, false, "")
	_, err = objects.DeleteObject("files", list.Contents[0].Key)
	says(err, false, "")
	says(look.Verify(t.Context(), backup.Latest), true, list.Contents[0].Key)
	restore := offline.Restore{Repository: look.Repository, Console: look.Console, Name: backup.Latest, Path: t.TempDir(), Random: rand.Uint64}
	says(restore.Run(t.Context()), false, "lacks 1 of its 2 values")

	n.stop()
	save.URL = ""
	says(save.Run(t.Context()), false, "")
	says(look.Verify(t.Context(), backup.Latest), false, "not checked: the backup does not name their server")
	look.Values = backup.Server(n.Config().Blobs.S3)
	says(look.Verify(t.Context(), backup.Latest), true, "lacks 1 of its 2 values")
}

//test:unraced
func TestACopyOfAFolderHasAGapAndHoldsItsObjects(t *testing.T) {
	original, second := t.TempDir(), t.TempDir()
	if !copied.Noticed(original) {
		t.Skip("this file system has no times of birth")
	}
	n, _, start := withValuesInS3(t, original)
	n.stop()
	time.Sleep(20 * time.Millisecond) // The times of files are coarse.
	if err := os.CopyFS(second, os.DirFS(original)); err != nil {
		t.Fatal(err)
	}
	for _, folder := range []string{original, second} {
		n = start(folder)
		n.do("DELETE", "/kv/v1/files/a", "").want(t, "a deletion", 204, "")
		for _, text := range []string{"objects-held", "the data folder is a copy"} {
			if got := n.get("/api/v1/status/health").body; strings.Contains(got, text) != (folder == second) {
				t.Errorf("%s: %s", text, got)
			}
		}
	}
}
