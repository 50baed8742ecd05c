package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// keysAt runs varve kv, checks the exit code and that the output has each part, and returns stdout.
type keysAt struct {
	t   *testing.T
	url string
}

func (k keysAt) want(code int, line string, parts ...string) string {
	k.t.Helper()
	var out, errs strings.Builder
	p := program{args: strings.Fields("kv " + line + " --url=" + k.url), stdout: &out, stderr: &errs}
	got, stdout, stderr := p.run(k.t.Context()), out.String(), errs.String()
	if got != code {
		k.t.Fatalf("kv %s: exit code %d, want %d: %.500s", line, got, code, stderr)
	}
	for _, part := range parts {
		if !strings.Contains(stdout+stderr, part) {
			k.t.Errorf("kv %s: %.800s lacks %q", line, stdout+stderr, part)
		}
	}
	return stdout
}

func (k keysAt) file(content string) string {
	path := filepath.Join(k.t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		k.t.Fatal(err)
	}
	return path
}

func TestKV(t *testing.T) {
	url := serveVarve(t)
	t.Run("keys", func(t *testing.T) { kvKeys(keysAt{t, url}) })
	t.Run("export and import", func(t *testing.T) { kvRoundTrip(keysAt{t, url}) })
	t.Run("bad lines", func(t *testing.T) { kvBadLines(keysAt{t, url}) })
	t.Run("copies", func(t *testing.T) { kvCopies(keysAt{t, url}) })
}

func kvCopies(k keysAt) {
	k.want(exitOK, "declare users copies=3")
	k.want(exitFailed, "declare users w=3", "a declaration gives the whole policy, and this one leaves out copies=3")
	k.want(exitOK, "put users 1 Ada --w=1")
	for _, line := range []string{"get users 1 --r", "scan users --r", "export users --r", "put users 2 x --w", "delete users 2 --w"} {
		k.want(exitOK, line+"=1")
		k.want(exitFailed, line+"=4", "use 1 to 3")
		k.want(exitUsage, line+"=0", "use 1 or more")
	}
	if table := k.want(exitOK, "spaces --table"); !strings.Contains(strings.Join(strings.Fields(table), " "), "users crdt 1 4") {
		k.t.Errorf("the table lacks the size:\n%s", table)
	}
	k.want(exitOK, "export usres", "no such keyspace")
}

func TestKVWarnsOfConcurrentAndStaleValues(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Varve-Concurrent", "2")
		w.Header().Set("X-Varve-Stale", "9s")
		_, _ = io.WriteString(w, `{"rows":[{"key":"a","value":"1","concurrent":2}]}`)
	}))
	defer server.Close()
	k := keysAt{t, server.URL}
	if value := k.want(exitOK, "get carts a", "hides 2: GET /kv/v1/carts/a?versions=all"); strings.Contains(value, "hides") {
		t.Errorf("the warning is in the value: %s", value)
	}
	k.want(exitOK, "scan carts --values", "2 concurrent values", "may be 9s old")
	k.want(exitFailed, "export carts", "2 concurrent values", "may be 9s old")
}

