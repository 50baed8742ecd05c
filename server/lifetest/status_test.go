package lifetest

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/members"
)

// narrowConn loses a large write on a narrow path. TCP delivers nothing after a lost packet.
type narrowConn struct {
	net.Conn
	uplink uplink
	stuck  atomic.Bool
}

func (c *narrowConn) Write(b []byte) (int, error) {
	for i, n := range c.uplink.nodes {
		onPath := i == c.uplink.number || strings.HasPrefix(c.RemoteAddr().String(), n.address+":")
		limit := int(c.uplink.narrow[i].Load())
		if onPath && limit > 0 && len(b) > limit {
			c.stuck.Store(true)
		}
	}
	if c.stuck.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *trio) status(i int) *members.Status {
	c.t.Helper()
	var reply struct{ Data members.Status }
	got := c.ask(i, "GET", "/api/v1/status/cluster", "")
	if err := json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), &reply); err != nil {
		c.t.Fatal(got, err)
	}
	return &reply.Data
}

// writeLarge writes values of many packets for 50 seconds.
func (c *trio) writeLarge(i int) {
	for range 25 {
		c.contains("a write", c.ask(i, "PUT", "/kv/v1/s/k", strings.Repeat("v", 16<<10)), "20")
		time.Sleep(2 * time.Second)
	}
}

func TestStatusNamesConnectionsThatKeepBreaking(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, _, cut := c.roles()
		c.narrow[cut].Store(3000) // A handshake fits.
		c.writeLarge(a)
		a, _, _ = c.roles()
		s := c.status(a)
		c.contains("the problems", fmt.Sprint(s.Problems), "each connection breaks", "MTU")
		c.contains("the condition", s.Condition(&s.Nodes[cut]), "unreachable")
		c.narrow[cut].Store(0)
		time.Sleep(20 * time.Second)
		if s := c.status(a); len(s.Problems) > 0 {
			c.t.Errorf("after the repair: %+v", s)
		}
	})
}

func TestStatusNamesAPathThatDropsLargePackets(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, b, cut := c.roles()
		c.narrow[cut].Store(500) // No handshake fits.
		c.writeLarge(a)
		for i := range c.nodes {
			s := c.status(i)
			c.contains("the problems", fmt.Sprint(s.Problems), fmt.Sprintf("n%d unreachable It has no connection with", i), "MTU")
			c.contains("the caution", s.Caution(), fmt.Sprintf("Do not stop or empty n%d or n%d.", min(a, b), max(a, b)))
			for j, want := range map[int]string{a: "up", b: "up", cut: "unreachable"} {
				if n := &s.Nodes[j]; s.Condition(n) != want || n.State != "up" {
					c.t.Errorf("n%d shows n%d as %s, with the state %s", i, j, s.Condition(n), n.State)
				}
			}
		}
		c.narrow[cut].Store(0)
		time.Sleep(20 * time.Second)
		if s := c.status(a); len(s.Problems) > 0 || s.Caution() != "" {
			c.t.Errorf("after the repair: %+v", s)
		}
	})
}

func TestRestartIsNoProblemOfTheNetwork(t *testing.T) {
	withTrio(t, func(c *trio) {
		a, b, _ := c.roles()
		for _, step := range []func(int){c.stop, c.start} {
			step(a)
			for range 15 {
				time.Sleep(time.Second)
				if status := c.ask(b, "GET", "/api/v1/status/cluster", ""); strings.Contains(status, "unreachable") {
					c.t.Fatal(status)
				}
			}
		}
	})
}

func TestNewClusterIsReadyWhenItTakesWrites(t *testing.T) {
	withStoppedTrio(t, func(c *trio) {
		c.selfScrape = time.Minute
		var clients sync.WaitGroup
		for i := range c.nodes {
			c.start(i)
			clients.Go(func() {
				for range 3000 {
					if strings.HasPrefix(c.ask(i, "GET", "/-/ready", ""), "200 ") {
						c.writeAll(4*time.Second, i)
						return
					}
					time.Sleep(7 * time.Millisecond)
				}
				c.t.Errorf("n%d does not become ready", i)
			})
		}
		clients.Wait()
		time.Sleep(5 * time.Second)
		c.contains("the first self-scrapes", c.ask(0, "GET", "/api/v1/query?query=count(scrape_samples_scraped)", ""), `"3"`)
		c.log.mu.Lock()
		defer c.log.mu.Unlock()
		for _, line := range c.log.lines {
			aboutTempDir := strings.Contains(line, "check where the data lies")
			if !strings.Contains(line, "level=INFO") && !aboutTempDir {
				c.t.Error("the log has", line)
			}
		}
	})
}
