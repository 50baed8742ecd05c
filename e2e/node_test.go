//go:build e2e

package e2e

import (
	"syscall"
	"testing"

	"github.com/varve-db/varve/e2e/processtest"
)

// node is a Varve server that can be killed and started again: its folder and
// its address stay.
type node struct {
	*processtest.Node
	endpoint
	t testing.TB
}

func nodeOf(t testing.TB, n *processtest.Node) *node { return &node{n, endpoint{t, n.URL()}, t} }

// newNode chooses a folder and an address, and starts a server there, with more flags.
func newNode(t testing.TB, more ...string) *node {
	t.Helper()
	n := nodeOf(t, processtest.NewNode(t, more...))
	n.restart()
	return n
}

// flags are those of the servers: nothing is stored but what tests send.
var flags = []string{"--self-scrape.interval=0s", "--web.enable-admin-api=true", "--storage.memory=512MiB"}

// start starts the server, which may have run before.
func (n *node) start() {
	n.t.Helper()
	n.Start(flags...)
}

// restart starts a server that has ended, and waits until it is ready.
func (n *node) restart() {
	n.t.Helper()
	n.start()
	n.AwaitReady()
}

func (n *node) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.Process.Process.Signal(s); err != nil {
		n.t.Fatalf("send %v to the server: %v", s, err)
	}
}

// stopGracefully sends SIGTERM and checks how the server ends.
func (n *node) stopGracefully() {
	n.t.Helper()
	n.signal(syscall.SIGTERM)
	wait(n.t, "the server ends after SIGTERM", n.Ended)
	if n.Err != nil {
		n.t.Errorf("after SIGTERM the server ended with %v", n.Err)
	}
}

// flush asks for what is in memory to be written into partitions.
func (n *node) flush() {
	n.t.Helper()
	n.post("/api/v1/admin/tsdb/flush", "", nil).want(n.t, "flush", 204)
}
