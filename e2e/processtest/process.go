//go:build linux

package processtest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Command prepares a program that dies with the test binary. It gets the environment without the
// VARVE_ variables of the tests, which the server would take for settings.
func Command(ctx context.Context, path string, arguments ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, arguments...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VARVE_") })
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// Process is a program that was started.
type Process struct {
	*exec.Cmd
	// Exited is closed when the process has ended. Err then says how.
	Exited chan struct{}
	Err    error

	log string // the path of its output
}

// Launch starts cmd. The caller takes care of its output and of its end.
func Launch(cmd *exec.Cmd) (*Process, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Cmd: cmd, Exited: make(chan struct{})}
	go func() {
		p.Err = cmd.Wait()
		close(p.Exited)
	}()
	return p, nil
}

// Start is StartCommand for a program that needs no other folder or environment.
func Start(t testing.TB, path string, arguments ...string) *Process {
	t.Helper()
	return StartCommand(t, Command(context.Background(), path, arguments...))
}

// StartCommand starts cmd and kills it when the test ends. A failed test logs its output.
func StartCommand(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	// A pipe would make Wait block for the children that outlive a killed process.
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = log.Close() }() // Only the process writes to it.
	cmd.Stdout = log
	cmd.Stderr = log
	p, err := Launch(cmd)
	if err != nil {
		t.Fatalf("start %s: %v", cmd.Path, err)
	}
	p.log = log.Name()
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%.200s (process %d) wrote:\n%s", cmd, p.Pid(), excerpt(p.Output()))
		}
	})
	return p
}

var crashLine = regexp.MustCompile(`(?m)^(fatal error|panic|SIGQUIT):`)

// excerpt returns the start of a crash report, or else the end of the output.
func excerpt(output string) string {
	const bytesMax = 8 << 10
	from := max(0, len(output)-bytesMax)
	if crash := crashLine.FindStringIndex(output); crash != nil {
		from = min(from, crash[0])
	}
	return output[from:min(from+bytesMax, len(output))]
}

// Pid returns the id of the process.
func (p *Process) Pid() int { return p.Process.Pid }

// Output returns what a process of StartCommand has written so far.
func (p *Process) Output() string {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.Exited:
		return true
	default:
		return false
	}
}

// Stop sends a signal, and reports whether the process ends within the time.
func (p *Process) Stop(signal syscall.Signal, within time.Duration) bool {
	_ = p.Process.Signal(signal) // It may have ended.
	select {
	case <-p.Exited:
		return true
	case <-time.After(within):
		return false
	}
}

// Kill ends the process at once, as kill -9 does.
func (p *Process) Kill() {
	_ = p.Process.Kill() // It may have ended.
	<-p.Exited
}
