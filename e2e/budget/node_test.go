//go:build e2e && linux

package budget

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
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

var program string

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	if program = os.Getenv("VARVE_BINARY"); program == "" {
		folder := must(os.MkdirTemp("", "varve-budget-"))
		defer func() { _ = os.RemoveAll(folder) }()
		program = filepath.Join(folder, "varve")
		if out, err := exec.Command("go", "build", "-o", program, "../../cmd/varve").CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "build the program: %v\n%s", err, out)
			return 1
		}
	}
	return m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

type node struct {
	t                        *testing.T
	http, redis, mongo, etcd string
	flags                    []string
	log                      string // a path
	process                  *exec.Cmd
	ended                    chan struct{}
}

func startNode(t *testing.T, flags ...string) *node {
	folder := t.TempDir()
	n := &node{t: t, log: filepath.Join(folder, "log")}
	var taken []net.Listener
	for name, address := range map[string]*string{"http": &n.http, "redis": &n.redis, "mongo": &n.mongo, "etcd": &n.etcd} {
		listener := must(net.Listen("tcp", "127.0.0.1:0"))
		taken = append(taken, listener)
		*address = listener.Addr().String()
		flags = append(flags, "--"+name+".listen="+*address)
	}
	for _, listener := range taken {
		listener.Close()
	}
	n.flags = append(flags, "--storage.path="+filepath.Join(folder, "data"), fmt.Sprintf("--storage.memory=%dMiB", memoryMiB),
		"--self-scrape.interval=0s", "--http.shutdown-timeout=1s", "--query.queue-wait=5s", "--web.enable-admin-api")
	t.Cleanup(func() {
		_ = n.process.Process.Kill() // it may have ended
		if <-n.ended; t.Failed() {
			text := must(os.ReadFile(n.log))
			from := max(0, len(text)-2000)
			if crash := regexp.MustCompile(`(?m)^(fatal error|panic|SIGQUIT):`).FindIndex(text); crash != nil {
				from = crash[0]
			}
			t.Logf("the node wrote:\n%.6000s", text[from:])
		}
	})
	n.start()
	return n
}

func (n *node) start() {
	capped := fmt.Sprintf(`ulimit -v %d && exec "$0" serve "$@"`, addressKiB)
	process := exec.Command("sh", append([]string{"-c", capped, program}, n.flags...)...)
	// The server would take VARVE_ variables for settings.
	process.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "VARVE_") || strings.HasPrefix(v, "GOGC=") || strings.HasPrefix(v, "GOMEMLIMIT=")
	}), "GOMAXPROCS=4", "MALLOC_ARENA_MAX=2")
	log := must(os.OpenFile(n.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	defer log.Close()
	process.Stderr = log
	if err := process.Start(); err != nil {
		n.t.Fatal(err)
	}
	ended := make(chan struct{})
	n.process, n.ended = process, ended
	go func() {
		defer close(ended)
		_ = process.Wait() // stop looks at the status
	}()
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
	select {
	case <-n.ended:
		n.t.Fatalf("%s: the node has ended: %v", after, n.process.ProcessState)
	default:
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
	if err := n.process.Process.Signal(syscall.SIGTERM); err != nil {
		n.t.Fatal(err)
	}
	select {
	case <-n.ended:
	case <-time.After(stopMax):
		_ = n.process.Process.Signal(syscall.SIGQUIT) // for the stacks in the log
		<-n.ended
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
