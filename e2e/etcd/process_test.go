package etcd

import (
	"context"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/varve-db/varve/e2e/processtest"
)

const patience = 90 * time.Second

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// size returns the number in an environment variable, or small.
func size(variable string, small int) int {
	if n, err := strconv.Atoi(os.Getenv(variable)); err == nil {
		return n
	}
	return small
}

func newRandom(stream int) *rand.Rand {
	return rand.New(rand.NewPCG(uint64(size("VARVE_SEED", 1)), uint64(stream)))
}

func await(t testing.TB, what string, done func(context.Context) bool) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		ok := done(ctx)
		if cancel(); ok {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("%s is not installed", name)
	}
	return path
}

// server is a process that etcd's clients can use. It ends with the test.
type server struct {
	t       testing.TB
	address string
	command []string
	user    *syscall.Credential
	process *processtest.Process
}

func newServer(t testing.TB, address string, command ...string) *server {
	return &server{t: t, address: address, command: command}
}

func (s *server) start() *server {
	cmd := processtest.Command(context.Background(), s.command[0], s.command[1:]...)
	cmd.Env = []string{"PATH=/usr/bin:/bin"}
	cmd.Dir = os.TempDir()
	cmd.SysProcAttr.Credential = s.user
	s.process = processtest.StartCommand(s.t, cmd)
	return s
}

// stop signals the process, and reports whether it ends well.
func (s *server) stop(signal syscall.Signal) bool {
	return s.process.Stop(signal, patience) && s.process.Err == nil
}

func (s *server) awaitPort() *server {
	await(s.t, s.address+" listens", func(ctx context.Context) bool {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.address)
		return err == nil && conn.Close() == nil
	})
	return s
}

func startVarve(t testing.TB, flags ...string) *server {
	t.Helper()
	return startNode(t, processtest.NewNode(t, flags...)).awaitPort()
}

func startNode(t testing.TB, n *processtest.Node) *server {
	address := n.Listen("--etcd.listen")
	return newServer(t, address, append([]string{n.Binary}, n.Arguments()...)...).start()
}

func startEtcd(t testing.TB) *server {
	binary, address, peers := program(t, "etcd"), processtest.FreeAddress(t), "http://"+processtest.FreeAddress(t)
	s := newServer(t, address, binary, "--data-dir", filepath.Join(t.TempDir(), "data"),
		"--listen-client-urls", "http://"+address, "--advertise-client-urls", "http://"+address,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", "default="+peers).start().awaitPort()
	c := connect(t, s)
	await(t, "etcd has a leader", func(ctx context.Context) bool {
		_, err := c.Get(ctx, "ready")
		return err == nil
	})
	return s
}

// startCluster starts three nodes and waits until each takes writes.
func startCluster(t testing.TB, flags ...string) (nodes []*server) {
	c := processtest.NewCluster(t, 3, flags...)
	c.SecretFile = ""
	for _, n := range c.Nodes {
		nodes = append(nodes, startNode(t, n))
	}
	for _, n := range nodes {
		n.awaitWrites()
	}
	return nodes
}

func (s *server) awaitWrites() {
	c := connect(s.t, s.awaitPort())
	defer c.Close()
	await(s.t, s.address+" takes writes", func(ctx context.Context) bool {
		_, err := c.Delete(ctx, "ready")
		return err == nil
	})
}

func connect(t testing.TB, servers ...*server) *clientv3.Client {
	return connectWith(t, clientv3.Config{}, servers...)
}

func connectWith(t testing.TB, config clientv3.Config, servers ...*server) *clientv3.Client {
	t.Helper()
	for _, s := range servers {
		config.Endpoints = append(config.Endpoints, s.address)
	}
	config.Logger = zap.NewNop()
	c, err := clientv3.New(config)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() }) // the test may have closed it
	return c
}
