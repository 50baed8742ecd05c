package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/offline"
)

// backupOf is a backup of a node's folder, whose report goes to out.
func backupOf(n *testNode, repository string, out *bytes.Buffer) offline.Backup {
	b := offline.Backup{
		Repository: offline.Repository{Where: repository}, Console: offline.Console{Out: out, Progress: io.Discard, JSON: true},
		Path: n.config.Load().Storage.Path, URL: "http://" + n.Address(), Client: http.DefaultClient,
	}
	b.Options.Now, b.Options.Random = func() time.Time { return noon }, n.options.Random
	return b
}

func mustDecode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}

// digests are the digests of a node's sealed generations.
func digests(n *testNode) string {
	n.t.Helper()
	type blocks struct {
		Data struct {
			Blocks []map[string]any `json:"blocks"`
		} `json:"data"`
	}
	var s strings.Builder
	for _, b := range mustDecode[blocks](n.t, n.get("/api/v1/status/tsdb/blocks").body).Data.Blocks {
		fmt.Fprintln(&s, b["minTime"], b["numSamples"], b["digests"])
	}
	return s.String()
}

func TestBackupFromAnyFolderLeavesNoSnapshot(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	b := backupOf(n, t.TempDir(), &bytes.Buffer{})
	b.Path = t.TempDir()
	if err := b.Run(t.Context()); err != nil {
		t.Errorf("from another folder, without the admin API: %v", err)
	}
	if err := os.RemoveAll(filepath.Join(b.Where, "objects")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b.Where, "objects"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := b.Run(t.Context()); err == nil {
		t.Error("a repository that takes no files has a backup")
	}
	b.Where = ""
	if err := b.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "has no backup.to") {
		t.Errorf("without any place: %v", err)
	}
	if left, _ := os.ReadDir(filepath.Join(n.config.Load().Storage.Path, config.SnapshotFolder)); len(left) > 0 {
		t.Errorf("%v stays in the server's folder for ever", left)
	}
}

func TestBackupAndRestore(t *testing.T) {
	n := startFull(t, t.TempDir(), func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	repository := filepath.Join(t.TempDir(), "new", "repository")
	for day := range 3 {
		at := noon.Add(-24 * time.Hour * time.Duration(day))
		n.write("/api/v1/write", writeRequest(t, "a", at, 500)).want(t, "write", 204, "")
	}
	n.do("POST", "/api/v1/admin/tsdb/seal", "").want(t, "seal", 200, "")
	n.do("PUT", "/kv/v1/fruit/apple", "sweet").want(t, "value", 201, "")
	var out bytes.Buffer
	first := backupOf(n, repository, &out)
	if err := first.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.write("/api/v1/write", writeRequest(t, "b", noon, 10)).want(t, "write", 204, "")
	out.Reset()
	second := backupOf(n, repository, &out)
	second.Options.Now = func() time.Time { return noon.Add(time.Hour) }
	if err := second.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	report := mustDecode[backup.Report](t, out.String())
	if report.CopiedBytes >= report.Bytes || report.CopiedFiles >= report.Files {
		t.Errorf("the second backup sent everything again: %+v", report)
	}
	if left, err := os.ReadDir(filepath.Join(first.Path, config.SnapshotFolder)); err != nil || len(left) > 0 {
		t.Errorf("snapshots left: %v, %v", left, err)
	}

	look := offline.Backups{Repository: first.Repository, Console: first.Console}
	out.Reset()
	if err := look.List(t.Context()); err != nil || strings.Count(out.String(), `"name"`) != 2 {
		t.Errorf("list: %v, %s", err, out.String())
	}
	if err := look.Verify(t.Context(), backup.Latest); err != nil {
		t.Errorf("verify: %v", err)
	}

	folder := filepath.Join(t.TempDir(), "restored")
	r := offline.Restore{Repository: first.Repository, Console: first.Console, Name: backup.Latest, Path: folder, Random: n.options.Random, Now: n.options.Now}
	if err := r.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := r.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "holds a store") {
		t.Errorf("restored over a store: %v", err)
	}
	restored := startFull(t, folder, func(c *config.Config, _ *Options) { c.Web.EnableAdminAPI = true })
	restored.query("count_over_time(a[3d])", noon).want(t, "sealed", 200, `"1500"]`)
	restored.query("count_over_time(b[1h])", noon).want(t, "not flushed", 200, `"10"]`)
	restored.get("/kv/v1/fruit/apple").want(t, "value", 200, "sweet")
	if want := digests(n); digests(restored) != want || !strings.Contains(want, "[") {
		t.Errorf("digests\n%s\nwant\n%s", digests(restored), want)
	}
	if err := (offline.Inspection{Path: folder, Out: io.Discard, Progress: io.Discard}).Run(t.Context()); err == nil {
		t.Error("a folder in use was inspected")
	}
	restored.stop()
	if err := (offline.Inspection{Path: folder, Out: io.Discard, Progress: io.Discard}).Run(t.Context()); err != nil {
		t.Errorf("inspect what was restored: %v", err)
	}
}

