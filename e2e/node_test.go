//go:build e2e

package e2e

import (
	"net/http"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
)

// node is a Varve server that can be killed and started again: its folder and
// its address stay.
type node struct {
	*processtest.Process
	endpoint
	t       testing.TB
	folder  string
	address string
	more    []string // flags beyond those of all servers
}

// newNode chooses a folder and an address, and starts a server there, with more flags.
func newNode(t testing.TB, more ...string) *node {
	t.Helper()
	address := processtest.FreeAddress(t)
	n := &node{t: t, folder: filepath.Join(t.TempDir(), "data"), address: address, endpoint: endpoint{t, "http://" + address}, more: more}
	n.start()
	n.awaitReady()
	return n
}

// flags are those of the servers: nothing is stored but what tests send.
func flags(folder, address string) []string {
	return []string{
		"serve", "--storage.path=" + folder, "--http.listen=" + address,
		"--self-scrape.interval=0s", "--web.enable-admin-api=true", "--storage.memory=512MiB",
	}
}

// start starts the server, which may have run before.
func (n *node) start() {
	n.t.Helper()
	n.Process = processtest.Start(n.t, processtest.Binary(n.t), append(flags(n.folder, n.address), n.more...)...)
}

// ready reports whether the server says that it is. It fails the test if the
// server has ended.
func (n *node) ready() bool {
	n.t.Helper()
	if n.Ended() {
		n.t.Fatalf("the server ended: %v", n.Err)
	}
	response, err := client.Get(n.url + "/-/ready")
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func (n *node) awaitReady() {
	n.t.Helper()
	wait(n.t, "the server is ready", n.ready)
}

// restart starts a server that has ended, and waits until it is ready.
func (n *node) restart() {
	n.t.Helper()
	n.start()
	n.awaitReady()
}

func (n *node) signal(s syscall.Signal) {
	n.t.Helper()
	if err := n.Process.Process.Signal(s); err != nil {
		n.t.Fatalf("send %v to the server: %v", s, err)
	}
}

// gracefulLimit is what a server may take to stop.
const gracefulLimit = 10 * time.Second

// stopGracefully sends SIGTERM and checks how the server ends.
func (n *node) stopGracefully() {
	n.t.Helper()
	began := time.Now()
	n.signal(syscall.SIGTERM)
	wait(n.t, "the server ends after SIGTERM", n.Ended)
	took := time.Since(began)
	if n.Err != nil {
		n.t.Errorf("after SIGTERM the server ended with %v", n.Err)
	}
	if took > gracefulLimit {
		n.t.Errorf("after SIGTERM the server took %v to end, the limit is %v", took, gracefulLimit)
	}
}

// flush asks for what is in memory to be written into partitions.
func (n *node) flush() {
	n.t.Helper()
	n.post("/api/v1/admin/tsdb/flush", "", nil).want(n.t, "flush", 204)
}