func kvKeys(k keysAt) {
	k.want(exitFailed, "watch config", "watch")
	k.want(exitFailed, "declare config watch=true engine=memory", "watch", "engine")
	k.want(exitOK, "declare config watch=true watch-age=2h", "watch_age=2h")
	tag := strings.Trim(k.want(exitOK, "put config db/../host?# one --if-absent"), "\"\n")
	k.want(exitFailed, "put config db/../host?# two --if-absent", "412")
	k.want(exitOK, "put config db/../host?# two --if-match="+tag)
	k.want(exitUsage, "put config db/../host?# three --if-match=", "--if-match is empty")
	k.want(exitUsage, "delete config db/../host?# --if-match=", "--if-match is empty")
	k.want(exitOK, "put undeclared k x --content-type=text/csv", "warning: the content type is not stored")
	k.want(exitOK, "put undeclared k x --ttl=", "warning: --ttl is empty")
	k.want(exitOK, "put config other x")
	if value, names := k.want(exitOK, "get config db/../host?#"), k.want(exitOK, "scan config db/"); value != "two" || names != "db/../host?#\n" {
		k.t.Errorf("got %q and %q", value, names)
	}
	k.want(exitOK, "delete config other")
	k.want(exitFailed, "get config other", "no such key")
	k.want(exitUsage, "get config", "KEYSPACE KEY")

	ctx, stop := context.WithCancel(k.t.Context())
	defer stop()
	events := &stopAfter{lines: 2, stop: stop}
	p := program{args: []string{"kv", "watch", "config", "other", "--after=oldest", "--url=" + k.url}, stdout: events, stderr: io.Discard}
	if code := p.run(ctx); code != exitOK || !strings.Contains(events.String(), `"op":"delete"`) {
		k.t.Errorf("watch: exit code %d, %s", code, events)
	}
	k.want(exitOK, "spaces", "config durability=always engine=disk watch=true")
	k.want(exitUsage, "drop config", "--yes")
	k.want(exitOK, "drop config --yes")
	k.want(exitFailed, "get config db/../host?#")
}

type stopAfter struct {
	bytes.Buffer
	lines int
	stop  func()
}

func (s *stopAfter) Write(line []byte) (int, error) {
	if s.lines--; s.lines == 0 {
		s.stop()
	}
	return s.Buffer.Write(line)
}

func kvRoundTrip(k keysAt) {
	large := make([]byte, 2<<20+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	lines := `{"key64":"AP8=","value64":"/w==","content_type":"a/b"}` + "\n" + `{"key":"empty","value64":""}` + "\n"
	for i := range 2500 {
		lines += fmt.Sprintf(`{"key":"k%d","value":"<%d>"}`+"\n", i, i)
	}
	k.want(exitOK, "declare from value_max=1GiB")
	k.want(exitOK, "declare to value_max=1GiB")
	k.want(exitOK, "import from "+k.file(lines), "2502 keys stored")
	k.want(exitOK, "put from large --content-type=image/png --file="+k.file(string(large)))
	exported := k.want(exitOK, "export from", "2503 keys", `"content_type":"a/b"`, `"content_type":"image/png"`)
	k.want(exitOK, "import to "+k.file(exported), "2503 keys stored")
	if k.want(exitOK, "export to") != exported || k.want(exitOK, "get to large") != string(large) {
		k.t.Error("the copy differs")
	}
	cut := exported[:strings.LastIndex(exported, `{"part64"`)] + `{"key":"next","value":"v"}`
	k.want(exitOK, "declare cut value_max=1GiB")
	k.want(exitFailed, "import cut "+k.file(cut), "2503 keys stored", "line 2503: the parts of the value end 5 bytes early")
	k.want(exitFailed, "get cut large", "no such key")
}

func kvBadLines(k keysAt) {
	k.want(exitFailed, "import lines "+k.file("\ufeff"+strings.Join([]string{
		`{"key":"a","value":"first"}`, ``, `{"key":"b","value":{"n": 1},"ttl":"1h"}`, `{"key":"","value":"v"}`, `not json`,
		`{"key":"c","value":"v","ttl":"soon"}`, `{"key":"a","value":"second"}`, `{"key":"d","value":"v","expires":"2001-01-01T00:00:00Z"}`,
		`{"key":"e","valeu":"v"}`, `{"key":"f","value":"v","expires":"2099-01-01T00:00:00Z"}`,
	}, "\r\n")), "4 keys stored, 1 expired, 4 lines refused", "line 4: ", "line 5: ", "line 6: ", "line 9: ")
	k.want(exitOK, "scan lines --values", `"value":"second"`, `"value":"{\"n\": 1}"`, `"expires":"209`)
	k.want(exitFailed, "import array "+k.file("\ufeff[\r\n"+`{"key":"a","value":1},`+"\r\n"+`{"kye":"b"}, {"key":"c","value":"v"}]`),
		"2 keys stored, 0 expired, 1 line refused", "line 3: ", "the fields are key, key64")
	k.want(exitFailed, "import no,name "+k.file("{}"), "no name for a keyspace")
}
