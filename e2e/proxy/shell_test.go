//go:build e2e && linux

package proxy

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// noon is the time of all samples. No other sample falls on its day.
var noon = time.Now().UTC().Truncate(24 * time.Hour).Add(-36 * time.Hour)

// outcome is what a user sees of a command.
type outcome struct {
	code           int
	stdout, stderr string
}

func (o outcome) String() string {
	return fmt.Sprintf("exit code %d, %d bytes\n%.1500s%s", o.code, len(o.stdout), o.stdout, o.stderr)
}

// shell runs commands against one address, in a directory with the files of testdata/files.
type shell struct {
	t        *testing.T
	url, dir string
}

func newShell(t *testing.T, url string) shell {
	t.Helper()
	s := shell{t, url, t.TempDir()}
	files, err := filepath.Glob("testdata/files/*")
	check(t, err)
	for _, path := range files {
		text, err := os.ReadFile(path)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(s.dir, filepath.Base(path)), []byte(s.expand(string(text))), 0o600))
	}
	return s
}

func (s shell) expand(text string) string {
	day := noon.Format(time.DateOnly)
	return strings.NewReplacer("$URL", s.url, "$NOON", fmt.Sprint(noon.Unix()), "$DAY", "--start="+day+" --end="+day).Replace(text)
}

// run runs a command whose arguments have no spaces. It interrupts a watch after its first line.
func (s shell) run(line string) outcome {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	cmd := processtest.Command(ctx, processtest.Binary(s.t), strings.Fields(s.expand(line))...)
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr, cmd.Env = s.dir, &stderr, []string{"VARVE_URL=" + s.url, "HOME=" + s.dir}
	pipe, err := cmd.StdoutPipe()
	check(s.t, err)
	check(s.t, cmd.Start())
	stdout := bufio.NewReader(pipe)
	first, err := stdout.ReadString('\n')
	if err == nil && strings.HasPrefix(line, "kv watch") {
		check(s.t, cmd.Process.Signal(os.Interrupt))
	}
	rest, err := io.ReadAll(stdout)
	check(s.t, err)
	if err := cmd.Wait(); ctx.Err() != nil {
		s.t.Fatalf("varve %s does not end: %v\n%s", line, err, &stderr)
	}
	local := strings.NewReplacer(s.url, "URL", s.dir, "DIR")
	return outcome{cmd.ProcessState.ExitCode(), local.Replace(first + string(rest)), local.Replace(stderr.String())}
}

// want runs a command that has to end with a code, and to print a text.
func (s shell) want(code int, text, line string) outcome {
	s.t.Helper()
	got := s.run(line)
	if got.code != code || !strings.Contains(got.stdout+got.stderr, text) {
		s.t.Errorf("varve %s: want the exit code %d and %q, got %v", line, code, text, got)
	}
	return got
}

// unsteady matches what differs between two direct runs too.
var unsteady = regexp.MustCompile(strings.Join([]string{
	`\b[0-9a-f]{12,}(-[0-9a-f]+)?`,             // tags and ids
	`\d{4}-\d\d-\d\d([T ]\d\d:\d\d[\d:.]*Z?)?`, // times
	`\b(\d+m)?[\d.]+ ?(ns|µs|ms|s)\b`,          // durations
	`[\d.]+ (KiB|B)\b`,                         // sizes on the disk
	`(?m:^ +took .*)`,                          // speeds
	`(?m:^\d+ keys stored\n)`,                  // progress on a slow machine
}, "|"))

// steady returns the outcome without times and ids. Long output is exported data, which has to be equal as it is.
func (o outcome) steady() outcome {
	if len(o.stdout) < 64<<10 {
		o.stdout = unsteady.ReplaceAllString(o.stdout, "")
	}
	o.stderr = unsteady.ReplaceAllString(o.stderr, "")
	return o
}
