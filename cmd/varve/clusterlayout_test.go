package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestLayoutShowsItsPlanAndAsks(t *testing.T) {
	const answer = `{"tenants": [{"tenant": "blog", "layout": {"whole": true}, "shard": 3}], "layout": {"tenant": "shop", "known": true,
		"from": {"whole": true}, "to": {"by": ["job"]}, "holders": [2], "crowd": {"series": 9, "largest": 4, "labels": "{job=\"a\"}"}}}`
	var sent atomic.Value
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && !r.URL.Query().Has("dry_run") {
			sent.Store(r.URL.RawQuery)
		}
		fmt.Fprintf(w, `{"status": "success", "data": %s}`, answer)
	}))
	defer node.Close()
	for _, c := range []struct {
		args       string
		code       int
		sent, says string
	}{
		{"", exitOK, "", "blog         whole   3\n(any other)  split"},
		{"shop --split --by=job", exitUsage, "", "say --yes"},
		{"shop --split --by=job --dry-run --yes", exitOK, "", `{job="a"}, with 4 of 9 series`},
		{"shop --split --by=job --yes", exitOK, "by=job&layout=split&tenant=shop", "also need shard 2"},
		{"shop --split --by=job --by=pod --yes", exitOK, "by=job%2Cpod&layout=split&tenant=shop", "also need shard 2"},
		{"--new-tenants --whole --yes", exitOK, "layout=whole&new_tenants=true", "new tenants are"},
		{"--whole", exitUsage, "", "name either a tenant"},
		{"shop --by=job", exitUsage, "", "--by goes with --split"},
	} {
		sent.Store("")
		code, stdout, stderr := ask(t, strings.Fields("cluster layout "+c.args+" --url="+node.URL)...)
		if code != c.code || sent.Load() != c.sent || !strings.Contains(stdout+stderr, c.says) {
			t.Errorf("%q exits with %d, and has sent %q:\n%s%s", c.args, code, sent.Load(), stdout, stderr)
		}
	}
}
