package main

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

const processArguments = "TEST_SERVE_ARGUMENTS"

// serveInProcess runs the calling test again as varve serve. The process waits in its start until
// the test writes to the pipe that is its configuration file.
func serveInProcess(t *testing.T) (cmd *exec.Cmd, file string, log *bufio.Scanner) {
	if arguments := os.Getenv(processArguments); arguments != "" {
		if err := syscall.Setrlimit(syscall.RLIMIT_CORE, &syscall.Rlimit{}); err != nil {
			t.Fatal(err)
		}
		os.Args = strings.Split(arguments, "\n")
		main()
	}
	file = filepath.Join(t.TempDir(), "varve.yml")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd = exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = []string{processArguments + "=varve\nserve\n--http.listen=127.0.0.1:0\n--storage.path=" + t.TempDir() + "\n--config.file=" + file}
	out, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	return cmd, file, bufio.NewScanner(out)
}

// signalDuringStart sends a signal while the process reads its file. Later it reads another content.
func signalDuringStart(t *testing.T, cmd *exec.Cmd, file string, signal os.Signal) {
	pipe, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(os.Remove(file), os.WriteFile(file, []byte("log: {level: debug}\n"), 0o600), cmd.Process.Signal(signal), pipe.Close())
	if err != nil {
		t.Fatal(err)
	}
}

// endOf reads the rest of the log and tells how the process has ended.
func endOf(cmd *exec.Cmd, log *bufio.Scanner) string {
	for log.Scan() {
		continue
	}
	_ = cmd.Wait() // the state says it
	return cmd.ProcessState.String()
}

func TestHangupDuringTheStartReloads(t *testing.T) {
	cmd, file, log := serveInProcess(t)
	signalDuringStart(t, cmd, file, syscall.SIGHUP)
	reloaded := false
	for !reloaded && log.Scan() {
		reloaded = strings.Contains(log.Text(), "setting changed")
	}
	err := cmd.Process.Signal(syscall.SIGTERM)
	if end := endOf(cmd, log); err != nil || !reloaded || end != "exit status 0" {
		t.Errorf("reloaded: %t; %s, %v", reloaded, end, err)
	}
}

func TestStopDuringTheStartIsNoFailure(t *testing.T) {
	cmd, file, log := serveInProcess(t)
	signalDuringStart(t, cmd, file, syscall.SIGTERM)
	if end := endOf(cmd, log); end != "exit status 0" {
		t.Error(end)
	}
}

func TestCrashEndsDifferentlyFromWrongSettings(t *testing.T) {
	cmd, file, log := serveInProcess(t)
	pipe, err := os.OpenFile(file, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	err = cmd.Process.Signal(syscall.SIGQUIT) // the runtime ends it as it does a panic
	if end := endOf(cmd, log); err != nil || !strings.HasPrefix(end, "signal: aborted") {
		t.Errorf("%s, %v", end, err)
	}
}
