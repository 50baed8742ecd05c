package cluster_test

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
)

type node struct {
	*cluster.Members
	port *wire.Port
}

func (n *node) stop(t *testing.T) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Error(err)
	}
	if err := n.port.Close(); err != nil {
		t.Error(err)
	}
}

func join(t *testing.T, w wire.Options, o cluster.Options) *node {
	t.Helper()
	w.Log = o.Log
	port, err := wire.Listen(t.Context(), w)
	if err != nil {
		t.Fatal(err)
	}
	m, err := cluster.Join(t.Context(), port, o)
	if err != nil {
		t.Fatal(err)
	}
	return &node{m, port}
}

// states writes a list as "a up, b down".
func states(n *node) string {
	var words []string
	for _, m := range n.List() {
		words = append(words, m.Name+" "+m.State.String())
	}
	return strings.Join(words, ", ")
}

// simulated is a network in whose bubble nodes a, b and c run.
type simulated struct {
	t   *testing.T
	net *wiretest.Network
}

func (s simulated) start(name string, host, raft int, skew time.Duration) *node {
	address := name + ":7481"
	return join(s.t,
		wire.Options{Address: address, Network: s.net.Host(name, fmt.Sprint("127.0.0.", host))},
		cluster.Options{
			Node:  cluster.Node{Name: name, RaftID: uint64(raft), Address: fmt.Sprintf("127.0.0.%d:7481", host)},
			Seeds: []string{"a:7481", "b:7481", "c:7481"},
			Now:   func() time.Time { return time.Now().Add(skew) },
		})
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func want(t *testing.T, n *node, list string) {
	t.Helper()
	if got := states(n); got != list {
		t.Fatalf("%s, want %s", got, list)
	}
}

func TestWhoIsThereAndSinceWhenNot(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		defer pass(time.Minute) // memberlist ends its last probes
		s := simulated{t, wiretest.New(1)}
		s.net.Lose(0.2)
		a, b, c := s.start("a", 1, 1, 0), s.start("b", 2, 2, time.Hour), s.start("c", 3, 3, -time.Hour)
		defer a.stop(t)
		defer b.stop(t)
		pass(10 * time.Second)
		for range 30 { // seconds with lost packets and clocks that differ
			for _, n := range []*node{a, b, c} {
				want(t, n, "a up, b up, c up")
			}
			pass(time.Second)
		}

		s.net.Lose(0) // the last heartbeat of c has to arrive
		pass(2 * time.Second)
		c.stop(t)
		pass(8500 * time.Millisecond)
		want(t, a, "a up, b up, c up")
		pass(3 * time.Second)
		want(t, a, "a up, b up, c suspect")
		pass(17 * time.Second)
		want(t, b, "a up, b up, c suspect")
		pass(4 * time.Second)
		want(t, b, "a up, b up, c down")

		c = s.start("c", 4, 44, -2*time.Hour) // elsewhere, as another member, its clock gone back
		defer c.stop(t)
		pass(5 * time.Second)
		for _, n := range []*node{a, b, c} {
			want(t, n, "a up, b up, c up")
			if m := n.List()[2]; m.RaftID != 44 || m.Address != "127.0.0.4:7481" {
				t.Fatalf("%+v", m)
			}
		}
	})
}

func TestACutClusterFindsItselfAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		defer pass(time.Minute) // memberlist ends its last probes
		s := simulated{t, wiretest.New(1)}
		a, b, c := s.start("a", 1, 1, 0), s.start("b", 2, 2, 0), s.start("c", 3, 3, 0)
		for _, n := range []*node{a, b, c} {
			defer n.stop(t)
		}
		cut := func(on bool) {
			for _, other := range []string{"127.0.0.1", "127.0.0.2"} {
				s.net.Cut(other, "127.0.0.3", on)
				s.net.Cut("127.0.0.3", other, on)
			}
		}
		pass(5 * time.Second)
		cut(true)
		pass(time.Minute)
		want(t, a, "a up, b up, c down")
		want(t, c, "a down, b down, c up")
		if c.Gossips() != 1 {
			t.Fatal("the gossip goes through a cut")
		}
		cut(false)
		pass(2 * time.Second)
		want(t, a, "a up, b up, c up")
		want(t, c, "a up, b up, c up")

		// What c tells of itself gets around again, too.
		pass(10 * time.Second)
		if a.Gossips() != 3 || c.Gossips() != 3 {
			t.Fatal("the gossip is still cut")
		}
		if err := c.SetRaftID(9); err != nil {
			t.Fatal(err)
		}
		if err := c.Report(cluster.Figures{Incarnation: 7, Applied: map[uint16]uint64{1: 1 << 60}, Load: 0.5}); err != nil {
			t.Fatal(err)
		}
		pass(3 * time.Second)
		if m := a.List()[2]; m.Name != "c" || m.RaftID != 9 || m.Address != "127.0.0.3:7481" || m.Incarnation != 7 || m.Applied[1] != 1<<60 {
			t.Fatalf("%+v", m)
		}
		if err := c.Leave(); err != nil {
			t.Fatal(err)
		}
		pass(3 * time.Second)
		want(t, a, "a up, b up")
		pass(20 * time.Second)
		want(t, b, "a up, b up")
	})
}

// journal is a log that tests read.
type journal struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.Write(b)
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.text.String()
}

func TestNodesMeetOverTheRealNetwork(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a secret of this test"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]wire.Credentials{
		"secret, packets over UDP":               {SecretFile: secret},
		"certificates, packets over connections": wiretest.NewAuthority(t).Issue(t.TempDir(), &x509.Certificate{}),
	} {
		t.Run(name, func(t *testing.T) { meet(t, c) })
	}
}

func meet(t *testing.T, c wire.Credentials) {
	var log journal
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	w := wire.Options{Address: "127.0.0.1:0", Credentials: c}
	a := join(t, w, cluster.Options{Node: cluster.Node{Name: "a"}, Log: logger})
	defer a.stop(t)
	seeds := []string{a.port.Addr().String()}
	b := join(t, w, cluster.Options{Node: cluster.Node{Name: "b"}, Seeds: seeds, Log: logger})
	defer b.stop(t)
	late := time.After(2 * time.Minute)
	for n, other := range map[*node]int{a: 1, b: 0} {
		for {
			if l := n.List(); len(l) == 2 && l[other].Number > 0 { // a heartbeat came
				break
			}
			select {
			case <-time.After(10 * time.Millisecond):
			case <-late:
				t.Fatal(states(n), log.String())
			}
		}
	}
	if strings.Contains(log.String(), "a secret of this test") {
		t.Fatal("the secret is in the log")
	}
}

// Its connections come from the seed's host, as those of a node that calls itself do.
func TestANodeFindsASeedWithItsPortOnAnotherLoopbackAddress(t *testing.T) {
	w := wire.Options{Address: "127.0.0.1:0", Credentials: wiretest.NewAuthority(t).Issue(t.TempDir(), &x509.Certificate{})}
	a := join(t, w, cluster.Options{Node: cluster.Node{Name: "a"}})
	defer a.stop(t)
	seed := a.port.Addr().String()
	w.Address = strings.Replace(seed, "127.0.0.1", "127.0.0.2", 1)
	free, err := new(net.ListenConfig).Listen(t.Context(), "tcp", w.Address)
	if err != nil {
		t.Skip("this machine has no second loopback address:", err)
	}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	b := join(t, w, cluster.Options{Node: cluster.Node{Name: "b"}, Seeds: []string{seed}})
	defer b.stop(t)
	for until := time.Now().Add(2 * time.Minute); len(b.List()) < 2; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal(states(b))
		}
	}
}
