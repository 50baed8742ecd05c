//go:build e2e

package mongo

import (
	"bytes"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const patience = 2 * time.Minute

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// command prepares a program in programs/. The server would take VARVE_ variables for settings.
func command(ctx context.Context, line ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VARVE_") })
	cmd.Dir, cmd.Env = "programs", append(cmd.Env, "CGO_ENABLED=0", "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

// run returns the output of a program that has to succeed.
func run(t *testing.T, line ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	defer cancel()
	output, err := command(ctx, line...).CombinedOutput()
	if err != nil {
		t.Fatalf("%q: %v\n%s", line, err, output)
	}
	return string(output)
}

func binary(t *testing.T) string {
	path := os.Getenv("VARVE_BINARY")
	if path == "" {
		path = filepath.Join(t.TempDir(), "varve")
		run(t, "go", "build", "-C", "../../..", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", path, "./cmd/varve")
	}
	return path
}

func freeAddress() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return listener.Addr().String()
}

type node struct {
	t           *testing.T
	line        []string
	mongo, http string
	process     *exec.Cmd
	log         bytes.Buffer
}

func startNode(t *testing.T, program string, flags ...string) *node {
	n := &node{t: t, mongo: freeAddress(), http: freeAddress()}
	n.line = append([]string{
		program, "serve", "--storage.path=" + t.TempDir(), "--http.listen=" + n.http, "--mongo.listen=" + n.mongo, "--self-scrape.interval=0s",
	}, flags...)
	t.Cleanup(func() {
		if n.kill(); t.Failed() {
			t.Logf("%s wrote:\n%s", n.mongo, n.log.Bytes()[max(0, n.log.Len()-3000):])
		}
	})
	n.start()
	return n
}

// start does not wait: drivers do.
func (n *node) start() {
	n.process = command(n.t.Context(), n.line...)
	n.process.Stderr = &n.log
	if err := n.process.Start(); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) kill() {
	if n.process.Process != nil {
		_, _ = n.process.Process.Kill(), n.process.Wait() // it may have ended
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