func TestBackupOffline(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.write("/api/v1/write", writeRequest(t, "a", noon, 10)).want(t, "write", 204, "")
	b := backupOf(n, t.TempDir(), new(bytes.Buffer))
	b.URL = ""
	if err := b.Run(t.Context()); err == nil {
		t.Error("a folder in use was opened")
	}
	n.stop()
	if err := b.Run(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(b.Where, "objects")); err == nil {
		t.Error("the repository holds no objects")
	}
	m := filepath.Join(b.Where, "backups")
	taken, err := os.ReadDir(m)
	if err != nil || len(taken) != 1 {
		t.Fatalf("backups %v, %v", taken, err)
	}
	if err := os.Truncate(filepath.Join(m, taken[0].Name()), 100); err != nil {
		t.Fatal(err)
	}
	r := offline.Restore{Repository: b.Repository, Console: b.Console, Name: backup.Latest, Path: filepath.Join(t.TempDir(), "x"), Random: b.Options.Random}
	if err := r.Run(t.Context()); !errors.Is(err, backup.ErrCorrupt) {
		t.Errorf("a manifest that was cut: %v", err)
	}

	var out bytes.Buffer
	b.Out, b.Keep.Last = &out, 1
	b.Options.Now = func() time.Time { return noon.Add(time.Hour) }
	err = b.Run(t.Context())
	report := mustDecode[backup.Report](t, out.String())
	if !errors.Is(err, backup.ErrCorrupt) || report.Name == "" {
		t.Errorf("a backup beside the damaged one: %+v, %v", report, err)
	}
	out.Reset()
	err = offline.Backups{Repository: b.Repository, Console: b.Console}.List(t.Context())
	if !errors.Is(err, backup.ErrCorrupt) || !strings.Contains(out.String(), report.Name) {
		t.Errorf("list beside the damaged one: %v, %s", err, out.String())
	}
}

func TestRepositoriesThatCannotBe(t *testing.T) {
	for where, want := range map[string]string{"": "say where", "s3://": "no name", "/nowhere/at/all": "no such file"} {
		err := offline.Backups{Repository: offline.Repository{Where: where}, Console: offline.Console{Out: io.Discard, Progress: io.Discard}}.List(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", where, err, want)
		}
	}
}

// TestBackupTellsHowFarItIs reads what a backup and a restore say on the way, on a terminal
// and in a log.
func TestBackupTellsHowFarItIs(t *testing.T) {
	n := startFull(t, t.TempDir(), nil)
	n.write("/api/v1/write", writeRequest(t, "a", noon, 500)).want(t, "write", 204, "")
	n.stop()
	for _, lines := range []bool{false, true} {
		b := backupOf(n, t.TempDir(), new(bytes.Buffer))
		var said bytes.Buffer
		b.URL, b.Options.Parallel, b.Progress, b.Lines = "", 1, &said, lines
		if err := b.Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		saved := said.String()
		said.Reset()
		if err := (offline.Restore{Repository: b.Repository, Console: b.Console, Name: backup.Latest, Path: filepath.Join(t.TempDir(), "x"), Random: b.Options.Random}).Run(t.Context()); err != nil {
			t.Fatal(err)
		}
		for verb, text := range map[string]string{"backed up": saved, "restored": said.String()} {
			if !strings.Contains(text, verb+" 100 % of ") || strings.ContainsRune(text, '\r') == lines || lines && strings.Count(text, "\n") > 10 {
				t.Errorf("%s, in lines %t: %q", verb, lines, text)
			}
		}
	}
}

// TestBackupOfNoSnapshot asks a server that answers without the name of a snapshot.
func TestBackupOfNoSnapshot(t *testing.T) {
	for _, name := range []string{"", ".", ".."} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"data":{"name":%q}}`, name)
		}))
		defer server.Close()
		data := t.TempDir()
		for _, folder := range []string{config.StoreFolder, filepath.Join(config.SnapshotFolder, "mine")} {
			if err := os.MkdirAll(filepath.Join(data, folder), 0o750); err != nil {
				t.Fatal(err)
			}
		}
		b := offline.Backup{
			Repository: offline.Repository{Where: t.TempDir()}, Console: offline.Console{Out: io.Discard, Progress: io.Discard},
			Path: data, URL: server.URL, Client: server.Client(),
			Options: backup.Options{Now: time.Now, Random: func() uint64 { return 1 }},
		}
		if err := b.Run(t.Context()); err == nil {
			t.Errorf("%q: there is a backup", name)
		}
		if _, err := os.Stat(filepath.Join(data, config.SnapshotFolder, "mine")); err != nil {
			t.Errorf("%q: an older snapshot has gone: %v", name, err)
		}
	}
}
