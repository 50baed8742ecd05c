package lifetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
)

// node is a machine with a data folder and a configuration file.
type node struct {
	name     string
	address  string
	folder   string
	settings settings
	running  *server.Node // nil: stopped
	served   chan error
}

func (n *node) url() string { return "http://" + n.address + ":7480" }

// load reads a configuration file as varve serve does.
func (l *life) load(n *node, s settings) (config.Config, error) {
	args := []string{
		"--config.file=varve.yml", "--storage.path=" + n.folder, "--http.listen=" + n.address + ":7480", "--web.enable-admin-api",
		"--storage.memory=256MiB", "--storage.disk-reserve=0", "--storage.future-bound=10y", "--self-scrape.interval=0",
		"--query.lookback-delta=" + duration(l.lookback),
	}
	if l.model.grace != day {
		args = append(args, "--retention.grace="+duration(l.model.grace))
	}
	if l.clustered() {
		args = append(args, "--cluster.join=127.0.0.1:7481,127.0.0.2:7481,127.0.0.3:7481",
			"--cluster.listen="+n.address+":7481", "--cluster.name="+n.name)
	}
	return config.Load(config.Sources{Args: args, ReadFile: func(string) ([]byte, error) { return []byte(s.String()), nil }})
}

func (l *life) newNode(number int, s settings) *node {
	return &node{name: fmt.Sprint("n", number), address: fmt.Sprint("127.0.0.", number), folder: l.t.TempDir(), settings: s}
}

// start starts the nodes that are stopped, and waits until all are ready.
func (l *life) start() {
	for _, n := range l.nodes {
		if n.running == nil {
			l.serve(n)
		}
	}
	for _, n := range l.nodes {
		l.await(n)
	}
	if l.clustered() {
		time.Sleep(3 * time.Second) // new members get their votes
	}
}

func (l *life) serve(n *node) {
	load := func() (config.Config, error) { return l.load(n, n.settings) }
	c, err := load()
	l.must(err)
	opened, err := server.Open(l.t.Context(), c, server.Options{
		Log: slog.New(slog.NewTextHandler(&l.log, nil)).With("node", n.name), Reload: load, KeepMemoryLimit: true, KeepPace: true,
		Now: l.clock, Random: seeds.Global, Network: l.network.Host(n.name, n.address),
	})
	l.must(err)
	served := make(chan error, 1)
	go func() { served <- opened.Serve(context.Background()) }()
	n.running, n.served = opened, served
}

// await returns when a node is ready. Like varve serve, it begins again if the node has to
// copy another one's data.
func (l *life) await(n *node) {
	for late := time.After(5 * time.Minute); ; {
		select {
		case <-n.running.Ready():
			return
		case err := <-n.served:
			n.running = nil
			if !errors.Is(err, server.ErrAgain) {
				l.fail("%s ended: %v", n.name, err)
			}
			l.serve(n)
		case <-late:
			l.fail("%s is not ready after five minutes", n.name)
		}
	}
}

func (l *life) stop(nodes ...*node) {
	l.transport.CloseIdleConnections()
	for _, n := range nodes {
		if n.running == nil {
			continue
		}
		n.running.Quit()
		n.running = nil
		if err := <-n.served; err != nil {
			l.t.Errorf("%s stopped with: %v", n.name, err)
		}
	}
}

// kill leaves the folder of a single node as kill -9 would.
func (l *life) kill(n *node) {
	quiet()
	copied := l.t.TempDir()
	l.must(os.CopyFS(copied, os.DirFS(n.folder)))
	l.must(os.Remove(copied + "/store/BORN")) // Else the node notices the copy.
	l.stop(n)
	n.folder = copied
}

func (l *life) connect() {
	host := l.network.Host("client", "127.0.0.9")
	l.transport = &http.Transport{
		DisableCompression: true,
		DialContext:        func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
	}
}

// roundTrip is an http.RoundTripper.
type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(q *http.Request) (*http.Response, error) { return f(q) }

// client sends the requests of a tenant.
func (l *life) client(tenant string) *http.Client {
	return &http.Client{Transport: roundTrip(func(q *http.Request) (*http.Response, error) {
		q = q.Clone(q.Context())
		q.Header.Set("X-Scope-OrgID", tenant)
		return l.transport.RoundTrip(q)
	})}
}

// request is a GET if it has no method.
type request struct {
	tenant string
	method string
	path   string
	form   url.Values
	body   []byte // protobuf, compressed
}

type response struct {
	code   int
	header http.Header
	body   []byte
}

// ask sends a request, again while a cluster has no leader or flushes are behind.
func (l *life) ask(n *node, r request) response {
	for tries := 1; ; tries++ {
		q, err := http.NewRequestWithContext(l.t.Context(), r.method, n.url()+r.path+"?"+r.form.Encode(), bytes.NewReader(r.body))
		l.must(err)
		if r.body != nil {
			q.Header.Set("Content-Type", "application/x-protobuf")
			q.Header.Set("Content-Encoding", "snappy")
		}
		reply, err := l.client(r.tenant).Do(q)
		l.must(err)
		body, err := io.ReadAll(reply.Body)
		l.must(err)
		l.must(reply.Body.Close())
		if reply.StatusCode != http.StatusServiceUnavailable || tries == 10 {
			return response{reply.StatusCode, reply.Header, body}
		}
		time.Sleep(time.Second)
	}
}

// demand is ask for a request that has to succeed.
func (l *life) demand(n *node, r request) response {
	a := l.ask(n, r)
	if a.code/100 != 2 {
		l.fail("%s %v: status %d: %s", r.path, r.form, a.code, a.body)
	}
	return a
}

func (l *life) admin(n *node, path string) {
	l.demand(n, request{tenant: l.tenants[0], method: http.MethodPost, path: "/api/v1/admin/" + path})
}

// logLines is the log of all nodes.
type logLines struct {
	mu    sync.Mutex
	lines []string
	wrong string // the first error
}

func (g *logLines) Write(line []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.lines = append(g.lines, string(line))
	if g.wrong == "" && bytes.Contains(line, []byte(" level=ERROR ")) {
		g.wrong = string(line)
	}
	return len(line), nil
}

func (g *logLines) firstError() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.wrong
}

func (g *logLines) String() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return strings.Join(g.lines, "")
}
