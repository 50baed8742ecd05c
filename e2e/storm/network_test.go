//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"strings"

	"golang.org/x/sys/unix"
)

// switches counts the networks that this process has made. Each storm has its own.
var switches int

// hostNumber returns an address in the newest network. Like that of a mesh VPN, it lies outside RFC 1918.
func hostNumber(number int) string { return fmt.Sprintf("100.64.%d.%d", switches, number) }

// makeSwitch adds a bridge to the test's namespace. Clients reach all nodes through it, also
// while the nodes do not reach each other.
func (s *storm) makeSwitch() {
	switches++
	s.host = hostNumber(254)
	s.configure(nil, "ip -batch -", fmt.Sprintf(`link set lo up
link add switch%d type bridge forward_delay 0
address add %s/24 dev switch%[1]d
link set switch%[1]d up`, switches, s.host))
}

// plugIn gives a node a namespace and an address of its own, and the idle bridge that Docker installs.
func (s *storm) plugIn(n *node) {
	s.must(returning(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		n.network, err = os.Open("/proc/thread-self/ns/net")
		return err
	}))
	s.t.Cleanup(func() { n.network.Close() })
	host := hostNumber(n.index + 1)
	if n.region == farRegion {
		host = hostNumber(200)
	}
	s.configure(nil, "ip -batch -", fmt.Sprintf("link add %s type veth peer name out netns /proc/%d/fd/%d\nlink set %[1]s master switch%[4]d up",
		n.port(), os.Getpid(), n.network.Fd(), switches))
	s.configure(n.network, "ip -batch -", "link set lo up\naddress add "+host+"/24 dev out\nlink set out up")
	s.configure(n.network, "ip -batch -", "link add docker0 type bridge\naddress add 172.17.0.1/16 dev docker0\nlink set docker0 up")
	n.HTTP = host + ":7480"
	n.Between = n.Name + ":7481"
	n.link = host + ":7482"
	n.redis = host + ":6379"
	n.redisCluster = host + ":6380"
	n.mongo = host + ":27017"
	n.etcd = host + ":2379"
}

// port names the node's link at the switch.
func (n *node) port() string { return fmt.Sprintf("port%d%s", switches, n.Name) }

func (n *node) host() string {
	host, _, _ := net.SplitHostPort(n.HTTP) // the test has made the address
	return host
}

// returning calls f, which may move its thread into another namespace, and moves it back.
func returning(f func() error) error {
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer own.Close()
	err = f()
	if failure := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); failure != nil {
		return errors.Join(err, failure) // the thread stays locked, so nothing else runs on it
	}
	runtime.UnlockOSThread()
	return err
}

// inNetwork calls f in a namespace; nil is that of the test.
func inNetwork(network *os.File, f func() error) error {
	if network == nil {
		return f()
	}
	return returning(func() error {
		if err := unix.Setns(int(network.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	})
}

// configure runs a tool that changes a network. It never touches that of the machine.
func (s *storm) configure(network *os.File, line, input string) {
	if !isolated {
		s.fatalf("%s needs a namespace of the test's own", line)
	}
	words := strings.Fields(line)
	cmd := command(context.Background(), words[0], words[1:]...)
	cmd.Stdin = strings.NewReader(input + "\n")
	s.must(inNetwork(network, func() error {
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %s: %w: %s", line, input, err, out)
		}
		return nil
	}))
}

// Kinds of packets, in the words of nft.
const (
	allPackets     = ""
	newConnections = "tcp flags syn / syn,ack"
	datagrams      = "meta l4proto udp"
)

// drop has packets vanish that come to a node from others. The senders get no error.
func (s *storm) drop(packets string, to *node, from ...*node) {
	var hosts []string
	for _, n := range from {
		hosts = append(hosts, n.host())
	}
	s.notef("  drop packets from %v to %s %s", from, to, packets)
	s.configure(to.network, "nft -f -", fmt.Sprintf(`add table ip storm
add chain ip storm in { type filter hook input priority 0; }
add rule ip storm in ip saddr { %s } %s drop`, strings.Join(hosts, ", "), packets))
}

// separate drops packets in both directions.
func (s *storm) separate(packets string, n *node, others ...*node) {
	s.drop(packets, n, others...)
	for _, o := range others {
		s.drop(packets, o, n)
	}
}

func (s *storm) heal() {
	for _, n := range s.all() {
		s.configure(n.network, "nft -f -", "add table ip storm\ndelete table ip storm")
	}
	s.notef("  the network is healed")
}

// throttle limits what a node receives.
func (s *storm) throttle(n *node, rate string) (undo func()) {
	s.notef("  %s receives %s", n, rate)
	s.configure(nil, "tc -batch -", "qdisc add dev "+n.port()+" root tbf rate "+rate+" burst 128k latency 50ms")
	return func() { s.configure(nil, "tc -batch -", "qdisc delete dev "+n.port()+" root") }
}
