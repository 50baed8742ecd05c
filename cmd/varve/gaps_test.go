package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/transfer"
)

func TestOnlySomeGapsChangeTheExitCode(t *testing.T) {
	for header, want := range map[string]int{
		"cause=cut;state=away": 0, "cause=recording;state=away": 0, "cause=restore;state=lost": 0, "cause=refill;state=lost": 0,
		"cause=refill;state=filling": 1, "cause=takeover;state=away": 1, "cause=shard;state=away": 1, "cause=damage;state=lost": 1,
		"cause=detour;state=away": 0,
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.Contains(header, "cause=cut") || r.Header.Get(gap.Header) == gap.Await { // Only such a read learns of a brief lag.
				w.Header().Set(gap.Header, header)
			}
			fmt.Fprint(w, `{"status":"success","data":{"resultType":"scalar","result":[1,"1"]}}`)
		}))
		t.Cleanup(server.Close)
		for _, command := range []string{"query 1", "export"} {
			for flag, want := range map[string]int{"": want, "--gaps=deny": 1, "--gaps=no": 2} {
				if code, _, said := ask(t, strings.Fields(command+" --url="+server.URL+" "+flag)...); code != want {
					t.Errorf("%s %s with %s: exit code %d, want %d: %s", command, flag, header, code, want, said)
				}
			}
		}
		if notice := gap.Parse(header)[0].Notice().Error(); transfer.Incomplete(notice) {
			t.Errorf("the notice %q counts as missing data", notice)
		}
	}
}

func TestAStrictQueryFailsAtGapsThatAreNotListed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"status":"success","data":{"resultType":"scalar","result":[1,"1"]},"warnings":[%q]}`, gap.Unlisted)
	}))
	defer server.Close()
	for want, flag := range []string{"--gaps=allow", "--gaps=deny"} {
		if code, _, said := ask(t, "query", "1", "--url="+server.URL, flag); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", flag, code, want, said)
		}
	}
}

func TestGapsListsAndDecides(t *testing.T) {
	const one = `{"id":"ab","cause":"cut","state":"lost","accepted":true,"min":0,"max":9007199254740991,` +
		`"matchers":"{region!=\"eu\"}","names":["a\nforged"],"text":"us\u001b is silent","advice":"Wait."}`
	routes := http.NewServeMux()
	for route, data := range map[string]string{
		"GET /api/v1/gaps": `{"gaps":[` + one + `]}`, "POST /api/v1/admin/gaps/ab/accept": one, "DELETE /api/v1/admin/gaps/ab": one,
	} {
		routes.HandleFunc(route, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"status":"success","data":%s}`, data) })
	}
	server := httptest.NewServer(routes)
	defer server.Close()
	for command, want := range map[string]string{
		"gaps": "0 ab  lost (accepted)  since 1970-01-01T00:00:00Z\n", "gaps --json": `0 {"gaps"`, "gaps accept ab": "0 The gap counts as lost",
		"gaps forget ab": "0 The gap is pending again", "gaps forget": "2 ", "gaps forget cd": "1 ", "gaps ab": "2 ",
	} {
		code, out, _ := ask(t, strings.Fields(command+" --url="+server.URL)...)
		if got := fmt.Sprint(code, " ", out); !strings.HasPrefix(got, want) || strings.Contains(out, "\x1b") || strings.Contains(out, "\nforged") {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}
