package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestArchiveListsAndAsksBeforeItChanges(t *testing.T) {
	const days = `[{"state":"unlisted","tenant":"a","start":0,"end":172800000,"days":2,"store":"ab","host":"n1\u001b"}]`
	var changes atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data := `{"to":"s3://m","ranges":` + days + `,"objects":{"replaced":["s3://m/old"]},"lifecycle":{"Rules":[{"ID":"raw"}]}}`
		if r.Method == http.MethodPost {
			data = fmt.Sprintf(`{"added":%s,"objects":[%q]}`, days, r.FormValue("end"))
		}
		if r.FormValue("dry_run") == "false" {
			changes.Add(1)
		}
		fmt.Fprintf(w, `{"status":"success","data":%s}`, data)
	}))
	defer server.Close()
	for command, want := range map[string]string{
		"list": "1970-01-01 to 1970-01-02", "list --replaced": "exit 0 s3://m/old\n", "list --lifecycle": `exit 0 {"Rules":[{"ID":"raw"`,
		"attach --dry-run --yes": "store ab on n1", "attach --yes": "The catalog has changed.", "forget --end=2026 --yes": "exit 2",
		"forget --start=2026-03-01 --end=2026-03-02 --yes": "2026-03-02T23:59:59.999",
	} {
		code, out, _ := ask(t, strings.Fields("archive "+command+" --url="+server.URL)...)
		if got := fmt.Sprint("exit ", code, " ", out); !strings.Contains(got, want) || strings.Contains(out, "\x1b") {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
	if changes.Load() != 2 {
		t.Errorf("%d changes", changes.Load())
	}
}

func TestArchiveDeleteShowsItsSeriesBeforeItAsks(t *testing.T) {
	for archive, want := range map[string]string{
		`{"days":3,"bytes":9}`:               "samples     700",
		`{"days":3,"uncounted":"some lack"}`: "samples     at least 700",
		`{}`:                                 "does not count the archived days",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasSuffix(r.URL.Path, "/preview") {
				t.Errorf("the command calls %s", r.URL)
			}
			fmt.Fprintf(w, `{"data":{"series":2,"samples":700,"firstSeries":[{"user":"4711"}],"archivedBefore":5,"archive":%s}}`, archive)
		}))
		defer server.Close()
		for flags, exit := range map[string]int{"": 2, "--dry-run --yes": 0} {
			code, out, _ := ask(t, strings.Fields("archive delete --match=m "+flags+" --url="+server.URL)...)
			if code != exit || !strings.Contains(out, want) || !strings.Contains(out, `{user="4711"}`) {
				t.Errorf("%s with %q: exit %d, %s", archive, flags, code, out)
			}
		}
	}
}

func TestArchiveCommandsSendATenantOnlyToItsRoutes(t *testing.T) {
	for _, admin := range []bool{true, false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			allowed := admin && r.Header.Get("X-Scope-OrgID") == ""
			if strings.HasSuffix(r.URL.Path, "/delete") || strings.HasSuffix(r.URL.Path, "/forget") {
				allowed = r.Header.Get("X-Scope-OrgID") == "shop"
			}
			data := `{}`
			if r.Method == http.MethodGet {
				data = `{"to":"s3://m","clock":"doubted","objects":{"replaced":["s3://m/old"]}}`
			}
			if !allowed {
				http.Error(w, `{"status":"error","error":"not for this tenant"}`, http.StatusForbidden)
				return
			}
			fmt.Fprintf(w, `{"status":"success","data":%s}`, data)
		}))
		defer server.Close()
		commands := map[string]string{"delete --match=m --yes": "Ask an administrator", "forget --start=2026 --end=2026": "no day"}
		if admin {
			commands = map[string]string{"delete --match=m --yes": "s3://m/old", "list": "doubted", "attach": "all tenants"}
		}
		for command, want := range commands {
			code, out, notes := ask(t, strings.Fields("archive "+command+" --tenant=shop --url="+server.URL)...)
			if code != 0 || !strings.Contains(out+notes, want) {
				t.Errorf("%s: exit %d, %s%s", command, code, out, notes)
			}
		}
	}
}
