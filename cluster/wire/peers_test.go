package wire_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
)

// member is one node of a simulated network.
type member struct {
	port  *wire.Port
	peers *wire.Peers
	log   journal

	mu   sync.Mutex
	came map[uint64][][]byte
}

func (m *member) receive(from uint64, frame []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.came[from] = append(m.came[from], frame)
}

// heard returns what came from a peer since the last call.
func (m *member) heard(from uint64) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var words []string
	for _, frame := range m.came[from] {
		words = append(words, string(frame))
	}
	delete(m.came, from)
	return words
}

func (m *member) stop(t *testing.T) {
	if err := m.peers.Close(); err != nil {
		t.Error(err)
	}
	if err := m.port.Close(); err != nil {
		t.Error(err)
	}
}

func start(t *testing.T, h wire.Network, address string, o wire.PeersOptions) *member {
	t.Helper()
	m := &member{came: map[uint64][][]byte{}}
	port, err := wire.Listen(t.Context(), wire.Options{Address: address, Network: h, Log: m.log.logger()})
	if err != nil {
		t.Fatal(err)
	}
	o.Receive = m.receive
	if o.Cluster == "" {
		o.Cluster = "one"
	}
	m.port = port
	if m.peers, err = wire.OpenPeers(port, o); err != nil {
		t.Fatal(err)
	}
	return m
}

// settle lets the nodes connect.
func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestAConnectionServesBothDirections(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := wiretest.New(1)
		a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1})
		b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
		defer a.stop(t)
		defer b.stop(t)
		a.peers.Set(2, "b:7481") // b does not know where a is
		settle(time.Second)
		a.peers.Send(2, []byte("question"))
		b.peers.Send(1, []byte("answer"))
		settle(time.Millisecond)
		if q, r := b.heard(1), a.heard(2); !slices.Equal(q, []string{"question"}) || !slices.Equal(r, []string{"answer"}) {
			t.Fatal(q, r)
		}
	})
}

func TestMetricsTellOfFramesAndMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := wiretest.New(1)
		registry := prometheus.NewRegistry()
		value := func(name string) float64 {
			families, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range families {
				if f.GetName() == "varve_wire_"+name {
					return f.Metric[0].GetCounter().GetValue() + f.Metric[0].GetGauge().GetValue()
				}
			}
			return -1
		}
		a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1, Registerer: registry})
		b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
		a.peers.Set(2, "b:7481")
		settle(time.Second)
		a.peers.Send(2, make([]byte, 100))
		a.peers.Send(3, make([]byte, 100))
		b.peers.Send(1, make([]byte, 50))
		settle(time.Second)
		for name, want := range map[string]float64{
			"sent_bytes_total": 100, "received_bytes_total": 50, "dropped_messages_total": 1, "connected_members": 1,
		} {
			if got := value(name); got != want {
				t.Errorf("%s is %v, want %v", name, got, want)
			}
		}
		b.stop(t)
		settle(time.Second)
		if got := value("connected_members"); got != 0 {
			t.Errorf("%v members are connected", got)
		}
		a.stop(t)
		if got := value("connected_members"); got != -1 {
			t.Error("metrics outlive their node")
		}
	})
}

