package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRetention(t *testing.T) {
	file := filepath.Join(t.TempDir(), "varve.yml")
	if err := os.WriteFile(file, []byte("retention.policies: [{keep: 0}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		want string
		code int
	}{
		{[]string{"retention"}, "say --dry-run", exitUsage},
		{[]string{"retention", "--dry-run", "--config.file=" + file}, "keep: 0 keeps nothing", exitUsage},
		{[]string{"retention", "--dry-run", "--storage.path=" + filepath.Join(t.TempDir(), "none")}, "open data folder", exitFailed},
	} {
		code, _, errs := call(t, nil, c.args...)
		if code != c.code || !strings.Contains(errs, c.want) {
			t.Errorf("%v: exit %d, %s", c.args, code, errs)
		}
	}
}

func TestCheckConfigReportsPoliciesThatDoNotFit(t *testing.T) {
	file := filepath.Join(t.TempDir(), "varve.yml")
	text := "downsample.widths: 5m\nretention.policies:\n  - {resolution: 1h, keep: 730d}\n  - {resolution: raw, keep: 1h}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, fails := range map[string]bool{":3: retention policy 1 keeps 1h windows": true, ":4: retention policy 2 keeps samples for 1h": false} {
		if code, out, errs := call(t, nil, "check-config", file); code != exitOK || !strings.Contains(out, "warning: "+file+want) {
			t.Errorf("exit %d, %s%s", code, out, errs)
		}
		if code, _, errs := call(t, nil, "check-config", file, "--config.strict"); code != exitFailed || strings.Contains(errs, file+want) != fails {
			t.Errorf("with config.strict: exit %d, %s", code, errs)
		}
	}
}

func TestDryRunTriesAllRetentionSettingsOfTheFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "varve.yml")
	if err := os.WriteFile(file, []byte("retention: {time: 30d, size: 5GiB, policies: [{match: up, keep: 2d}]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	line := "retention --dry-run --json --config.file=" + file
	user{t: t}.want(exitOK, line+" --url="+serveVarve(t), `"keep":"2d"`, `"keep":"30d"`, `"limit":5368709120`)
}
