//go:build e2e

package e2e

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// fullPipe returns a pipe that takes no more bytes until somebody reads it.
func fullPipe(t *testing.T) (r, w *os.File) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	for written := 1; written > 0; {
		_ = w.SetWriteDeadline(time.Now().Add(100 * time.Millisecond)) // Pipes have deadlines.
		written, _ = w.Write(bytes.Repeat([]byte("\n"), 1<<20))
	}
	return r, w
}

// startWithLog starts varve with log as its standard error, and closes that file in this process.
func startWithLog(t *testing.T, log *os.File, arguments ...string) *exec.Cmd {
	cmd := processtest.Command(t.Context(), processtest.Binary(t), arguments...)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	log.Close()
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // It may have ended.
	return cmd
}

func wantExit(t *testing.T, cmd *exec.Cmd, code int) {
	t.Helper()
	defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != code {
		t.Fatalf("the server ended with %v, want the code %d", err, code)
	}
}

func TestABlockedOrClosedLogHoldsUpNothing(t *testing.T) {
	t.Parallel()
	for _, state := range []string{"full", "closed"} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			r, w := fullPipe(t)
			if state == "closed" {
				r.Close()
			}
			hook, folder := newWebhook(t), t.TempDir()
			hook.offline.Store(true) // The notifier logs before it tries again.
			saveFile(t, folder, "rules.yml", "groups: [{name: g, interval: 1s, rules: [{alert: Always, expr: vector(1)}]}]")
			settings := saveFile(t, folder, "varve.yml", "rule_files: [rules.yml]")
			n := processtest.NewNode(t, "--config.file="+settings, "--alertmanager.config.file="+hook.config())
			server, api := startWithLog(t, w, n.Arguments()...), endpoint{t, n.URL()}
			wait(t, "a failed notification", func() bool { return hook.dropped.Load() > 0 })
			hook.offline.Store(false)
			hook.await("firing", "Always")
			api.post("/write", "text/plain", []byte("a bad line")).want(t, "a write that is logged", http.StatusBadRequest)

			lostNone := strings.Contains(string(api.get("/metrics").body), "varve_server_lost_log_lines_total 0\n")
			if lostNone != (state == "full") {
				t.Errorf("the counter of lost lines is 0: %v", lostNone)
			}
			if err := server.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			wantExit(t, server, 0)
		})
	}
}

func TestTheLastErrorWaitsForASlowLog(t *testing.T) {
	t.Parallel()
	r, w := fullPipe(t)
	noFolder := saveFile(t, t.TempDir(), "file", "")
	server := startWithLog(t, w, "serve", "--storage.path="+noFolder+"/data", "--http.listen=127.0.0.1:0")
	time.Sleep(time.Second)
	text, err := io.ReadAll(r)
	if log := strings.TrimSpace(string(text)); err != nil || !strings.Contains(log, "varve starts") || !strings.Contains(log, "\nvarve: ") {
		t.Errorf("%v, and the log is %q", err, log)
	}
	wantExit(t, server, 1)
}
