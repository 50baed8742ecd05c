package lifetest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/server"
	"github.com/varve-db/varve/server/config"
)

// trio is a cluster of three whole nodes. They are numbered from 0.
type trio struct {
	t          *testing.T
	network    *wiretest.Network
	client     http.Client
	nodes      [3]*node
	log        logLines
	closed     [3]atomic.Bool  // Its firewall drops new connections of other nodes.
	refuses    [3]atomic.Bool  // Its machine refuses them at once, as it does when the process has died.
	slow       [3]atomic.Bool  // It receives 1 MiB a second from other nodes.
	narrow     [3]atomic.Int64 // Its paths to other nodes drop writes above so many bytes; 0: none.
	selfScrape time.Duration
	writes     atomic.Int64
}

// uplink is the network as one node of a trio has it.
type uplink struct {
	wire.Network
	*trio
	number int
}

func (u uplink) Dial(ctx context.Context, address string) (net.Conn, error) {
	for i, n := range u.nodes {
		if address == n.address+":7481" && u.closed[i].Load() {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if address == n.address+":7481" && u.refuses[i].Load() {
			return nil, net.ErrClosed
		}
	}
	conn, err := u.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return u.wrap(conn), nil
}

func (u uplink) Listen(ctx context.Context, address string) (net.Listener, error) {
	l, err := u.Network.Listen(ctx, address)
	if err != nil || !strings.HasSuffix(address, ":7481") {
		return l, err
	}
	return slowListener{l, u}, nil
}

func (u uplink) wrap(conn net.Conn) net.Conn {
	return slowConn{&narrowConn{Conn: conn, uplink: u}, &u.slow[u.number]}
}

type slowListener struct {
	net.Listener
	uplink uplink
}

func (l slowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.uplink.wrap(conn), nil
}

type slowConn struct {
	net.Conn
	slow *atomic.Bool
}

// Read pays for the bytes after they have come. TLS holds a mutex meanwhile, for which only its
// other readers would wait.
func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.slow.Load() {
		time.Sleep(time.Duration(n) * time.Second >> 20)
	}
	return n, err
}

func withTrio(t *testing.T, test func(c *trio)) {
	withStoppedTrio(t, func(c *trio) {
		for i := range c.nodes {
			c.start(i)
		}
		time.Sleep(15 * time.Second)
		test(c)
	})
}

func withStoppedTrio(t *testing.T, test func(c *trio)) {
	inBubble(t, seeds.Of(t), func(t *testing.T) {
		c := &trio{t: t, network: wiretest.New(1)}
		host := c.network.Host("client", "127.0.0.9")
		c.client.Transport = &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) },
		}
		for i := range c.nodes {
			c.nodes[i] = &node{name: fmt.Sprint("n", i), address: fmt.Sprint("127.0.0.", i+1), folder: t.TempDir()}
		}
		defer func() {
			for i := range c.nodes {
				c.stop(i)
			}
			if t.Failed() {
				t.Log(strings.Join(c.log.lines, ""))
			}
			time.Sleep(time.Hour) // fasthttp's workers end
		}()
		test(c)
	})
}

