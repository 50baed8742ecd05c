package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/server/config"
)

// user runs commands with an environment and an input, in a pipe or at a terminal.
type user struct {
	t      *testing.T
	env    []string
	stdin  string
	screen terminal.Size
}

func (u user) typing(text string) user {
	u.stdin = text
	return u
}

func (u user) atTerminal() user {
	u.screen = terminal.Size{Columns: 80, Rows: 24, Terminal: true}
	return u
}

// want runs a line, checks the exit code and that the output has each part, and returns stdout.
func (u user) want(code int, line string, parts ...string) string {
	u.t.Helper()
	var out, errs strings.Builder
	p := program{args: shellWords(line), env: u.env, stdin: strings.NewReader(u.stdin), stdout: &out, stderr: &errs, screen: u.screen}
	p.readFile = os.ReadFile
	got := p.run(u.t.Context())
	all := strings.Join(strings.Fields(out.String()+errs.String()), " ")
	if got != code || strings.Contains(all, "s3cret") || strings.Contains(all, "\x1b") {
		u.t.Fatalf("%s: exit code %d, want %d: %.1500s", line, got, code, all)
	}
	for _, part := range parts {
		if !strings.Contains(all, part) {
			u.t.Errorf("%s: %.1500s lacks %q", line, all, part)
		}
	}
	return out.String()
}

func TestTheEnvironmentNamesTheServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := r.Header.Get("Authorization")
		if name, password, ok := r.BasicAuth(); ok {
			who = name + ":" + password
		}
		fmt.Fprintf(w, "ready for [%s] [%s]", strings.ReplaceAll(who, "s3cret", "env"), r.Header.Get("X-Scope-OrgID"))
	}))
	defer server.Close()
	file, host := keysAt{t: t}.file("file\n"), strings.TrimPrefix(server.URL, "http://")
	for _, c := range []struct {
		env, flags string
		code       int
		want       string
	}{
		{"VARVE_TENANT=a VARVE_AUTH_USER=", "", exitOK, "[] [a]"},
		{"VARVE_TENANT=a VARVE_URL=ftp://x", "--tenant=b --url=" + host, exitOK, "[] [b]"},
		{"VARVE_AUTH_TOKEN=s3cret", "", exitOK, "[Bearer env]"},
		{"VARVE_AUTH_TOKEN_FILE=" + file, "", exitOK, "[Bearer file]"},
		{"VARVE_AUTH_TOKEN=s3cret", "--auth.token-file=" + file, exitOK, "[Bearer file]"},
		{"VARVE_AUTH_TOKEN=s3cret", "--auth.user=bob --auth.password-file=" + file, exitOK, "[bob:file]"},
		{"VARVE_AUTH_TOKEN=s3cret", "--url=bob:flag@" + host, exitOK, "[bob:flag]"},
		{"VARVE_AUTH_USER=al VARVE_AUTH_PASSWORD=s3cret", "--auth.user=bob", exitOK, "[bob:env]"},
		{"VARVE_AUTH_USER=al VARVE_AUTH_PASSWORD=s3cret", "--auth.password-file=" + file, exitOK, "[al:file]"},
		{"VARVE_AUTH_USER=al VARVE_AUTH_PASSWORD=s3cret", "--auth.token-file=" + file, exitOK, "[Bearer file]"},
		{"VARVE_URL=al:s3cret@" + host, "", exitOK, "[al:env]"},
		{"VARVE_URL=al:s3cret@" + host, "--url=" + host, exitOK, "[] []"},
		{"VARVE_URL=al:s3cret@" + host, "--auth.token-file=" + file, exitOK, "[Bearer file]"},
		{"VARVE_URL=al:s3cret@" + host, "--help", exitOK, "(default http://127.0.0.1:7480)"},
		{"VARVE_URL=ftp://al:s3cret@x", "", exitUsage, "VARVE_URL: write it as"},
		{"VARVE_AUTH_PASSWORD=s3cret", "", exitUsage, "the environment has VARVE_AUTH_PASSWORD"},
	} {
		user{t: t, env: strings.Fields("VARVE_URL=" + host + " " + c.env)}.want(c.code, "health "+c.flags, c.want)
	}
}

