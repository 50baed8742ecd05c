package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClusterCompare(t *testing.T) {
	differences := ""
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost || r.URL.Path != "/api/v1/admin/cluster/compare" {
			t.Errorf("%s %s", r.Method, r.URL)
		}
		fmt.Fprintf(w, `{"status":"success","data":{"nodes":["n1","n3"],"missing":[],"compared":7,"waiting":1,"differences":[%s],
"keys":{"nodes":["n1"],"spans":2}}}`, differences)
	}))
	defer server.Close()
	run := func(want int) string {
		t.Helper()
		var out strings.Builder
		p := program{args: []string{"cluster", "compare", "--url=" + server.URL}, stdout: &out, stderr: &out}
		if code := p.run(t.Context()); code != want {
			t.Errorf("exit code %d: %s", code, &out)
		}
		return out.String()
	}
	const equal = "compared with n1, n3: 7 partitions, 1 more cannot be compared yet\n"
	const keys = "keys compared on n1: 2 spans\n"
	if got := run(exitOK); got != equal+keys {
		t.Errorf("it says %s", got)
	}
	differences = `{"tenantName":"default","tenant":0,"start":1893369600000,"digests":{"n1":"a","n2":"b","n3":"a"},"outvoted":["n2"]}`
	if got := run(exitFailed); got != equal+"tenant default, partition of 2029-12-31T00:00:00Z: nodes differ, n2 has other samples than the others\n"+keys+"varve: nodes have different samples\n" {
		t.Errorf("it says %s", got)
	}
}

func TestClusterCompareReportsKeys(t *testing.T) {
	for _, c := range []struct {
		keys, says string
		code       int
	}{
		{`{"nodes":["n1","n2"],"spans":7,"absent":{"n3":"its disk is full"}}`, "keys compared on n1, n2: 7 spans\nkeys of n3 not compared: its disk is full\n", exitOK},
		{`{"skipped":"n3 runs an older version"}`, "keys not compared: n3 runs an older version\n", exitOK},
		{`{"absent":{"n3":"it lags"}}`, "it lags\nthe comparison is incomplete", exitOK},
		{`{"unread":{"n2":1}}`, "n2 cannot read 1 span:", exitFailed},
		{`{"differences":[{"holds":"memory keyspaces","lower":"Uw==","outvoted":["n2"]}]}`, `memory keyspaces, from "S": nodes differ, n2 is outvoted`, exitFailed},
		{`{"differences":[{"holds":"memory keyspaces","lower":"Uw=="}]}`, "no majority agrees", exitFailed},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"status":"success","data":{"keys":%s}}`, c.keys)
		}))
		var out strings.Builder
		p := program{args: []string{"cluster", "compare", "--url=" + server.URL}, stdout: &out, stderr: &out}
		if code := p.run(t.Context()); code != c.code || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: exit code %d: %s", c.keys, code, &out)
		}
		server.Close()
	}
}
