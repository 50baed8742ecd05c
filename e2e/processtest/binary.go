//go:build linux

package processtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
)

const binaryVariable = "VARVE_BINARY"

// Main is the body of a TestMain. It builds the binary unless VARVE_BINARY names one, calls run,
// and returns its exit code.
func Main(run func() int) int {
	if os.Getenv(binaryVariable) != "" {
		return run()
	}
	folder, err := os.MkdirTemp("", "varve-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "make a folder for the binary:", err)
		return 1
	}
	defer func() { _ = os.RemoveAll(folder) }() // It is a temporary one.
	binary := filepath.Join(folder, "varve")
	output, err := Build(".", binary, "github.com/varve-db/varve/cmd/varve").CombinedOutput()
	if err == nil {
		err = os.Setenv(binaryVariable, binary)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "build the binary: %v\n%s", err, output)
		return 1
	}
	return run()
}

// Build prepares a build in a module's folder, with the flags of make build.
func Build(module, binary string, arguments ...string) *exec.Cmd {
	line := []string{"build", "-C", module, "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", binary}
	cmd := Command(context.Background(), "go", append(line, arguments...)...)
	cmd.Env = append(cmd.Env, "CGO_ENABLED=0")
	return cmd
}

// Binary returns the path of the binary under test.
func Binary(t testing.TB) string {
	t.Helper()
	binary := os.Getenv(binaryVariable)
	if binary == "" {
		t.Fatal("VARVE_BINARY names no program: make build, then VARVE_BINARY=$PWD/bin/varve")
	}
	return binary
}

// Number reads a whole number above 0 from the environment.
func Number(t testing.TB, variable string, otherwise int) int {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s is %q, it must be a whole number above 0", variable, text)
	}
	return n
}
