//go:build e2e

package regions

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// patience is how long a test waits for what a loaded machine may do slowly.
const patience = 90 * time.Second

var client = &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 256}}

// site is a region with which a test begins.
type site struct {
	name  string
	size  int // 1 is a single node, and 3 a cluster
	flags []string
}

// world is regions that all name each other.
type world struct {
	t     testing.TB
	nodes map[string][]*node // by region
	lines map[[2]string]*line
}

// node is a server. A test may change its binary, folder and flags while it is stopped.
type node struct {
	t                  testing.TB
	url, redis         string
	binary, folder     string
	flags, regionFlags []string
	link               string // its region.listen
	process            *processtest.Process
}

// startRegions returns once all nodes are ready and reach all other regions.
func startRegions(t testing.TB, sites ...site) *world {
	t.Helper()
	w := planRegions(t, sites...)
	w.each((*node).start)
	w.awaitLinks()
	return w
}

// planRegions starts only the proxies.
func planRegions(t testing.TB, sites ...site) *world {
	t.Helper()
	w := &world{t: t, nodes: map[string][]*node{}, lines: map[[2]string]*line{}}
	for _, s := range sites {
		w.nodes[s.name] = planNodes(t, s)
	}
	secret := secretFile(t, "known to the regions of this test")
	for _, s := range sites {
		var peers []string
		for _, other := range sites {
			for _, n := range w.nodes[other.name] {
				if other.name != s.name {
					peers = append(peers, other.name+"="+w.line(s.name, other.name).proxy(t, n.link))
				}
			}
		}
		for _, n := range w.nodes[s.name] {
			n.regionFlags = []string{
				"--region.name=" + s.name, "--region.listen=" + n.link, "--region.secret-file=" + secret,
				"--region.peers=" + strings.Join(peers, ","),
			}
		}
	}
	return w
}

func planNodes(t testing.TB, s site) (nodes []*node) {
	var inner []string
	for range s.size {
		inner = append(inner, processtest.FreeAddress(t))
	}
	secret := secretFile(t, "known to the nodes of "+s.name)
	for i := range s.size {
		address := processtest.FreeAddress(t)
		n := &node{
			t: t, url: "http://" + address, redis: processtest.FreeAddress(t), link: processtest.FreeAddress(t),
			binary: processtest.Binary(t), folder: t.TempDir(),
		}
		n.flags = []string{
			"--http.listen=" + address, "--redis.listen=" + n.redis, "--web.enable-admin-api", "--storage.disk-reserve=0", "--storage.memory=1GiB",
		}
		if s.size > 1 {
			n.flags = append(n.flags, "--cluster.join="+strings.Join(inner, ","), "--cluster.listen="+inner[i],
				fmt.Sprint("--cluster.name=n", i+1), "--cluster.secret-file="+secret)
		}
		n.flags = append(n.flags, s.flags...)
		nodes = append(nodes, n)
	}
	return nodes
}

func secretFile(t testing.TB, secret string) string {
	path := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(path, []byte(secret), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (w *world) each(f func(*node)) {
	for _, nodes := range w.nodes {
		for _, n := range nodes {
			f(n)
		}
	}
}

// line returns the connection between two regions, for both directions.
func (w *world) line(a, b string) *line {
	pair := [2]string{min(a, b), max(a, b)}
	if w.lines[pair] == nil {
		w.lines[pair] = newLine()
	}
	return w.lines[pair]
}

// awaitLinks waits until all nodes are ready and reach all other regions.
func (w *world) awaitLinks() {
	w.t.Helper()
	w.each(func(n *node) {
		n.awaitReady()
		wait(w.t, n.url+" reaches its peers", func() bool {
			_, body := n.do(http.MethodGet, "/api/v1/status/regions", "")
			return strings.Count(body, `"state":"up"`) == len(w.nodes)-1
		})
	})
}

// start does not wait for the node.
func (n *node) start() {
	n.process = processtest.Start(n.t, n.binary, slices.Concat([]string{"serve", "--storage.path=" + n.folder}, n.flags, n.regionFlags)...)
}

// kill is kill -9.
func (n *node) kill() { n.process.Kill() }

func (n *node) stop() {
	n.t.Helper()
	if !n.process.Stop(syscall.SIGTERM, patience) {
		n.t.Fatalf("%s does not stop", n.url)
	}
}

func (n *node) awaitReady() {
	n.t.Helper()
	wait(n.t, n.url+" is ready", func() bool {
		if n.process.Ended() {
			n.t.Fatalf("%s has ended", n.url)
		}
		code, _ := n.do(http.MethodGet, "/-/ready", "")
		return code == http.StatusOK
	})
}

// do sends one request. Without a response it returns the code 0 and the error.
func (n *node) do(method, path, body string) (code int, reply string) {
	request, err := http.NewRequest(method, n.url+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	response, err := client.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

// insist repeats a request until it succeeds with a text in its reply.
func (n *node) insist(method, path, body, want string) {
	n.t.Helper()
	var code int
	var reply string
	if !eventually(func() bool {
		code, reply = n.do(method, path, body)
		return code/100 == 2 && strings.Contains(reply, want)
	}) {
		n.t.Fatalf("%s %s%s: got %d %.600s, want %q", method, n.url, path, code, reply, want)
	}
}

// command runs varve against the node, and returns its output and exit code.
func (n *node) command(arguments ...string) (string, int) {
	cmd := processtest.Command(n.t.Context(), processtest.Binary(n.t), append(arguments, "--url="+n.url)...)
	out, _ := cmd.CombinedOutput() // The exit code tells.
	return string(out), cmd.ProcessState.ExitCode()
}

func wait(t testing.TB, what string, done func() bool) {
	t.Helper()
	if !eventually(done) {
		t.Fatalf("waited %v in vain until %s", patience, what)
	}
}

func eventually(done func() bool) bool {
	for until := time.Now().Add(patience); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(until) {
			return false
		}
	}
	return true
}
