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
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(parsed))
	routes.HandleFunc("/api/v1/gaps/import", http.NotFound) // as in release 0.3.0
	routes.HandleFunc("GET /api/v1/rules", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"data":{"groups":[{"rules":[{"name":"total","query":"sum(rate(load[1d])) + sum({__name__=~'load_.+'}) + sum({job='a'})"}]}]}}`)
	})
	older := httptest.NewServer(routes)
	defer older.Close()
	old := fmt.Sprintln(" 1", time.Now().Add(-time.Hour).UnixMilli())
	for line, warns := range map[string]bool{
		"load" + old: true, "load 1\n": false, "other" + old: false,
		"load_5" + old: true, `loads{job="a"}` + old: true, `loads{job="b"}` + old: false,
	} {
		if out, err := importInto(t, line, "--url="+older.URL, "text", "-"); err != nil || strings.Contains(out, "total reads load") != warns {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
	for flag, warns := range map[string]bool{"--gap": true, "--gap=false": false, "--url=" + address: false} {
		out, err := importInto(t, "", "--url="+older.URL, flag, "--start=-2h", "victoria-metrics", address)
		if err != nil || strings.Contains(out, "rules did not wait") != warns {
			t.Errorf("%s: %v: %s", flag, err, out)
		}
	}
}
