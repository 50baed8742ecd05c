//go:build e2e

package storm

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// outerVariable names the network namespace that the tests have left.
const outerVariable = "STORM_OUTER_NETWORK"

var (
	// program is the binary under test.
	program string
	// isolated says that this process has its own network and mounts, which it may change.
	isolated bool
)

func TestMain(m *testing.M) {
	skew, err := time.ParseDuration(os.Getenv(skewVariable))
	if err != nil {
		os.Exit(processtest.Main(func() int { return run(m) }))
	}
	if err := serveWithSkew(skew, os.Args[2:]); err != nil { // The first argument is "serve".
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(m *testing.M) int {
	program = os.Getenv("VARVE_BINARY")
	network, err := os.Readlink("/proc/self/ns/net")
	outer := os.Getenv(outerVariable)
	isolated = err == nil && outer != "" && outer != network
	if err == nil && outer == "" && os.Geteuid() == 0 && installed("ip") {
		if code, started := runIsolated(network); started {
			return code
		}
	}
	if os.Getenv("CI") != "" && os.Geteuid() != 0 { // The storm would pass on loopback, without hosts and cuts.
		fmt.Println("CI has to run as root, to give each node a host of its own")
		return 1
	}
	return m.Run()
}

// runIsolated runs the tests in new namespaces. All that they set up there ends with them.
func runIsolated(outer string) (code int, started bool) {
	runtime.LockOSThread() // the child dies with this thread
	defer runtime.UnlockOSThread()
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(os.Environ(), outerVariable+"="+outer)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	err := cmd.Run()
	if _, failed := errors.AsType[*exec.ExitError](err); failed {
		return 1, true
	}
	return 0, err == nil
}

func installed(tool string) bool {
	_, err := exec.LookPath(tool)
	return err == nil
}