func TestEveryClientReadsTheEnvironment(t *testing.T) {
	p := program{env: []string{"VARVE_URL=n1:1/"}}
	for _, name := range config.ClientNames() {
		if strings.HasPrefix(name, "tls.") || name == "tenant" || name == "auth.token-file" {
			p.env = append(p.env, config.EnvName(name)+"=x")
		}
	}
	walk(p.rootCommand(), func(cmd *cobra.Command) {
		address, want := cmd.Flags().Lookup("url"), "http://n1:1"
		if address == nil {
			return
		}
		if cmd.CommandPath() == "varve bench ingest" {
			want += "/api/v1/write"
		}
		if err := p.readEnvironment(cmd, nil); err != nil || address.Value.String() != want || cmd.Flag("tenant").Value.String() != "x" {
			t.Errorf("%s asks %s: %v", cmd.CommandPath(), address.Value, err)
		}
	})
}

func TestHelpListsEverythingOnceAndFits(t *testing.T) {
	head := regexp.MustCompile(`\n  (?:-., )?--(\S+)`)
	walk(new(program).rootCommand(), func(cmd *cobra.Command) {
		help, listed := helpText(cmd, 80), map[string]int{}
		for _, m := range head.FindAllStringSubmatch(help, -1) {
			listed[m[1]]++
		}
		for _, child := range cmd.Commands() {
			if !strings.Contains(help, "\n  "+child.CommandPath()+" ") {
				t.Errorf("the help of %s lacks %s", cmd.CommandPath(), child.Name())
			}
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if n := listed[f.Name]; n != 1 && !f.Hidden {
				t.Errorf("the help of %s has --%s %d times", cmd.CommandPath(), f.Name, n)
			}
		})
		for line := range strings.SplitSeq(help, "\n") {
			isExample := strings.HasPrefix(line, "  varve ") && cmd.HasParent() && strings.Contains(cmd.Long, line)
			if readable.Width(line) > 80 && !isExample {
				t.Errorf("the help of %s has the line %q", cmd.CommandPath(), line)
			}
		}
	})
	u := user{t: t}
	_, last, _ := strings.Cut(helpText(new(program).serveCommand(), 80), "\nCommon flags:")
	if len(head.FindAllString(last, -1)) != len(commonSettings) {
		t.Errorf("the help of varve serve does not end with the common flags: %s", last)
	}
	u.want(exitOK, "--help", "Protect data: varve backup")
	u.want(exitUsage, "serve --retention=30d", "did you mean retention.time?")
	u.want(exitUsage, "topic publsih", "did you mean publish?")
	u.want(exitUsage, "kv ls", "did you mean scan?")
	u.want(exitUsage, "get config k", "did you mean kv get?")
	u.want(exitUsage, "status --token=x", "did you mean --auth.token-file?")
}

func TestTheProductHasOneDescription(t *testing.T) {
	for _, path := range []string{"README.md", "contrib/varve.service", "contrib/helm/varve/Chart.yaml", "contrib/release/main.go"} {
		if text, err := os.ReadFile(root + "/" + path); err != nil || !strings.Contains(strings.ToLower(string(text)), description) {
			t.Errorf("%s lacks %q: %v", path, description, err)
		}
	}
}

func TestClientsOfAServer(t *testing.T) {
	env := []string{"VARVE_URL=" + serveVarve(t)}
	t.Run("documents", func(t *testing.T) { useDocuments(user{t: t, env: env}) })
	t.Run("topics", func(t *testing.T) { useTopics(user{t: t, env: env}) })
	t.Run("a slow pipe", func(t *testing.T) { publishSlowly(user{t: t, env: env}) })
	t.Run("keyspaces", func(t *testing.T) {
		u := user{t: t, env: env}
		u.want(exitOK, "kv declare config watch=true")
		u.typing("v").want(exitOK, "kv put config k")
		u.want(exitOK, "kv scan confgi", `no such keyspace "confgi" (did you mean config?)`)
		u.atTerminal().want(exitOK, "kv spaces", "KEYSPACE ENGINE KEYS SIZE POLICY config disk 1 2 B", "watch_bytes=64MiB")
		u.typing("v\u202e").want(exitOK, "kv put marks k\u009b")
		for _, line := range []string{"kv scan marks --values", "kv export marks"} {
			u.atTerminal().want(exitOK, line, `"key":"k\u009b","value":"v\u202e"`)
			u.want(exitOK, line, "\"key\":\"k\u009b\",\"value\":\"v\u202e\"")
		}
	})
}

