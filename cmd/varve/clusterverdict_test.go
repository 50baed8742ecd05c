package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClusterStatusExitCodes(t *testing.T) {
	const well = `{"complete":true,"groups":[{"name":"samples","leader":"a"}],"problems":[],"nodes":[
		{"name":"a","self":true,"state":"up","heard":"2030-01-01T00:00:09Z","lag":{"samples":0}},
		{"name":"b","state":"up","heard":"2030-01-01T00:00:08Z","lag":{"keyspaces":0}}]}`
	for _, c := range []struct {
		before, after, says string
		code                int
	}{
		{"", "", "", exitOK},
		{`"complete":true`, `"alone":true`, "", exitOK},
		{`[]`, `[{"node":"b","kind":"settings"},{"node":"a","kind":"udp"}]`, "", exitOK},
		{`[]`, `[{"node":"b","kind":"unready"}]`, "b has a problem (unready)", exitDegraded},
		{`"b","state":"up"`, `"b","state":"down"`, "b is down", exitDegraded},
		{`"b","state":"up"`, `"b","state":"up","unreachable":true`, "b has no connection with a leader", exitDegraded},
		{":08Z", ":02Z", "b is silent", exitDegraded},
		{`"keyspaces":0`, `"keyspaces":7`, "b is not known to have all data", exitDegraded},
		{`"leader":"a"`, `"leader":""`, "no leader of samples", exitNotServing},
		{`"complete":true`, `"complete":true,"notReady":"far behind"`, "far behind", exitNotServing},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"status":"success","data":%s}`, strings.Replace(well, c.before, c.after, 1))
		}))
		for _, format := range []string{"--json=false", "--json"} {
			if code, out, errs := ask(t, "cluster", "status", format, "--url="+s.URL); code != c.code || out == "" || !strings.Contains(errs, c.says) {
				t.Errorf("%s %s: exit %d, want %d; %s", c.after, format, code, c.code, errs)
			}
		}
		s.Close()
	}
}

func TestClusterSettingsShowDifferences(t *testing.T) {
	var out strings.Builder
	err := writeSettings(&out, []byte(`{"settings":{"retention.time":"1y"},"shared":{"topics.database":"0"},"nodes":[
		{"setting":"rule files","nodes":{"a":"variant 1","b":""},"odd":["a","b"]},
		{"setting":"topics.database","nodes":{"a":"0","b":"1"},"odd":["b"]}]}`))
	const want = `retention.time   1y
topics.database  0

DIFFERS          NODE  ITS VALUE
rule files       a     variant 1
rule files       b     none
topics.database  a     0
topics.database  b     1 (not counted)
`
	if err != nil || out.String() != want {
		t.Errorf("%v\n%s", err, &out)
	}
}
