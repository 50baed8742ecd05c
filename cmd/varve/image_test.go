package main

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/varve-db/varve/server/config"
)

// noFolder cannot be created, so a server logs its start and ends without a store.
const noFolder = "main.go/data"

func TestTheImageServesWithFlagsAlone(t *testing.T) {
	image := []string{config.ImageVariable + "=1"}
	code, _, log := call(t, image, "--retention.time=1y", "--storage.path="+noFolder, "--http.listen=127.0.0.1:0")
	if code == exitUsage || !strings.Contains(log, noFolder) || !strings.Contains(log, "no published port") {
		t.Errorf("exit %d: %s", code, log)
	}
	for argument, want := range map[string]string{
		"--version": "revision", "--help": "Protect data:", "srve": "unknown command", "--retention.tim=1y": "did you mean retention.time?",
	} {
		if _, out, errs := call(t, image, argument); !strings.Contains(out+errs, want) {
			t.Errorf("%s: %s%s", argument, out, errs)
		}
	}
	dockerfile, err := os.ReadFile(root + "/Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"ENV " + image[0], `CMD ["serve"]`} {
		if !strings.Contains(string(dockerfile), line) {
			t.Errorf("the Dockerfile lacks %s", line)
		}
	}
}

func TestOnlyTheImageWarnsOfLoopback(t *testing.T) {
	for listen, want := range map[string]bool{"127.0.0.1:80": true, "[::1]:80": true, "localhost:80": true, ":80": false, "n1:80": false} {
		var log strings.Builder
		warnOfLoopback(slog.New(slog.NewTextHandler(&log, nil)), listen)
		if strings.Contains(log.String(), "http.listen to :80") != want {
			t.Errorf("%s: %q", listen, log.String())
		}
	}
	code, _, log := call(t, nil, "serve", "--storage.path="+noFolder, "--http.listen=127.0.0.1:0")
	if !strings.Contains(log, "varve starts") || strings.Contains(log, "published port") {
		t.Errorf("exit %d: %s", code, log)
	}
}

func TestTheImageObeysVariablesAndTheFile(t *testing.T) {
	for _, c := range []struct{ variables, file, want string }{
		{"", "", "/data :7480"},
		{"VARVE_STORAGE_PATH=/vol VARVE_HTTP_LISTEN=127.0.0.1:80", "", "/vol 127.0.0.1:80"},
		{"", "storage: {path: /file}", "/file :7480"},
		{"", "http: {listen: '127.0.0.1:81'}", "/data 127.0.0.1:81"},
	} {
		got, err := config.Load(config.Sources{
			Env:      append(strings.Fields(c.variables), config.ImageVariable+"=1", "VARVE_CONFIG_FILE=varve.yml"),
			ReadFile: func(string) ([]byte, error) { return []byte(c.file), nil },
		})
		if err != nil || got.Storage.Path+" "+got.HTTP.Listen != c.want || len(got.Overruled()) > 0 {
			t.Errorf("%+v: %s %s, %v, %v", c, got.Storage.Path, got.HTTP.Listen, got.Overruled(), err)
		}
	}
}

func TestTheImageDoesNotStartEmptyBesideItsData(t *testing.T) {
	used, moved, empty := t.TempDir(), t.TempDir(), t.TempDir()
	for _, folder := range []string{used, moved} {
		if err := os.MkdirAll(filepath.Join(folder, config.StoreFolder, "table"), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		volume, named, flag string
		refused             bool
	}{
		{used, empty, "", true},
		{used, empty + "/new", "--retention.time=1y", true},
		{used, empty, "--storage.path=" + empty, false},
		{used, used, "", false},
		{used, moved, "", false},
		{empty, empty + "/new", "", false},
	} {
		if err := checkLeftStore(c.volume, c.named, []string{"serve", c.flag}); (err != nil) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
