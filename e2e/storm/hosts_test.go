//go:build e2e

package storm

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// writeHosts writes a node's /etc/hosts in place, so that a running node sees the change.
func (s *storm) writeHosts(n *node) (path string) {
	text := "127.0.0.1 localhost\n127.0.1.1 " + n.Name + "\n" // Debian's installer writes these lines.
	for _, o := range s.all() {
		text += o.host() + " " + o.Name + "\n"
	}
	s.save(n.Name+".hosts", text)
	return filepath.Join(s.folder, n.Name+".hosts")
}

// onHost returns a command that runs cmd with the node's host name and /etc/hosts, in namespaces of its own.
func (s *storm) onHost(n *node, cmd *exec.Cmd) *exec.Cmd {
	const script = `hostname "$0" && mount --no-mtab --bind "$1" /etc/hosts && shift && exec "$@"`
	shell := command(context.Background(), "sh", append([]string{"-c", script, n.Name, s.writeHosts(n)}, cmd.Args...)...)
	shell.Env = cmd.Env
	shell.SysProcAttr.Unshareflags = syscall.CLONE_NEWUTS | syscall.CLONE_NEWNS
	return shell
}

// addressFlags leave it to a member to find its address.
func (n *node) addressFlags() []string {
	if n.network == nil || n.Cluster == nil {
		return nil
	}
	return []string{"--cluster.listen=:7481"}
}

// hearsAllAfter returns an error unless the node has heard every member after a time, and lists no problem.
func (n *node) hearsAllAfter(since time.Time) error {
	var answer struct {
		Data struct {
			Nodes []struct {
				Name  string
				Heard time.Time
			}
			Problems []any
		}
	}
	if err := n.decode(context.Background(), http.MethodGet, "/api/v1/status/cluster", "", &answer); err != nil {
		return err
	}
	for _, m := range answer.Data.Nodes {
		if m.Name != n.Name && !m.Heard.After(since) {
			return fmt.Errorf("it last heard %s at %s", m.Name, clock(m.Heard))
		}
	}
	if len(answer.Data.Problems) > 0 {
		return fmt.Errorf("it lists %v", answer.Data.Problems)
	}
	return nil
}

// announces returns an error unless the node lists an address for clients of Redis Cluster.
func (n *node) announces(ctx context.Context, address string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	conn, err := dialRedis(ctx, n.host()+":6380")
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	nodes, err := conn.do(ctx, []string{"CLUSTER", "NODES"})
	if err == nil && !strings.Contains(string(nodes), address) {
		return fmt.Errorf("it lists %s", nodes)
	}
	return err
}

// TestChangedAddress gives running followers other IP addresses, as DHCP does. No log connects two followers,
// so they hear each other only if heartbeats follow the change.
func TestChangedAddress(t *testing.T) {
	if !isolated {
		t.Skip("it needs root, ip and namespaces")
	}
	s := newStorm(t, 1)
	unnamed := s.addNode(s.nodes[0].Cluster.Add(1)[0]) // It is not in cluster.join, so it is known by its IP address.
	for _, n := range s.nodes {
		n.plain = true
		n.Flags = []string{"--http.listen=:7480", "--cluster.spare=false", "--redis.cluster-listen=:6380", "--redis.protected-mode=false"}
	}
	s.start(s.others(unnamed)...)
	s.await("the cluster has its three voters", func() error { // Only then does it take writes.
		_, err := s.nodes[0].call(t.Context(), http.MethodPut, "/kv/v1/moved/none", "yet")
		return err
	})
	s.start(unnamed)
	s.awaitWhole()
	moved := s.others(append(s.leaders(), unnamed)...)[0]
	s.stop(moved) // After a restart, a member begins to gossip before it knows its address.
	s.start(moved)
	s.awaitWhole()

	for _, n := range []*node{moved, unnamed} {
		host := hostNumber(100 + n.index)
		s.notef("%s moves to %s", n, host)
		s.configure(n.network, "ip -batch -", "address delete "+n.host()+"/24 dev out\naddress add "+host+"/24 dev out")
		n.HTTP = host + ":7480"
	}
	for _, n := range s.nodes {
		s.writeHosts(n)
	}
	changed := time.Now().Add(time.Second) // Earlier heartbeats may wait in a socket.
	for _, n := range s.nodes {
		s.await(n.Name+" hears the others", func() error { return n.hearsAllAfter(changed) })
		s.await(n.Name+" tells Redis clients of the restarted node", func() error { return n.announces(t.Context(), moved.Name+":6380") })
		s.await(n.Name+" tells Redis clients the new address", func() error { return n.announces(t.Context(), unnamed.host()+":6380") })
		s.await(n.Name+" takes a write", func() error {
			_, err := n.call(t.Context(), http.MethodPut, "/kv/v1/moved/"+n.Name, "yes")
			return err
		})
	}
	s.awaitWhole()
}