func (c *trio) start(i int) {
	n := c.nodes[i]
	settings, err := config.Load(config.Sources{Args: []string{
		"--storage.path=" + n.folder, "--http.listen=" + n.address + ":7480", "--storage.memory=256MiB", "--storage.disk-reserve=0",
		"--self-scrape.interval=" + c.selfScrape.String(), "--cluster.join=127.0.0.1:7481,127.0.0.2:7481,127.0.0.3:7481",
		"--cluster.listen=" + n.address + ":7481", "--cluster.name=" + n.name,
	}})
	if err != nil {
		c.t.Fatal(err)
	}
	opened, err := server.Open(c.t.Context(), settings, server.Options{
		Log: slog.New(slog.NewTextHandler(&c.log, nil)).With("node", n.name), KeepMemoryLimit: true, KeepPace: true,
		Network: uplink{c.network.Host(n.name, n.address), c, i}, Random: seeds.Global,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- opened.Serve(context.Background()) }()
	n.running = opened
	n.served = served
}

func (c *trio) stop(i int) {
	if n := c.nodes[i]; n.running != nil {
		n.running.Quit()
		n.running = nil
		if err := <-n.served; err != nil {
			c.t.Errorf("%s stopped with: %v", n.name, err)
		}
	}
}

func (c *trio) cut(a, b int, cut bool) {
	c.network.Cut(c.nodes[a].address, c.nodes[b].address, cut)
	c.network.Cut(c.nodes[b].address, c.nodes[a].address, cut)
}

// ask returns the status and the body of a response as one text.
func (c *trio) ask(i int, method, path, body string) string {
	request, err := http.NewRequestWithContext(c.t.Context(), method, c.nodes[i].url()+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	reply, err := c.client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(reply.StatusCode, " ", string(text))
}

// roles returns the node that leads both logs, and the two others.
func (c *trio) roles() (leader, second, third int) {
	c.t.Helper()
	var status struct {
		Data struct {
			Nodes []struct{ Leads []string }
		}
	}
	got := c.ask(0, "GET", "/api/v1/status/cluster", "")
	if err := json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), &status); err != nil {
		c.t.Fatal(got, err)
	}
	for i, n := range status.Data.Nodes {
		if len(n.Leads) == 2 {
			return i, (i + 1) % 3, (i + 2) % 3
		}
	}
	c.t.Fatalf("no node leads both logs: %s", got)
	return 0, 0, 0
}

// The doors of HTTP that take writes.
const (
	samplesDoor = iota
	keysDoor
	documentsDoor
	topicsDoor
	doors
)

// write sends one write to a node, which has to succeed within a time.
func (c *trio) write(i, door int, within time.Duration) {
	n := c.writes.Add(1)
	r := [doors][3]string{
		{"POST", "/api/v1/import/prometheus", fmt.Sprintf("m{n=\"%d\"} 1\n", n)},
		{"PUT", fmt.Sprint("/kv/v1/s/", n), "v"},
		{"PUT", fmt.Sprint("/kv/docs/c/", n), `{"a":1}`},
		{"POST", "/kv/topics/t/messages", "message"},
	}[door]
	began := time.Now()
	if got := c.ask(i, r[0], r[1], r[2]); got[0] != '2' || time.Since(began) > within {
		c.t.Errorf("%s %s at n%d after %s: %s", r[0], r[1], i, time.Since(began), got)
	}
}

// writeAll writes at all doors of some nodes at once.
func (c *trio) writeAll(within time.Duration, nodes ...int) {
	var writing sync.WaitGroup
	for _, i := range nodes {
		for door := range doors {
			writing.Go(func() { c.write(i, door, within) })
		}
	}
	writing.Wait()
}

func (c *trio) contains(what, got string, wanted ...string) {
	c.t.Helper()
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			c.t.Errorf("%s: %.400q lacks %q", what, got, want)
		}
	}
}

func TestSilentLeaderCostsSeconds(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, b, other := c.roles()
		c.write(b, samplesDoor, time.Second) // It leaves a connection in the pool.
		c.contains("a read", c.ask(a, "GET", "/api/v1/query?query=m", ""), "200 ")
		c.cut(a, b, true)
		c.cut(a, other, true)
		// A split vote costs a second round. Waiting for the old leader took 5 s, and failed.
		c.writeAll(4100*time.Millisecond, b, other)

		time.Sleep(5 * time.Second)
		began := time.Now()
		c.contains("a stale read", c.ask(a, "GET", "/api/v1/query?query=m&stale=10m", ""), "200 ", "may lack what came in the last")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("a stale read at a node without a leader took %s", took)
		}
		c.contains("a current read", c.ask(a, "GET", "/api/v1/query?query=m", ""), "503 ", "no majority")
		c.cut(a, b, false)
		c.cut(a, other, false)
	})
}

