package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestAnImportTellsOfRulesThatHaveNotWaited(t *testing.T) {
	address := serveVarve(t)
	parsed, _ := url.Parse(address)
	round := time.Now().Add(-5 * time.Second)
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(parsed))
	routes.HandleFunc("/api/v1/gaps/import", http.NotFound) // as behind a proxy that lacks the route
	routes.HandleFunc("GET /api/v1/rules", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"data":{"groups":[{"interval":3600,"lastEvaluation":%q,`, round.Format(time.RFC3339Nano))
		fmt.Fprint(w, `"rules":[{"name":"total","query":"sum(rate(load[1d])) + sum({__name__=~'load_.+'}) + sum({job='a'})"}]}]}}`)
	})
	older := httptest.NewServer(routes)
	defer older.Close()
	old := fmt.Sprintln(" 1", time.Now().Add(-time.Hour).UnixMilli())
	for line, warns := range map[string]bool{
		"load" + old: true, "load 1\n": false, "other" + old: false,
		fmt.Sprintln("load 1", round.UnixMilli()): true, fmt.Sprintln("load 1", round.UnixMilli()+1): false,
		"load_5" + old: true, `loads{job="a"}` + old: true, `loads{job="b"}` + old: false,
	} {
		if out, err := importInto(t, line, "--url="+older.URL, "text", "-"); err != nil || strings.Contains(out, "total reads load") != warns {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
	for flag, warns := range map[string]bool{"--gap": true, "--gap=false": false, "--url=" + address: false} {
		out, err := importInto(t, "", "--url="+older.URL, flag, "--start=-2h", "victoria-metrics", address)
		if err != nil || strings.Contains(out, "recordings may not have waited") != warns {
			t.Errorf("%s: %v: %s", flag, err, out)
		}
	}
}

func TestAnImportTellsOfRulesThatItCannotJudge(t *testing.T) {
	parsed, _ := url.Parse(serveVarve(t))
	for want, c := range map[string]struct {
		status  int
		listing string
	}{
		"did not list its rules": {http.StatusForbidden, ""},
		"server has relabelled":  {http.StatusOK, `"relabels":true`},
		"rules of other regions": {http.StatusOK, `"regions":true`},
	} {
		routes := http.NewServeMux()
		routes.Handle("/", httputil.NewSingleHostReverseProxy(parsed))
		routes.HandleFunc("/api/v1/gaps/import", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"data":{%s}}`, c.listing) })
		routes.HandleFunc("/api/v1/rules", func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			fmt.Fprint(w, `{"data":{"groups":[{"rules":[{"name":"total","query":"sum(other)"}]}]}}`)
		})
		server := httptest.NewServer(routes)
		t.Cleanup(server.Close)
		out, err := importInto(t, fmt.Sprintln("load 1", time.Now().Add(-time.Hour).UnixMilli()), "--url="+server.URL, "--json", "text", "-")
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v: %s", want, err, out)
		}
	}
}
