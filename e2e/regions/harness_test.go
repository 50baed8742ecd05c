//go:build e2e

package regions

import (
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

func TestMain(m *testing.M) { os.Exit(processtest.Main(m.Run)) }

// patience is how long a test waits for what a loaded machine may do slowly.
const patience = 90 * time.Second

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

type node struct {
	*processtest.Node
	t           testing.TB
	redis, link string // its redis.listen and region.listen
	regionFlags []string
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
	secret := processtest.File(t, "known to the regions of this test")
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
	flags := append([]string{"--web.enable-admin-api", "--storage.disk-reserve=0", "--storage.memory=1GiB"}, s.flags...)
	for _, n := range processtest.NewCluster(t, s.size, flags...).Nodes {
		n.Name = s.name + "-" + n.Name
		nodes = append(nodes, &node{Node: n, t: t, redis: n.Listen("--redis.listen"), link: processtest.FreeAddress(t)})
	}
	return nodes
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
		n.AwaitReady()
		processtest.Await(w.t, n.URL()+" reaches its peers", func() bool {
			_, body := n.Do(http.MethodGet, "/api/v1/status/regions", "")
			return strings.Count(body, `"state":"up"`) == len(w.nodes)-1
		})
	})
}

// start does not wait for the node.
func (n *node) start() { n.Start(n.regionFlags...) }

func (n *node) stop() {
	n.t.Helper()
	if !n.Stop(syscall.SIGTERM, patience) {
		n.t.Fatalf("%s does not stop", n.URL())
	}
}

// command runs varve against the node, and returns its output and exit code.
func (n *node) command(arguments ...string) (string, int) {
	cmd := processtest.Command(n.t.Context(), processtest.Binary(n.t), append(arguments, "--url="+n.URL())...)
	out, _ := cmd.CombinedOutput() // The exit code tells.
	return string(out), cmd.ProcessState.ExitCode()
}
