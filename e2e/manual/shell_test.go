//go:build e2e && linux

package manual

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	pageTimeout   = 5 * time.Minute
	repeatTimeout = 90 * time.Second
	repeatPause   = 300 * time.Millisecond
)

// isolated runs a command without a network but its own loopback, and ends all that it started.
var isolated = []string{"unshare", "--user", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"}

// prelude makes the shell behave as a reader's terminal does. A server that the page starts in
// the foreground replaces the one before it, as if the reader had pressed Ctrl-C.
const prelude = `
ip link set lo up
echo no-progress-meter >"$HOME/.curlrc"
redis-cli() { if [ /dev/stdout -ef "$HOME/output" ]; then command redis-cli --no-raw "$@"; else command redis-cli "$@"; fi; }
stop_server() { if [ -n "$server_pid" ]; then kill "$server_pid"; wait "$server_pid"; server_pid=; fi 2>/dev/null; }
start_server() {
	stop_server
	: >"$HOME/server.log"
	eval "$1 >>'$HOME/server.log' 2>&1 &"
	server_pid=$!
	until grep -q 'msg=ready\|"msg":"ready"' "$HOME/server.log"; do
		kill -0 "$server_pid" 2>/dev/null || { cat "$HOME/server.log"; server_pid=; return 1; }
		sleep 0.05
	done
}
`

var (
	serves  = regexp.MustCompile(`(?m)^(\w+=\S+ )*varve serve\b`)
	comment = regexp.MustCompile(` +#[^'"\n]*$`)
)

func TestExamples(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), isolated[0], slices.Concat(isolated[1:], []string{"true"})...).CombinedOutput(); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatalf("the examples need user namespaces: %v: %s", err, out)
		}
		t.Skipf("the examples need user namespaces: %v: %s", err, out)
	}
	for _, page := range guides(t) {
		t.Run(strings.TrimSuffix(filepath.Base(page), ".md"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			steps, skipped, err := parse(string(text))
			if err != nil {
				t.Fatalf("%s: %v", page, err)
			}
			t.Logf("%d steps run, %d blocks are marked and skipped", len(steps), skipped)
			const day = 24 * time.Hour
			if left := time.Until(time.Now().Truncate(day).Add(day)); filepath.Base(page) == "COST.md" && left < time.Minute {
				time.Sleep(left) // The page's read counts only for its UTC day.
			}
			if len(steps) > 0 {
				follow(t, page, steps)
			}
		})
	}
}

// follow takes the steps of a page. Unless the page starts a server, a default one runs.
func follow(t *testing.T, page string, steps []step) {
	t.Helper()
	s := openShell(t, pageTimeout)
	if !slices.ContainsFunc(steps, func(st step) bool { return st.file == "" && startsServer(st.text) }) {
		steps = append([]step{{text: "varve serve"}}, steps...)
	}
	for _, st := range steps {
		if st.file != "" {
			s.write(filepath.Join("work", st.file), st.text)
			continue
		}
		got, ok := s.try(st)
		for deadline := time.Now().Add(repeatTimeout); !ok && st.repeats && time.Now().Before(deadline); {
			time.Sleep(repeatPause)
			got, ok = s.try(st)
		}
		if !ok {
			t.Errorf("%s:%d:\n$ %sthe page shows:\n%s\nit prints:\n%s", page, st.line, st.text, strings.Join(st.want, "\n"), got)
		}
	}
}

// startsServer also knows a function of the shell that starts one.
func startsServer(text string) bool {
	return serves.MatchString(text) || strings.Contains(text, "() { varve serve ")
}

// shell is a running bash. Its variables last from step to step.
type shell struct {
	t        *testing.T
	home     string
	commands io.Writer
	statuses *bufio.Scanner
}

func openShell(t *testing.T, timeout time.Duration) *shell {
	t.Helper()
	s := &shell{t: t, home: t.TempDir()}
	binary, err := filepath.Abs(os.Getenv("VARVE_BINARY"))
	if err != nil || os.Getenv("VARVE_BINARY") == "" {
		t.Fatal("VARVE_BINARY has to name the binary: use make e2e")
	}
	s.must(os.Mkdir(filepath.Join(s.home, "work"), 0o700))
	s.must(os.Symlink(binary, filepath.Join(s.home, "varve")))
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	bash := exec.CommandContext(ctx, isolated[0], slices.Concat(isolated[1:], []string{"bash"})...)
	bash.Dir = filepath.Join(s.home, "work")
	// Debian's python3 has Debian's client libraries. With keys, nothing looks for a cloud's.
	bash.Env = []string{
		"HOME=" + s.home, "PATH=" + s.home + ":/usr/bin:/usr/sbin:" + os.Getenv("PATH"), "TZ=UTC", "LANG=C.UTF-8",
		"AWS_ACCESS_KEY_ID=example", "AWS_SECRET_ACCESS_KEY=example",
	}
	commands, err := bash.StdinPipe()
	s.must(err)
	statuses, err := bash.StdoutPipe()
	s.must(err)
	s.commands = commands
	s.statuses = bufio.NewScanner(statuses)
	s.must(bash.Start())
	t.Cleanup(func() {
		_ = commands.Close() // The shell ends, and with it every process of its namespace.
		_ = bash.Wait()      // Its status is that of the last example.
		cancel()
	})
	s.run(prelude)
	return s
}

// try runs a step once. A command may fail only where the page shows what it says then.
func (s *shell) try(st step) (output string, ok bool) {
	command := comment.ReplaceAllString(strings.TrimSpace(st.text), "")
	switch {
	case st.script:
		output, ok = s.run("(set -e -o pipefail\n" + st.text + ")")
		return output, ok
	case strings.HasSuffix(command, "&") && len(st.want) == 0:
		return s.run("{ " + command + " } >>\"$HOME/background.log\" 2>&1")
	case serves.MatchString(command):
		output, ok = s.run("start_server '" + strings.ReplaceAll(command, "'", `'\''`) + "'")
		return output, ok && len(st.want) == 0 || !ok && len(st.want) > 0 && shows(st.want, output)
	}
	output, ok = s.run(st.text)
	return output, shows(st.want, output) && (ok || len(st.want) > 0)
}

// run returns what the commands print, and whether the last one succeeded.
func (s *shell) run(commands string) (output string, succeeded bool) {
	s.write("step", commands+"\n")
	_, err := fmt.Fprintln(s.commands, `rm -f "$HOME/output"; source "$HOME/step" </dev/null >>"$HOME/output" 2>&1; echo $?`)
	s.must(err)
	answered := s.statuses.Scan()
	text, err := os.ReadFile(filepath.Join(s.home, "output"))
	s.must(err)
	if !answered {
		s.t.Fatalf("the shell ended, or ran out of time, in:\n%s\n%s", commands, text)
	}
	return string(text), s.statuses.Text() == "0"
}

func (s *shell) write(name, text string) {
	s.must(os.WriteFile(filepath.Join(s.home, name), []byte(text), 0o600))
}

func (s *shell) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
