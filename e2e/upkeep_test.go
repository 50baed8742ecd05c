//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"golang.org/x/sys/unix"

	"github.com/varve-db/varve/e2e/processtest"
)

// secrets are files with the tokens of a server, and the file that names them to it.
type secrets struct{ admin, reader, config string }

func newSecrets(t testing.TB) secrets {
	t.Helper()
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	return secrets{
		admin: file("admin", "e2e-admin-0123456789abcdef\n"), reader: file("reader", "e2e-reader-0123456789abcdef\n"),
		config: file("web.yml", `tokens:
  - {name: admin, token_file: admin, scopes: [read, write, admin]}
  - {name: reader, token_file: reader, scopes: [read]}
`),
	}
}

const adminHeader = "Bearer e2e-admin-0123456789abcdef"

// writeDays stores a sample of a metric in each of the last days, flushed.
func (n *node) writeDays(metric string, days int) {
	n.t.Helper()
	s := prompb.TimeSeries{Labels: labelsOf(metric)}
	for day := range days {
		s.Samples = append(s.Samples, prompb.Sample{Timestamp: time.Now().Add(-time.Duration(days-1-day) * 24 * time.Hour).UnixMilli(), Value: float64(day)})
	}
	body, err := encodeWrite([]prompb.TimeSeries{s})
	if err != nil {
		n.t.Fatal(err)
	}
	n.post("/api/v1/write", writeV1Type, body, "Content-Encoding", "snappy", "Authorization", adminHeader).want(n.t, "remote write", 204)
	n.post("/api/v1/admin/tsdb/flush", "", nil, "Authorization", adminHeader).want(n.t, "flush", 204)
}

// count asks how many samples of a metric there are.
func (n *node) count(metric string) string {
	n.t.Helper()
	query := fmt.Sprintf("query=sum(count_over_time(%s[80d]))", metric)
	r := n.post("/api/v1/query", formType, []byte(query), "Authorization", adminHeader).want(n.t, "query", 200)
	_, after, _ := strings.Cut(string(r.body), `"value":[`)
	_, after, _ = strings.Cut(after, `,"`)
	value, _, _ := strings.Cut(after, `"`)
	return value
}

// TestRetentionCommand asks a server, and then its folder, what retention would remove.
func TestRetentionCommand(t *testing.T) {
	t.Parallel()
	s := newSecrets(t)
	file := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	own := file("own.yml", "retention:\n  policies:\n    - {match: e2e_short, keep: 30d}\n")
	planned := file("planned.yml", "retention:\n  policies:\n    - {match: e2e_short, keep: 10d}\n")
	n := newNode(t, "--web.config.file="+s.config)
	n.writeDays("e2e_short", 40)
	n.writeDays("e2e_long", 40)
	n.stopGracefully()
	n.Flags = append(n.Flags, "--config.file="+own)
	n.restart()
	ask := func(args ...string) outcome {
		return varve(t, append([]string{"retention", "--dry-run"}, args...)...)
	}
	at, signed := "--url="+n.url, "--auth.token-file="+s.admin
	ask(at).want(t, "without a token", 1, "credentials are needed")
	ask(at, "--auth.token-file="+s.reader).want(t, "with the token of a reader", 1, "admin")
	// Of 40 days the last 30 stay: 10 go, or 9.
	ask(at, signed).want(t, "by the server's policies", 0, "keep", "30d", "e2e_short", "(all others)")
	var report struct {
		Policies []struct{ Partitions, Samples int }
	}
	expect := func(what string, o outcome, short int) {
		t.Helper()
		o.want(t, what, 0)
		report.Policies = nil
		unmarshal(t, []byte(o.stdout), &report)
		if len(report.Policies) != 2 || report.Policies[1].Samples != 0 {
			t.Fatalf("%s: %+v", what, report)
		}
		if p := report.Policies[0]; p.Samples < short-1 || p.Samples > short || p.Partitions != p.Samples {
			t.Errorf("%s: %d samples in %d partitions go, want %d", what, p.Samples, p.Partitions, short)
		}
	}
	expect("the server's policies", ask(at, signed, "--json"), 10)
	expect("those of a file", ask(at, signed, "--json", "--config.file="+planned), 30)
	ask(at, signed, "--config.file="+file("wrong.yml", "retention.policies: [{keep: 0}]\n")).want(t, "a mistake", 2, "keeps nothing")
	if short, long := n.count("e2e_short"), n.count("e2e_long"); long != "40" || short != "30" && short != "31" {
		t.Errorf("after the questions there are %s and %s samples", short, long)
	}
	n.stopGracefully()
	folder := "--storage.path=" + n.Folder
	expect("a folder, by the policies of a file", ask(folder, "--json", "--config.file="+planned), 30)
	ask(folder).want(t, "a folder, by the defaults", 0, "90d")
	ask("--storage.path="+filepath.Join(t.TempDir(), "none")).want(t, "no folder", 1, "open data folder")
}

