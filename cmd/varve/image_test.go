package main

import (
	"log/slog"
	"os"
	"strings"
	"testing"
)

// noFolder cannot be created, so a server logs its start and ends without a store.
const noFolder = "main.go/data"

func TestTheImageServesWithFlagsAlone(t *testing.T) {
	image := []string{imageVariable + "=1"}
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
	for _, line := range []string{"ENV " + image[0], `CMD ["` + strings.Join(imageCommand, `", "`) + `"]`} {
		if !strings.Contains(string(dockerfile), line) {
			t.Errorf("the Dockerfile lacks %s", line)
		}
	}
}

func TestOnlyTheImageWarnsOfLoopback(t *testing.T) {
	for listen, want := range map[string]bool{"127.0.0.1:80": true, "[::1]:80": true, "localhost:80": true, ":80": false, "n1:80": false} {
		var log strings.Builder
		warnOfLoopback(slog.New(slog.NewTextHandler(&log, nil)), listen)
		if strings.Contains(log.String(), "--http.listen=:80") != want {
			t.Errorf("%s: %q", listen, log.String())
		}
	}
	code, _, log := call(t, nil, "serve", "--storage.path="+noFolder, "--http.listen=127.0.0.1:0")
	if !strings.Contains(log, "varve starts") || strings.Contains(log, "published port") {
		t.Errorf("exit %d: %s", code, log)
	}
}
