package main

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
)

// ask runs a command that asks a server.
func ask(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	p := program{args: args, stdout: &out, stderr: &errs, readFile: os.ReadFile}
	code = p.run(t.Context())
	return code, out.String(), errs.String()
}

// TestRangesIncludeTheirEnd looks at what a server is asked for days.
func TestRangesIncludeTheirEnd(t *testing.T) {
	address, asked := apiServer(t, 200, map[string]string{"/api/v1/query_range": rangeReply})
	for args, want := range map[string]string{
		"--start=2025-10-01 --end=2025-10-01": "end=1759363199.999&query=up&start=1759276800",
		"--start=202509 --end=2025-09":        "end=1759276799.999&query=up&start=1756684800",
		"--start=yesterday --end=08:00":       "end=1759996800&query=up&start=1759881600",
	} {
		if _, _, err := askVarve(t, append(strings.Fields(args), "up", "--step=1d", "--url="+address)...); err != nil {
			t.Errorf("%s: %v", args, err)
		} else if got := (*asked)[len(*asked)-1]; got != "/api/v1/query_range?"+want+"&step=86400" {
			t.Errorf("%s: asked %s, want %s", args, got, want)
		}
	}
}

// TestErrorsAreShownAsText lets a server answer with commands to a terminal.
func TestErrorsAreShownAsText(t *testing.T) {
	const hostile = "\x1b[2K\x1b]0;x\a\u202e"
	for _, body := range []string{hostile, `{"status":"error","errorType":"x","error":"\u001b[2K\u001b]0;x\u0007\u202e"}`} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			w.Write([]byte(body))
		}))
		for _, command := range []string{"query up", "health", "retention --dry-run", "export --match=up"} {
			code, out, errs := ask(t, append(strings.Fields(command), "--url="+server.URL)...)
			if code != exitFailed || strings.ContainsAny(out+errs, "\x1b\a\u202e") {
				t.Errorf("varve %s: exit %d, %q %q", command, code, out, errs)
			}
		}
		server.Close()
	}
}

func TestEveryFormatIsTextOnATerminalAndUnchangedInAPipe(t *testing.T) {
	const label = `"a\u001b]0;T\u0007` + "\u009b\u202e" + `"`
	address, _ := apiServer(t, 200, map[string]string{
		"/api/v1/query":  `{"status":"success","data":{"resultType":"vector","result":[{"metric":{"l":` + label + `},"value":[1,"1"]}]}}`,
		"/api/v1/export": `{"metric":{"l":` + label + `},"values":[1],"timestamps":[1]}` + "\n",
	})
	for _, command := range []string{"query up --format=csv", "query up --format=json", "export --match=up"} {
		for _, onTerminal := range []bool{true, false} {
			var out, errs strings.Builder
			p := program{args: append(strings.Fields(command), "--url="+address), stdout: &out, stderr: &errs, readFile: os.ReadFile}
			p.screen.Terminal = onTerminal
			p.run(t.Context())
			escaped := strings.Contains(out.String(), `\u009b\u202e`)
			if escaped != onTerminal || strings.ContainsAny(out.String(), "\x1b\a\u009b\u202e") == onTerminal {
				t.Errorf("varve %s, on a terminal: %t: %q %s", command, onTerminal, &out, &errs)
			}
		}
	}
}

// TestPasswordsInAddresses expects them to be sent, and never to be shown.
func TestPasswordsInAddresses(t *testing.T) {
	user, password := "", ""
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		user, password, _ = r.BasicAuth()
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	host := strings.TrimPrefix(server.URL, "http://")
	for _, up := range []bool{true, false} {
		for _, command := range []string{"query up", "health", "retention --dry-run", "export --match=up", "bench query up --count=1", "bench ingest --series=1 --samples=1 --retries=0", "backup --to=" + t.TempDir()} {
			user, password = "", ""
			_, out, errs := ask(t, append(strings.Fields(command), "--url=http://alice:s%23cret@"+host)...)
			if strings.Contains(out+errs, "cret") || errs == "" {
				t.Errorf("varve %s shows %s%s", command, out, errs)
			}
			if up && (user != "alice" || password != "s#cret") && !strings.HasPrefix(command, "backup") {
				t.Errorf("varve %s sent %q, %q", command, user, password)
			}
		}
		server.Close()
	}
}

// TestBenchShowsText lets a server answer a load generator with commands to a terminal.
func TestBenchShowsText(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "\x1b[2K\u202e", http.StatusBadRequest)
	}))
	defer server.Close()
	for _, args := range []string{"query up --count=1 --warmup=0", "ingest --series=1 --samples=1 --retries=0"} {
		var out strings.Builder
		err := execute(t.Context(), benchCommand(&out), append(strings.Fields(args), "--url=http://alice:secret@"+strings.TrimPrefix(server.URL, "http://")), &out)
		if text := out.String(); strings.ContainsAny(text, "\x1b\u202e") || strings.Contains(text, "secret") || !strings.Contains(text, `\x1b[2K`) {
			t.Errorf("bench %s: %v, %q", args, err, text)
		}
	}
}

// TestSchemesAreMixedUp speaks HTTP to a port with TLS, and TLS to one without.
func TestSchemesAreMixedUp(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	// A listener that ends the connection, as Varve's does.
	secure, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, nil }})
	if err != nil {
		t.Fatal(err)
	}
	defer secure.Close()
	go func() {
		for {
			conn, err := secure.Accept()
			if err != nil {
				return
			}
			_ = conn.(*tls.Conn).Handshake()
			_ = conn.Close()
		}
	}()
	for address, want := range map[string]string{
		"http://" + secure.Addr().String():                   "write https://" + secure.Addr().String(),
		strings.Replace(plain.URL, "http://", "https://", 1): "write " + plain.URL,
		"http://127.0.0.1:1":                                 "is a server running there?",
	} {
		for _, command := range []string{"query up", "health", "retention --dry-run"} {
			if code, _, errs := ask(t, append(strings.Fields(command), "--url="+address)...); code != exitFailed || !strings.Contains(errs, want) {
				t.Errorf("varve %s --url=%s: exit %d, %s", command, address, code, errs)
			}
		}
	}
}

// TestSourcesAreCompleted names servers to import from as people do.
func TestSourcesAreCompleted(t *testing.T) {
	for _, c := range []struct{ kind, text, want, login string }{
		{"remote-read", "127.0.0.1:7480", "http://127.0.0.1:7480/api/v1/read", ""},
		{"remote-read", "https://prometheus/", "https://prometheus/api/v1/read", ""},
		{"remote-read", "http://prometheus:9090/prometheus/api/v1/read?a=b", "http://prometheus:9090/prometheus/api/v1/read?a=b", ""},
		{"victoria-metrics", "victoria:8428", "http://victoria:8428", ""},
		{"victoria-metrics", "http://alice:secret@victoria:8428/", "http://victoria:8428/", "Basic YWxpY2U6c2VjcmV0"},
	} {
		header := http.Header{}
		got, err := sourceAddress(c.text, c.kind, header)
		if err != nil || got != c.want || header.Get("Authorization") != c.login {
			t.Errorf("%s is %s, %v with %v, want %s", c.text, got, err, header, c.want)
		}
	}
	if _, err := sourceAddress("ftp://alice:secret@host", "remote-read", nil); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v", err)
	}
	f, err := filterOf(nil, "2026-12-01", "2026-12-31", time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	if err != nil || f.End.Format(time.RFC3339Nano) != "2026-12-31T23:59:59.999Z" {
		t.Errorf("the range ends at %s, %v", f.End, err)
	}
}
