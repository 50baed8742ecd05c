package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClusterSettings(t *testing.T) {
	applied := false
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/status/retention" {
			fmt.Fprint(w, `{"status":"success","data":{"grace":[{"text":"Two partitions go tomorrow."}],"warnings":["nobody makes them"]}}`)
			return
		}
		if r.URL.Path != "/api/v1/admin/cluster/settings" {
			t.Errorf("asked for %s", r.URL)
		}
		if applied = r.Method == http.MethodPost; applied {
			w.WriteHeader(http.StatusNoContent)
			return
		}
		fmt.Fprint(w, `{"status":"success","data":{"alone":false,"node":"n2","settings":{"retention.time":"1y","retention.policies":"- keep: 1w\n  tenant: \"a\""},
			"differ":[{"setting":"retention.time","cluster":"1y","node":"30d"}]}}`)
	}))
	defer server.Close()
	run := func(args ...string) string {
		t.Helper()
		var out strings.Builder
		p := program{args: append([]string{"cluster", "settings", "--url=" + server.URL}, args...), stdout: &out, stderr: &out}
		if code := p.run(t.Context()); code != exitOK {
			t.Fatalf("exit code %d: %s", code, &out)
		}
		return out.String()
	}
	want := "varve: note: only this node's retention and downsampling are compared; ask each node for its own\n" +
		"retention.policies  - keep: 1w tenant: \"a\"\nretention.time      1y  not counted: 30d on n2\n"
	if got := run(); got != want {
		t.Errorf("it says\n%s\nwant\n%s", got, want)
	}
	if out := run("--apply"); !applied || !strings.Contains(out, "all nodes obey") || !strings.HasSuffix(out, "go tomorrow.\nwarning: nobody makes them\n") {
		t.Errorf("applied %t: %s", applied, out)
	}
}
