package main

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// call runs the program with arguments.
func call(t *testing.T, env []string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	p := program{args: args, env: env, stdout: &out, stderr: &errs, readFile: os.ReadFile}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a server that would start stops at once
	code = p.run(ctx)
	return code, out.String(), errs.String()
}

func TestExitCodesAndHelp(t *testing.T) {
	cases := []struct {
		args        []string
		env         []string
		code        int
		out, errors string
	}{
		{nil, nil, exitUsage, "varve serve", ""},
		{[]string{"--config.file=x"}, nil, exitUsage, "", "did you mean varve serve --config.file?"},
		{[]string{"check", "config", "x"}, nil, exitUsage, "", "did you mean varve check-config?"},
		{[]string{"help"}, nil, exitOK, "Examples:", ""},
		{[]string{"--help"}, nil, exitOK, "varve health", ""},
		{[]string{"-h"}, nil, exitOK, "varve version", ""},
		{[]string{"srve"}, nil, exitUsage, "", `unknown command "srve" (did you mean serve?)`},
		{[]string{"help", "health"}, nil, exitOK, "Check whether a server is ready", ""},
		{[]string{"--help", "serve"}, nil, exitOK, "--storage.path", ""},
		{[]string{"help", "bench", "query"}, nil, exitOK, "", ""},
		{[]string{"help", "qury"}, nil, exitUsage, "", "did you mean query?"},
		{[]string{"health", "--ulr=x"}, nil, exitUsage, "", "did you mean --url?"},
		{[]string{"health", "-timeout=1s"}, nil, exitUsage, "", "did you mean --timeout?"},
		{[]string{"health", "127.0.0.1:7480"}, nil, exitUsage, "", "write --url=127.0.0.1:7480"},
		{[]string{"query", "up", "http://a:secret@host"}, nil, exitUsage, "", "write --url=http://***@host"},
		{[]string{"query", "-1"}, nil, exitUsage, "", "write -- before"},
		{[]string{"export", "up"}, nil, exitUsage, "", "write --match=up"},
		{[]string{"import", "history.jsonl"}, nil, exitUsage, "", "the kinds are prometheus-tsdb remote-read"},
		{[]string{"backup", "--verify=latest"}, nil, exitUsage, "", "--to=/mnt/backups"},
		{[]string{"backup", "--keep-last=3"}, nil, exitUsage, "", "with --keep-last, say where"},
		{[]string{"restore"}, nil, exitUsage, "", "--from=/mnt/backups"},
		{[]string{"bench"}, nil, exitUsage, "", "say which"},
		{[]string{"health", "--timeout=30"}, nil, exitUsage, "", "write 30s"},
		{[]string{"health", "--url=http://alice:p#secret@host"}, nil, exitUsage, "", "--url=http://***@host: write it as http://host:port"},
		{[]string{"version"}, nil, exitOK, "-dev (revision ", ""},
		{[]string{"--version"}, nil, exitOK, "-dev (revision ", ""},
		{[]string{"help", "--help"}, nil, exitOK, "Examples:", ""},
		{[]string{"--storage.path=x"}, nil, exitUsage, "", "unknown command"},
		{[]string{"cluster", "help"}, nil, exitOK, "varve cluster reset", ""},
		{[]string{"cluster", "stat", "--json"}, nil, exitUsage, "", `remove and reset, not "stat"`},
		{[]string{"import", "csv", "--help"}, nil, exitOK, "--delimiter", ""},
		{[]string{"import", "jsonl", "--help"}, nil, exitOK, "--null", ""},
		{[]string{"serve", "--help"}, nil, exitOK, "--storage.path", ""},
		{[]string{"serve", "--storage.pth=x"}, nil, exitUsage, "", "did you mean storage.path?"},
		{[]string{"serve"}, []string{"VARVE_NONSENSE=1"}, exitUsage, "", "VARVE_NONSENSE is not a setting"},
		{[]string{"serve", "--config.file=/nonexistent.yml"}, nil, exitUsage, "", "read the configuration file"},
		{[]string{"health", "--help"}, nil, exitOK, "--url", ""},
		{[]string{"health", "--nonsense"}, nil, exitUsage, "", "unknown flag"},
		{[]string{"backup", "--help"}, nil, exitOK, "--keep-within", ""},
		{[]string{"backup", "--offline", "--storage.path=/nonexistent", "--to=" + os.TempDir()}, nil, exitFailed, "", "open data folder"},
		{[]string{"backup", "here"}, nil, exitUsage, "", "unexpected argument"},
		{[]string{"backup", "--to=" + filepath.Join(t.TempDir(), "new"), "--keep-last=-1"}, nil, exitUsage, "", "--keep-last"},
		{[]string{"backup", "--to=" + filepath.Join(t.TempDir(), "new"), "--keep-within=-1h"}, nil, exitUsage, "", "--keep-within"},
		{[]string{"restore", "--from=/nonexistent"}, nil, exitFailed, "", "open repository"},
		{[]string{"restore", "--help"}, nil, exitOK, "--storage.path", ""},
		{[]string{"health", "x"}, nil, exitUsage, "", "unexpected argument"},
	}
	for _, c := range cases {
		code, out, errs := call(t, c.env, c.args...)
		if code != c.code || !strings.Contains(out, c.out) || !strings.Contains(errs, c.errors) {
			t.Errorf("varve %q: exit %d, output %q, errors %q; want %d, %q, %q", c.args, code, out, errs, c.code, c.out, c.errors)
		}
	}
}

func TestHealth(t *testing.T) {
	code := http.StatusOK
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/base/-/ready" {
			t.Errorf("asked for %s", r.URL.Path)
		}
		w.WriteHeader(code)
		_, _ = w.Write([]byte("ready or not\n"))
	}))
	ask := func() (int, string) {
		var out, errs bytes.Buffer
		p := program{args: []string{"health", "--url=" + server.URL + "/base/"}, stdout: &out, stderr: &errs}
		got := p.run(t.Context())
		return got, out.String() + errs.String()
	}
	if got, text := ask(); got != exitOK || text != "ready or not\n" {
		t.Errorf("ready: exit %d, %q", got, text)
	}
	code = http.StatusServiceUnavailable
	if got, text := ask(); got != exitFailed || !strings.Contains(text, "503 Service Unavailable: ready or not") {
		t.Errorf("not ready: exit %d, %q", got, text)
	}
	server.Close()
	if got, _ := ask(); got != exitFailed {
		t.Errorf("no server: exit %d", got)
	}
}