func useDocuments(u user) {
	typed := `{"_id":{"$oid":"65f000000000000000000001"},"a":{"$numberLong":"1"},"b":{"$numberDouble":"2.0"},` +
		`"c":{"$numberDecimal":"0.10"},"d":{"$date":{"$numberLong":"-1"}},"e":{"$binary":{"base64":"/w==","subType":"00"}},"f":null}` + "\n"
	u.typing(typed).want(exitOK, "docs import from", "1 document inserted")
	u.typing(u.want(exitOK, "docs export from")).want(exitOK, "docs import to")
	if got := u.want(exitOK, "docs export to"); got != typed {
		u.t.Errorf("the copy is %s", got)
	}
	u.typing(typed+"{}\n").want(exitFailed, "docs import to", "line 1: ", "1 document inserted, 0 replaced, 1 refused")
	u.typing(typed).want(exitOK, "docs import to --upsert", "1 replaced")

	table := "_id;name\n"
	for i := range findPage + 5 {
		table += fmt.Sprintf("%d;\u202en%d\n", i, i)
	}
	u.typing(table).want(exitOK, "docs import many", "name:string", "1,005 documents inserted")
	for flags, want := range map[string]int{"": 1005, "--skip=2": 1003, "--limit=1001": 1001, "'{_id: {$lt: 3}}'": 3} {
		if got := strings.Count(u.want(exitOK, "docs find many "+flags), "\n"); got != want {
			u.t.Errorf("find %s: %d documents, want %d", flags, got, want)
		}
	}
	u.atTerminal().want(exitOK, "docs find many --sort=-_id", `{"_id":1004,"name":"\u202en1004"}`, "the first 20")
	u.want(exitOK, "docs explain many '{_id: 7}'", "index scan of _id_", "returned 1 document")
	u.want(exitOK, "docs collections", "default.many 1,005")
	for _, command := range []string{"find", "explain", "export"} {
		u.want(exitFailed, "docs "+command+" mnay", "mnay")
	}
}

func useTopics(u user) {
	id := strings.TrimSpace(u.want(exitOK, "topic publish a/b first --field=trace=t1"))
	u.typing("\ufeffone\r\n \r\n\xff\r\nlast").want(exitOK, "topic publish a/b", "3 messages published")
	u.typing("x\n\x1by\n").want(exitOK, "topic publish a/b --format=whole")
	const all = " --after=start --follow=false"
	u.atTerminal().want(exitOK, "topic tail a/b"+all, `first trace="t1"`, `x\n\x1by\n`)
	if got := u.want(exitOK, "topic tail a/b --format=raw --limit=3 --after="+id); got != "one\n\xff\nlast\n" {
		u.t.Errorf("got %q", got)
	}
	u.typing(u.want(exitOK, "topic tail a/b"+all)).want(exitOK, "topic publish copy --format=json", "5 messages")
	u.want(exitOK, "topic tail copy"+all, `"data":"first","fields":{"trace":"t1"}`, `"data64":"/w=="`)
	u.typing(`{"data":"a"}`+"\n"+`{"dta":"b"}`).want(exitFailed, "topic publish copy --format=json", "1 message published", "line 2: ")
	u.typing("a\n"+strings.Repeat("b", 2<<20)+"\nc\n").want(exitFailed, "topic publish long", "1 message published", "from line 2 on")
	u.want(exitFailed, "topic tail none", "there is no topic")

	request, _ := http.NewRequest(http.MethodPut, strings.TrimPrefix(u.env[0], "VARVE_URL=")+"/kv/topics/copy/groups/billing", nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		u.t.Fatal(err)
	}
	response.Body.Close()
	u.want(exitOK, "topic list", "a/b 5 ", " billing 6 0")
}

