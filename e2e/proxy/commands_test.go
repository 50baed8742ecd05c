//go:build e2e && linux

package proxy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

// step is a line of testdata/commands.txt.
type step struct{ kind, line, text string }

func script(t *testing.T) (steps []step) {
	t.Helper()
	text, err := os.ReadFile("testdata/commands.txt")
	check(t, err)
	for line := range strings.Lines(string(text)) {
		if line == "\n" || line[0] == '#' {
			continue
		}
		kind, rest, _ := strings.Cut(line, " ")
		command, printed, _ := strings.Cut(rest, " | ")
		steps = append(steps, step{kind, strings.TrimSpace(command), strings.TrimSpace(printed)})
	}
	return steps
}

func (s step) run(in shell) outcome {
	in.t.Helper()
	switch s.kind {
	case "fails":
		return in.want(1, s.text, s.line).steady()
	case "judges":
		const exitProblem = 3
		got := in.run(s.line)
		if answered := got.code == 0 || got.code == exitProblem; !answered || !strings.Contains(got.stdout, s.text) {
			in.t.Errorf("varve %s: want %q, got %v", s.line, s.text, got)
		}
		return outcome{}
	case "varies":
		in.want(0, s.text, s.line)
		return outcome{}
	}
	return in.want(0, s.text, s.line).steady()
}

func TestTheScriptHasEachClientCommand(t *testing.T) {
	t.Parallel()
	s, steps := newShell(t, ""), script(t)
	s.want(0, "", "man .")
	pages, err := filepath.Glob(filepath.Join(s.dir, "varve-*.1"))
	check(t, err)
	clients := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		check(t, err)
		if !strings.Contains(strings.ReplaceAll(string(text), `\-`, "-"), "--url") {
			continue
		}
		clients++
		name := strings.TrimSuffix(filepath.Base(page), ".1")
		runsIt := func(s step) bool {
			return strings.HasPrefix(strings.ReplaceAll("varve "+s.line+" ", " ", "-"), name+"-")
		}
		if !slices.ContainsFunc(steps, runsIt) {
			t.Errorf("%s has the flag --url, so it needs a line in testdata/commands.txt", name)
		}
	}
	if clients < 50 {
		t.Errorf("only %d man pages name the flag --url", clients)
	}
}

// Each way has a server of its own, so the later commands show whether the earlier ones have written.
func TestCommandsAreTheSameThroughAProxy(t *testing.T) {
	t.Parallel()
	steps, direct := script(t), newShell(t, startNode(t).URL())
	var wanted []outcome
	for _, s := range steps {
		wanted = append(wanted, s.run(direct))
	}
	for name, start := range map[string]func(*testing.T, *processtest.Node) string{
		"nginx": func(t *testing.T, n *processtest.Node) string {
			return nginx(t, nginxGzip+replace(t, recipe(t, "nginx", n), "location /", "location /varve/")) + prefix
		},
		"caddy": func(t *testing.T, n *processtest.Node) string {
			return caddy(t, replace(t, recipe(t, "caddyfile", n), "reverse_proxy", "reverse_proxy /varve/*")) + prefix
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			proxied := newShell(t, start(t, startNode(t)))
			for i, s := range steps {
				if got := s.run(proxied); got != wanted[i] {
					t.Errorf("varve %s: %v\nwithout the proxy: %v", s.line, got, wanted[i])
				}
			}
		})
	}
}

func TestNoCommandTakesAProxyForTheServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ server, told string }{
		"login page": {`default_type text/html; return 200 "<html><title>Sign in</title></html>";`, "whether a proxy asks for a login"},
		"redirect":   {`location / { return 302 /login; } location = /login { return 200 "{}"; }`, "URL/login"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := newShell(t, nginx(t, c.server))
			for _, s := range script(t) {
				if s.kind == "fails" { // These cost time, and share their clients with the others.
					continue
				}
				got := in.run(s.line)
				printed := got.stdout + got.stderr
				if got.code == 0 || !strings.Contains(printed, c.told) || strings.Contains(printed, "<html") {
					t.Errorf("varve %s: want a failure with %q, got %v", s.line, c.told, got)
				}
			}
		})
	}
}

func TestALoginPageNeedNotBeHTML(t *testing.T) {
	t.Parallel()
	s := newShell(t, nginx(t, `return 200 "Please sign in";`))
	for _, line := range []string{"health --timeout=1m", "export", "docs export a", "kv put a b c", "kv delete a b", "kv drop a --yes", "kv watch a"} {
		s.want(1, "whether a proxy asks for a login", line)
	}
}

func TestRedirectsToTheServer(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	keeping := newShell(t, nginx(t, "return 308 "+n.URL()+"$request_uri;"))
	keeping.want(0, "2 keys stored", "kv import config keys.jsonl")
	keeping.want(1, n.URL(), "kv get config a --tenant=team")

	moved := newShell(t, nginx(t, "return 301 "+n.URL()+"$request_uri;"))
	for _, write := range []string{
		"kv put config a other", "kv delete config a", "kv import config keys.jsonl", "kv drop config --yes",
		"kv declare config watch=true", "docs import users users.jsonl", "import jsonl samples.jsonl",
	} {
		moved.want(1, "redirected to "+n.URL(), write)
	}
	moved.want(0, "first", "kv get config a")
	moved.want(0, "ready", "health --timeout=1m")

	withoutParameters := newShell(t, nginx(t, "return 301 "+n.URL()+"$uri;"))
	withoutParameters.want(1, "redirected", "kv scan config b")
}

func TestAProxysLimitIsNamed(t *testing.T) {
	t.Parallel()
	s := newShell(t, nginx(t, "client_max_body_size 16;"+plain(startNode(t))))
	s.want(1, "raise client_max_body_size", "import jsonl samples.jsonl")
	s.want(1, "raise client_max_body_size", "docs import users users.jsonl")
	s.want(0, "2 keys stored", "kv import config keys.jsonl") // It halves its batches.
}