func TestCleanStopOfTheLeaderFailsNoRequest(t *testing.T) {
	withTrio(t, func(c *trio) {
		for range 2 {
			a, b, other := c.roles()
			var load sync.WaitGroup
			until := time.Now().Add(1500 * time.Millisecond)
			for i := range 2 * doors {
				load.Go(func() {
					for ; time.Now().Before(until); time.Sleep(time.Duration(40+i) * time.Millisecond) {
						c.write([]int{b, other}[i/doors], i%doors, time.Second)
					}
				})
			}
			time.Sleep(300 * time.Millisecond)
			c.stop(a)
			load.Wait()
			c.start(a)
			time.Sleep(5 * time.Second)
		}
	})
}

func TestLeaderThatSomeCannotReachHandsOver(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, b, other := c.roles()
		c.closed[a].Store(true)
		c.writeAll(4*time.Second, b, other)
		time.Sleep(20 * time.Second)
		if leader, _, _ := c.roles(); leader == a {
			t.Error("the node that takes no new connections leads")
		}
		c.contains("the status", c.ask(b, "GET", "/api/v1/status/cluster", ""), "cannot open a connection to "+c.nodes[a].name+" at "+c.nodes[a].address)
		c.closed[a].Store(false)
		time.Sleep(10 * time.Second)

		a, b, other = c.roles()
		c.cut(a, b, true)
		time.Sleep(10 * time.Second)
		c.writeAll(time.Second, a, b, other)
		c.cut(a, b, false)
	})
}

func TestDeadLeaderIsNoProblemOfTheOthers(t *testing.T) {
	withTrio(t, func(c *trio) {
		time.Sleep(3 * time.Second)
		a, b, other := c.roles()
		c.refuses[a].Store(true)
		c.cut(a, b, true)
		c.cut(a, other, true)
		var writing sync.WaitGroup
		writing.Go(func() { c.write(b, 0, 5*time.Second) }) // It needs a connection, so the node probes the leader.
		for range 30 {
			time.Sleep(100 * time.Millisecond)
			if status := c.ask(b, "GET", "/api/v1/status/cluster", ""); strings.Contains(status, "unreachable") {
				c.t.Errorf("the status is %s", status)
				break
			}
		}
		writing.Wait()
		c.refuses[a].Store(false)
		c.cut(a, b, false)
		c.cut(a, other, false)
	})
}

func TestFollowerThatReturnsLeavesTheLeadWhereItIs(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, b, other := c.roles()
		for _, length := range []time.Duration{4 * time.Second, 6 * time.Second, 8 * time.Second} {
			c.cut(a, b, true)
			c.cut(other, b, true)
			time.Sleep(length)
			c.cut(a, b, false)
			c.cut(other, b, false)
			time.Sleep(10 * time.Second)
		}
		c.log.mu.Lock()
		defer c.log.mu.Unlock()
		if strings.Contains(strings.Join(c.log.lines, ""), "a member cannot reach this node") {
			t.Error("the leader has handed over")
		}
	})
}

func TestNodeThatIsBehindWaitsAndSaysSo(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, b, _ := c.roles()
		c.stop(b)
		for i := range 50 {
			c.contains("a write", c.ask(a, "PUT", fmt.Sprint("/kv/v1/s/", i), strings.Repeat("v", 200<<10)), "20")
		}
		c.slow[b].Store(true)
		c.start(b)
		time.Sleep(7 * time.Second)
		c.contains("readiness", c.ask(b, "GET", "/-/ready", ""), "503 ", "this node is behind", "log of the keyspaces up to entry")
		select {
		case <-c.nodes[b].running.Ready():
		case <-time.After(2 * time.Minute):
			t.Fatal("the node does not become ready")
		}
		c.contains("the last key", c.ask(b, "GET", "/kv/v1/s/49", ""), "200 vvv")
		c.log.mu.Lock()
		c.contains("the log", strings.Join(c.log.lines, ""), "this node is behind and catches up")
		c.log.mu.Unlock()
	})
}