// publishSlowly expects a line to reach a tail while its pipe is still open.
func publishSlowly(u user) {
	id := strings.TrimSpace(u.want(exitOK, "topic publish slow first"))
	ctx, interrupt := context.WithCancel(u.t.Context())
	var publishing sync.WaitGroup
	defer publishing.Wait()
	defer interrupt()
	r, w := io.Pipe()
	defer w.Close()
	p := program{args: []string{"topic", "publish", "slow"}, env: u.env, stdin: r, stdout: io.Discard, stderr: io.Discard}
	publishing.Go(func() { p.run(ctx) })
	fmt.Fprint(w, "second\nthi")
	u.want(exitOK, "topic tail slow --limit=1 --after="+id, `"second"`)
	interrupt()
	publishing.Wait()
	if got := u.want(exitOK, "topic tail slow --after=start --follow=false --format=raw"); got != "first\nsecond\n" {
		u.t.Errorf("after an interruption the topic has %q", got)
	}
}

// scripted answers each request with the next reply, which begins with its status.
func scripted(t *testing.T, replies ...string) (u user, asked func() []string) {
	var mu sync.Mutex
	var seen []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		status, reply := 0, replies[min(len(seen), len(replies)-1)]
		seen = append(seen, r.URL.RequestURI())
		_, _ = fmt.Sscan(reply, &status)
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Varve-Damaged", "2")
		w.Header().Set("Varve-Omitted", "indexes")
		w.WriteHeader(status)
		fmt.Fprint(w, reply[4:])
	}))
	t.Cleanup(server.Close)
	return user{t: t, env: []string{"VARVE_URL=" + server.URL}}, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
}

func TestLossesAreReported(t *testing.T) {
	u, asked := scripted(t, `200 {"messages":[],"next":"5-0"}`, `503 {"error":"no leader"}`,
		`200 {"messages":[{"id":"9-0","data":"x"}],"next":"9-0","missed":true}`)
	u.want(exitFailed, "topic tail a --limit=1", "connecting again: no leader", "removed before they were read", `"9-0"`)
	if got := asked(); !strings.HasSuffix(got[0], "after=end&back=10") || !strings.HasSuffix(got[2], "after=5-0") {
		t.Errorf("asked for %q", got)
	}
	u, asked = scripted(t, `503 {"error":"no leader"}`)
	u.typing("a\nb\n").want(exitFailed, "topic publish a", "lines 1 to 2 may be published")
	if len(asked()) != 1 {
		t.Errorf("a publish was repeated: %q", asked())
	}
	u, _ = scripted(t, `200 {}`)
	u.want(exitFailed, "docs export a", "damaged documents were left out: 2", "before an import: indexes")
	u, _ = scripted(t, `503 {"error":"full","inserted":2000,"stopped_at_line":2001}`)
	u.want(exitFailed, "docs import a", "2,000 documents inserted", "stopped at line 2001: full")
}

func TestAnEmptyResultIsExplained(t *testing.T) {
	const empty = `200 {"status":"success","data":{"resultType":"vector","result":[]}}`
	u, _ := scripted(t, empty, `200 {"data":{"findings":[{"text":"No \u001b.","corrections":[{"text":"Use b","query":"b{c='d'}","end":5}]}]}}`)
	if out := u.want(exitOK, "query a", `varve: No \x1b.`, `varve query 'b{c='\''d'\''}' --time=5`); out != "(no series)\n" {
		t.Errorf("a script gets %q", out)
	}
	u, _ = scripted(t, empty, `200 {"data":{"findings":[{"text":"No.","corrections":[{"text":"Use b","query":"b"}]}]}}`)
	u.want(exitOK, "query a --time=2020-06-15", "varve query b --time=2020-06-")
	u, _ = scripted(t, empty, "404 not found")
	u.want(exitOK, "query up", "varve query varve_build_info")
}