func TestFramesKeepTheirOrderAndSize(t *testing.T) {
	got := make(chan []byte, 1000)
	var nodes [2]*wire.Peers
	for i := range nodes { // over TCP
		port := listen(t, wire.Options{})
		peers, err := wire.OpenPeers(port, wire.PeersOptions{
			Cluster: "one", ID: uint64(i + 1), Receive: func(_ uint64, frame []byte) { got <- frame },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer peers.Close()
		if nodes[i] = peers; i == 1 {
			nodes[0].Set(2, port.Addr().String())
		}
	}
	hello := []byte("hello")
	for done := false; !done; { // what is sent before they are connected may be dropped
		nodes[0].Send(2, hello)
		select {
		case <-got:
			done = true
		case <-time.After(10 * time.Millisecond):
		}
	}
	sizes := []int{1, wire.FrameBytesMax, 64 << 10, 3}
	for i, size := range sizes {
		frame := bytes.Repeat([]byte{byte(i)}, size)
		nodes[0].Send(2, frame)
	}
	for i := 0; i < len(sizes); {
		frame := <-got
		if bytes.Equal(frame, hello) {
			continue
		}
		if len(frame) != sizes[i] || frame[0] != byte(i) || frame[len(frame)-1] != byte(i) {
			t.Fatalf("frame %d has %d bytes", i, len(frame))
		}
		i++
	}
}

func TestOldFramesGoWhenAPeerDoesNotTakeThem(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := wiretest.New(1)
		a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1, QueueFrames: 100, QueueBytes: 8000})
		b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
		defer a.stop(t)
		defer b.stop(t)
		n.Cut("127.0.0.1", "127.0.0.2", true)
		a.peers.Set(2, "b:7481")
		for i := range 1000 { // before the connection
			a.peers.Send(2, binary.BigEndian.AppendUint64(nil, uint64(i)))
		}
		n.Cut("127.0.0.1", "127.0.0.2", false)
		settle(time.Second)
		if got := b.heard(1); len(got) != 100 || binary.BigEndian.Uint64([]byte(got[99])) != 999 {
			t.Fatalf("%d frames", len(got))
		}
		n.Cut("127.0.0.1", "127.0.0.2", true)
		n.Cut("127.0.0.2", "127.0.0.1", true)
		settle(20 * time.Second)
		for range 1000 {
			a.peers.Send(2, make([]byte, 1000))
		}
		n.Cut("127.0.0.1", "127.0.0.2", false)
		n.Cut("127.0.0.2", "127.0.0.1", false)
		settle(3 * time.Second)
		if got := b.heard(1); len(got) > 8 {
			t.Fatalf("%d frames of 1000 bytes, the limit is 8000 bytes", len(got))
		}
	})
}

// talk reports whether a frame gets from one to the other.
func talk(from, to *member, fromID, toID uint64) bool {
	to.heard(fromID)
	from.peers.Send(toID, []byte("x"))
	settle(100 * time.Millisecond)
	return len(to.heard(fromID)) > 0
}

func TestACutIsNoticedAndHeals(t *testing.T) {
	for _, oneWay := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			n := wiretest.New(1)
			a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1})
			b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
			defer a.stop(t)
			defer b.stop(t)
			a.peers.Set(2, "b:7481")
			b.peers.Set(1, "a:7481")
			settle(time.Second)
			if !talk(a, b, 1, 2) || !talk(b, a, 2, 1) {
				t.Fatal("not connected")
			}
			n.Cut("127.0.0.1", "127.0.0.2", true)
			n.Cut("127.0.0.2", "127.0.0.1", !oneWay)
			settle(10 * time.Minute)
			if talk(a, b, 1, 2) {
				t.Fatal("the cut lets frames through")
			}
			n.Cut("127.0.0.1", "127.0.0.2", false)
			n.Cut("127.0.0.2", "127.0.0.1", false)
			settle(2500 * time.Millisecond)
			if !talk(a, b, 1, 2) || !talk(b, a, 2, 1) {
				t.Fatal("not connected after the cut")
			}
		})
	}
}

func TestANodeThatComesBackElsewhereIsThereAtOnce(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := wiretest.New(1)
		a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1})
		defer a.stop(t)
		b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
		a.peers.Set(2, "b:7481")
		b.peers.Set(1, "a:7481")
		settle(time.Second)
		// b loses its power: a's connection stays half open.
		n.Cut("127.0.0.1", "127.0.0.2", true)
		n.Cut("127.0.0.2", "127.0.0.1", true)
		b.stop(t)
		b = start(t, n.Host("b", "127.0.0.3"), "b:7481", wire.PeersOptions{ID: 2})
		defer b.stop(t)
		b.peers.Set(1, "a:7481")
		settle(50 * time.Millisecond)
		if !talk(a, b, 1, 2) || !talk(b, a, 2, 1) {
			t.Fatal("not connected")
		}
	})
}

