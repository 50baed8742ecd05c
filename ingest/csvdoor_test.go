package ingest

import (
	"strings"
	"testing"
)

func TestCSVImport(t *testing.T) {
	const uri = "/api/v1/import/csv?format=1:time:unix_s,2:label:room,3:metric:temperature&extra_label=site=x"
	bothWays(t, Options{Now: clockAt(7000)}, func(t *testing.T, d *fixture) {
		want := "{__name__=\"temperature\", room=\"a\", site=\"x\"} 1700000000000 21\n{__name__=\"temperature\", room=\"b\", site=\"x\"} 1700000000000 22\n"
		for how, body := range savedText(t, "time,room,temperature\n1700000000,a,21\n1700000000,\"b\",22\n") {
			resp := d.ask(t, "POST", uri, body)
			if got := d.stored(); resp.StatusCode() != 204 || got != want {
				t.Errorf("%s: %v\nstored %s, want %s", how, resp, got, want)
			}
		}
		resp := d.ask(t, "POST", uri, []byte("1,a,1\n2,\"b,2\n3,c,3\n4,d,x\n5,e\n\n6,f,6\n"))
		words := "could not read 3 lines: line 2: malformed row: extraneous or missing \" in quoted-field; line 4: malformed row: column 3: \"x\" is no number; line 5: "
		want = "{__name__=\"temperature\", room=\"a\", site=\"x\"} 1000 1\n{__name__=\"temperature\", room=\"c\", site=\"x\"} 3000 3\n{__name__=\"temperature\", room=\"f\", site=\"x\"} 6000 6\n"
		if got := d.stored(); resp.StatusCode() != 400 || !strings.HasPrefix(string(resp.Body()), words) || got != want {
			t.Errorf("%v\nstored %s, want %s", resp, got, want)
		}
		// A second stray quotation mark closes the first.
		resp = d.ask(t, "POST", uri, []byte("1700000001,\"a,1\n1700000002,b,2\n1700000003,c\",3\n"))
		want = "{__name__=\"temperature\", room=\"b\", site=\"x\"} 1700000002000 2\n"
		if got := d.stored(); !strings.HasPrefix(string(resp.Body()), "could not read 2 lines: line 1: ") || got != want {
			t.Errorf("%v\nstored %s, want %s", resp, got, want)
		}
		for _, query := range []string{"", "?format=1:metric", "?format=1:label:a", "?format=1:metric:m&extra_label=x", "?format=1:metric:m&timestamp=x"} {
			if resp := d.ask(t, "POST", "/api/v1/import/csv"+query, []byte("1\n")); resp.StatusCode() != 400 || len(resp.Body()) == 0 {
				t.Errorf("%s: %v", query, resp)
			}
		}
	})
}

func TestACSVBodyThatStoresNothingIsRefused(t *testing.T) {
	const room, timed = "1:label:room,2:metric:t", "1:time:unix_s,2:metric:t"
	bothWays(t, Options{Now: clockAt(7000)}, func(t *testing.T, d *fixture) {
		for _, c := range []struct{ format, body, want string }{
			{room, `cellar,"12,5"`, `"12,5" is no number`},
			{room, "cellar,12.5 C", `"12.5 C" is no number`},
			{room, "cellar,error\n\n", `"error" is no number, and no row follows`},
			{timed, "time,t1799099732,12.5", "--data-binary"},
			{timed, "1799099732,12.51799099792,13", "--data-binary"},
			{"1:time:rfc3339,2:metric:t", "2024-01-31T10:45:00Z,12.52024-01-31T10:46:00Z,13", "--data-binary"},
		} {
			resp := d.ask(t, "POST", "/api/v1/import/csv?format="+c.format, []byte(c.body))
			if got := d.stored(); resp.StatusCode() != 400 || !strings.Contains(string(resp.Body()), c.want) || got != "" {
				t.Errorf("%s: %v\nstored %s", c.body, resp, got)
			}
		}
		for _, body := range []string{"", "time,t\n1700000000,1", "1700000000,12.50000000001,ignored"} {
			if resp := d.ask(t, "POST", "/api/v1/import/csv?format="+timed, []byte(body)); resp.StatusCode() != 204 {
				t.Errorf("%s: %v", body, resp)
			}
		}
	})
}