// TestBackupCommand backs up a server that asks for a token, watching the progress as a
// person does, and starts a server on what is restored.
func TestBackupCommand(t *testing.T) {
	t.Parallel()
	s := newSecrets(t)
	n := newNode(t, "--web.config.file="+s.config)
	n.writeDays("e2e_backed_up", 20)
	repository, from := filepath.Join(t.TempDir(), "backups"), filepath.Join(t.TempDir(), "restored")
	to := "--to=" + repository
	server := []string{"backup", to, "--storage.path=" + n.Folder, "--url=" + n.url}
	varve(t, server...).want(t, "without a token", 1, "401")
	o, screen := onTerminal(t, append(server, "--auth.token-file="+s.admin)...)
	o.want(t, "backup", 0, "backup   ", "copied   ")
	if !strings.Contains(screen, "backed up 100 % of ") {
		t.Errorf("the terminal shows %q", screen)
	}
	first, _, _ := strings.Cut(varve(t, "backup", to, "--list").stdout, " ")
	n.writeDays("e2e_backed_up_later", 20)
	o, _ = onTerminal(t, append(server, "--auth.token-file="+s.admin, "--json")...)
	var report struct{ Files, CopiedFiles int }
	unmarshal(t, []byte(o.stdout), &report)
	if report.CopiedFiles == 0 || report.CopiedFiles >= report.Files {
		t.Errorf("the second backup: %+v", report)
	}
	list := varve(t, "backup", to, "--list")
	if list.want(t, "list", 0); strings.Count(list.stdout, "\n") != 2 || !strings.HasPrefix(list.stdout, first) {
		t.Errorf("list: %s", list.stdout)
	}
	varve(t, "backup", to, "--verify=latest").want(t, "verify", 0)
	o, screen = onTerminal(t, "restore", "--from="+repository, "--storage.path="+from, "--backup="+first)
	if o.want(t, "restore", 0); !strings.Contains(screen, "restored 100 % of ") {
		t.Errorf("the terminal shows %q", screen)
	}
	varve(t, "restore", "--from="+repository, "--storage.path="+from).want(t, "restore into a store", 1, from)
	n.stopGracefully()
	n.Folder = from
	n.restart()
	if got, later := n.count("e2e_backed_up"), n.count("e2e_backed_up_later"); got != "20" || later != "" {
		t.Errorf("the restored server has %q and %q samples", got, later)
	}
}

// onTerminal runs the program with its messages on a terminal, and returns what that
// shows.
func onTerminal(t testing.TB, args ...string) (o outcome, screen string) {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("there are no terminals here: %v", err)
	}
	defer master.Close()
	fd := int(master.Fd())
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	slave, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	shown := make(chan string)
	go func() {
		text, _ := io.ReadAll(master) // ends with an error when nobody has it open
		shown <- string(text)
	}()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := processtest.Command(ctx, processtest.Binary(t), args...)
	cmd.Stderr = slave
	out, err := cmd.Output()
	slave.Close()
	screen = <-shown
	if err != nil {
		t.Logf("%v: %v", args, err)
	}
	return outcome{cmd.ProcessState.ExitCode(), string(out), screen}, screen
}