func TestWhatDiffersIsSaidOnBothSides(t *testing.T) {
	for _, c := range []struct {
		cluster    string
		id, wanted uint64
		dials      string
		answers    string
	}{
		{"two", 2, 2, `belongs to cluster \"two\", and this one to \"one\"`, `belongs to cluster \"one\", and this one to \"two\"`},
		{"one", 3, 2, "has Raft id 3, and 2 was looked for", "looks for Raft id 2, and this one has 3"},
	} {
		bubble.Test(t, func(t *testing.T) {
			n := wiretest.New(1)
			a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1})
			b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: c.id, Cluster: c.cluster})
			defer a.stop(t)
			defer b.stop(t)
			a.peers.Set(c.wanted, "b:7481")
			settle(30 * time.Second)
			a.peers.Send(c.wanted, []byte("x"))
			settle(10 * time.Second)
			if got := b.heard(1); got != nil {
				t.Fatal("a frame reached a stranger")
			}
			for log, want := range map[string]string{a.log.String(): c.dials, b.log.String(): c.answers} {
				if strings.Count(log, want) != 1 {
					t.Errorf("%s\nwanted once: %s", log, want)
				}
			}
		})
	}
}

func TestARemovedMemberIsToldSo(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := wiretest.New(1)
		a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1})
		b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
		defer a.stop(t)
		defer b.stop(t)
		a.peers.Set(2, "b:7481")
		b.peers.Set(1, "a:7481")
		settle(time.Second)
		a.peers.Remove(2)
		settle(5 * time.Second)
		if talk(b, a, 2, 1) || !strings.Contains(b.log.String(), "this node was removed") {
			t.Fatal(b.log.String())
		}
		a.peers.Set(2, "b:7481")
		settle(5 * time.Second)
		if !talk(b, a, 2, 1) || !talk(a, b, 1, 2) {
			t.Fatal("not connected once it is a member again")
		}
	})
}

func BenchmarkFramesBetweenTwoNodes(b *testing.B) {
	for _, size := range []int{100, 64 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			got := make(chan struct{}, 1<<20)
			var peers [2]*wire.Peers
			for i := range peers {
				port, err := wire.Listen(b.Context(), wire.Options{Address: "127.0.0.1:0"})
				if err != nil {
					b.Fatal(err)
				}
				defer port.Close()
				if peers[i], err = wire.OpenPeers(port, wire.PeersOptions{
					Cluster: "one", ID: uint64(i + 1), Receive: func(uint64, []byte) { got <- struct{}{} },
				}); err != nil {
					b.Fatal(err)
				}
				defer peers[i].Close()
				peers[0].Set(2, port.Addr().String())
			}
			time.Sleep(100 * time.Millisecond)
			frame := make([]byte, size)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				peers[0].Send(2, frame)
				<-got
			}
		})
	}
}

func TestRefusedProtocolIsLoggedOnlyIfItLasts(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := wiretest.New(1)
		a := start(t, n.Host("a", "127.0.0.1"), "a:7481", wire.PeersOptions{ID: 1})
		b := start(t, n.Host("b", "127.0.0.2"), "b:7481", wire.PeersOptions{ID: 2})
		defer a.stop(t)
		defer b.stop(t)
		if err := b.peers.Close(); err != nil {
			t.Fatal(err)
		}
		a.peers.Set(2, "b:7481")
		for _, want := range []int{0, 1} {
			settle(10 * time.Second)
			for _, log := range []string{a.log.String(), b.log.String()} {
				if strings.Count(log, "level=WARN") != want {
					t.Errorf("want %d warnings: %s", want, log)
				}
			}
		}
	})
}
