//go:build e2e && linux

package budget

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

const (
	memoryMiB = 512
	peakMiB   = memoryMiB * 5 / 4
	// addressKiB caps the node, so that a fault ends it and not the machine. Go reserves much more
	// address space than it uses.
	addressKiB = 4 << 20
	// patience is above the longest deadline of a request, which is 2 minutes.
	patience = 3 * time.Minute
	// stopMax is the timeout for requests, the time that a script may run unnoticed, and room for
	// closing the store on busy cores.
	stopMax = 30 * time.Second
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type node struct {
	t                        *testing.T
	http, redis, mongo, etcd string
	cores                    int
	flags                    []string
	process                  *processtest.Process
}

func startNode(t *testing.T, flags ...string) *node { return startNodeOn(t, 4, flags...) }

func startNodeOn(t *testing.T, cores int, flags ...string) *node {
	n := &node{t: t, cores: cores}
	for name, address := range map[string]*string{"http": &n.http, "redis": &n.redis, "mongo": &n.mongo, "etcd": &n.etcd} {
		*address = processtest.FreeAddress(t)
		flags = append(flags, "--"+name+".listen="+*address)
	}
	n.flags = append(flags, "--storage.path="+filepath.Join(t.TempDir(), "data"), fmt.Sprintf("--storage.memory=%dMiB", memoryMiB),
		"--self-scrape.interval=0s", "--http.shutdown-timeout=1s", "--query.queue-wait=5s", "--web.enable-admin-api")
	n.start()
	return n
}

func (n *node) start() {
	capped := fmt.Sprintf(`ulimit -v %d && exec "$0" serve "$@"`, addressKiB)
	cmd := processtest.Command(context.Background(), "sh", append([]string{"-c", capped, processtest.Binary(n.t)}, n.flags...)...)
	cmd.Env = append(slices.DeleteFunc(cmd.Env, func(v string) bool {
		return strings.HasPrefix(v, "GOGC=") || strings.HasPrefix(v, "GOMEMLIMIT=")
	}), "GOMAXPROCS="+strconv.Itoa(n.cores), "MALLOC_ARENA_MAX=2")
	n.process = processtest.StartCommand(n.t, cmd)
	for deadline := time.Now().Add(patience); !n.ready(); time.Sleep(20 * time.Millisecond) {
		if n.checkAlive("the start"); time.Now().After(deadline) {
			n.t.Fatal("the node does not get ready")
		}
	}
}

func (n *node) ready() bool {
	response, err := (&http.Client{Timeout: patience}).Get("http://" + n.http + "/-/ready")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func (n *node) checkAlive(after string) {
	if n.process.Ended() {
		n.t.Fatalf("%s: the node has ended: %v", after, n.process.ProcessState)
	}
}

// takePeak returns the peak of resident memory in MiB, and begins a new one where the kernel allows it.
func (n *node) takePeak() int {
	folder := fmt.Sprintf("/proc/%d/", n.process.Process.Pid)
	status, _ := os.ReadFile(folder + "status")
	found := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status)
	if found == nil {
		n.t.Fatal("the node has ended")
	}
	_ = os.WriteFile(folder+"clear_refs", []byte("5"), 0)
	return must(strconv.Atoi(string(found[1]))) >> 10
}

func (n *node) stop() {
	began := time.Now()
	n.checkAlive("before the stop")
	if !n.process.Stop(syscall.SIGTERM, stopMax) {
		n.process.Stop(syscall.SIGQUIT, patience) // for the stacks in the log
		n.t.Fatalf("the node does not stop within %v", stopMax)
	}
	state := n.process.ProcessState
	n.t.Logf("stopped after %v, with %v of CPU time in all", time.Since(began).Round(time.Millisecond), (state.UserTime() + state.SystemTime()).Round(time.Millisecond))
	if !state.Success() {
		n.t.Fatalf("the node stops with %v", state)
	}
}

func writeFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "file.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
