package region

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/cluster/wire/wiretest"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/kv/memkv"
)

const oneWay = 35 * time.Millisecond

// rig has links on the hosts 1, 2 and so on. Host 1 is far from all others.
type rig struct {
	t         *testing.T
	network   *wiretest.Network
	processes uint64
	warnings  atomic.Int64
}

func withRig(t *testing.T, test func(r *rig)) {
	bubble.Test(t, func(t *testing.T) {
		r := &rig{t: t, network: wiretest.New(1)}
		for far := 2; far < 6; far++ {
			r.network.Delay(host(1), host(far), oneWay)
			r.network.Delay(host(far), host(1), oneWay)
		}
		test(r)
	})
}

func host(i int) string { return fmt.Sprint("127.0.0.", i) }

func at(name string, hosts ...int) map[string][]string {
	all := map[string][]string{}
	for _, i := range hosts {
		all[name] = append(all[name], host(i)+":7482")
	}
	return all
}

func (r *rig) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("region does not answer")) {
		r.warnings.Add(1)
	}
	return len(line), nil
}

func (r *rig) options(name string) Options {
	r.processes++
	return Options{
		Name: name, ID: func() string { return "id of " + name }, Process: r.processes,
		Store: memkv.New(memkv.Options{}), Now: time.Now, Log: slog.New(slog.NewTextHandler(r, nil)),
	}
}

// node is a link with the routes write and pull, which reply with the host and the body.
type node struct {
	*Link
	served atomic.Int64
	stop   func()
}

func (r *rig) start(i int, o Options, peers map[string][]string, files ...wire.Credentials) *node {
	n := &node{Link: New(o)}
	serve := func(_ context.Context, c *Call) error {
		n.served.Add(1)
		return errors.Join(c.Send(fmt.Append(nil, i, " ", c.Believed, " ")), c.Reply(c.Body))
	}
	n.Handle("write", Route{Runs: AtKeys, Serve: serve})
	n.Handle("pull", Route{Runs: Anywhere, Open: true, Serve: serve})
	n.SetPeers(peers)
	port := wire.Options{Address: host(i) + ":7482", Network: r.network.Host(host(i), host(i))}
	if len(files) > 0 {
		port.Credentials = files[0]
	}
	if err := n.Listen(r.t.Context(), port); err != nil {
		r.t.Fatal(err)
	}
	n.stop = r.run(n.Run, n.Serve, func(ctx context.Context) error {
		<-ctx.Done()
		return n.Close()
	})
	return n
}

func (r *rig) run(jobs ...func(context.Context) error) (stop func()) {
	ctx, end := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, job := range jobs {
		all.Go(func() {
			if err := job(ctx); err != nil {
				r.t.Error(err)
			}
		})
	}
	stop = func() {
		end()
		all.Wait()
	}
	r.t.Cleanup(stop)
	return stop
}

func (r *rig) pair() (eu, us *node) {
	eu = r.start(1, r.options("eu"), at("us", 2))
	us = r.start(2, r.options("us"), at("eu", 1))
	time.Sleep(3 * time.Second)
	return eu, us
}

func (r *rig) cut(a, b int, cut bool) {
	r.network.Cut(host(a), host(b), cut)
	r.network.Cut(host(b), host(a), cut)
}

// wants calls a route, and compares the reply, or else the error and a part of its text.
func (r *rig) wants(n *node, peer, route string, want error, text string) {
	r.t.Helper()
	reply, err := n.Call(r.t.Context(), peer, Request{Route: route, Body: []byte("x")})
	if !errors.Is(err, want) || err == nil && string(reply) != text || err != nil && !strings.Contains(err.Error(), text) {
		r.t.Errorf("%s at %s: got %q and %v, want %v with %q", route, peer, reply, err, want, text)
	}
}

func TestFourRequestsTakeOneRoundTrip(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, _ := r.pair()
		time.Sleep(130*time.Second + time.Second/2) // Idle connections end meanwhile.
		began := time.Now()
		var all sync.WaitGroup
		for range linksKept {
			all.Go(func() { r.wants(eu, "us", "write", nil, "2 true x") })
		}
		all.Wait()
		if took := time.Since(began); took != 2*oneWay || eu.RTT("us") != took || eu.Level("us") != level {
			t.Errorf("they took %v, and the peer is %+v", took, eu.Status().Peers)
		}
	})
}

func TestABurstSharesConnections(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		var conns sync.Map
		var count atomic.Int64
		us.Handle("burst", Route{Serve: func(_ context.Context, c *Call) error {
			if _, known := conns.LoadOrStore(c.out.Conn(), true); !known {
				count.Add(1)
			}
			return nil
		}})
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() { r.wants(eu, "us", "burst", nil, "") })
		}
		all.Wait()
		if count.Load() > linksKept+4*dialsMax {
			t.Errorf("100 requests took %d connections", count.Load())
		}
	})
}

func TestACopyBesideItsSourceOnlyPulls(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		twin := r.start(3, r.options("us"), at("eu", 1))
		r.wants(twin, "eu", "write", ErrUnavailable, "this process does not run there")
		if eu.served.Load() != 0 {
			t.Error("the copy has written")
		}
		r.wants(twin, "eu", "pull", nil, "1 false x")
		r.wants(us, "eu", "pull", nil, "1 true x")

		eu.Handle("life", Route{Serve: func(context.Context, *Call) error {
			return eu.peer("us").confirm(&head{ID: us.ID(), Process: us.o.Process})
		}})
		r.wants(us, "eu", "life", nil, "")
		eu.SetPeers(at("us", 3)) // The operator moves the region to the copy.
		r.wants(twin, "eu", "write", nil, "1 true x")
		r.wants(us, "eu", "write", ErrUnavailable, "does not run there")
		r.network.Cut(host(1), host(3), true)
		if err := eu.peer("us").confirm(&head{ID: twin.ID(), Process: twin.o.Process}); err == nil {
			t.Error("Confirm has believed an earlier ping")
		}
	})
}

func TestARestartedPeerIsBelievedAtOnce(t *testing.T) {
	withRig(t, func(r *rig) {
		_, us := r.pair()
		us.stop()
		r.wants(r.start(2, r.options("us"), at("eu", 1)), "eu", "write", nil, "1 true x")
	})
}

func TestARequestIsNeverSentTwice(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		var served atomic.Int64
		us.Handle("incr", Route{Serve: func(_ context.Context, c *Call) error {
			served.Add(1)
			return c.out.Conn().Close()
		}})
		if r.wants(eu, "us", "incr", ErrUnanswered, ""); served.Load() != 1 {
			t.Errorf("it was served %d times", served.Load())
		}
		us.Handle("half", Route{Serve: func(_ context.Context, c *Call) error { return errors.Join(c.Send([]byte("a")), c.out.Conn().Close()) }})
		r.wants(eu, "us", "half", ErrUnanswered, "")

		// A request is only sent into a cut on an open connection, and pings replace the closed ones.
		time.Sleep(3 * time.Second)
		r.cut(1, 2, true)
		r.wants(eu, "us", "write", ErrUnanswered, "")
		time.Sleep(time.Second)
		r.wants(eu, "us", "write", ErrUnreachable, "127.0.0.2:7482 does not respond")
		r.cut(1, 2, false)
		time.Sleep(2 * time.Second)
		r.wants(eu, "us", "write", nil, "2 true x")
	})
}

func TestWrongSettingsAreNamedOnceAMinute(t *testing.T) {
	for want, change := range map[string]func(us *Options, eu *node){
		"this is region ap, not us":        func(us *Options, _ *node) { us.Name = "ap" },
		"connection refused":               func(_ *Options, eu *node) { eu.SetPeers(at("us", 3)) },
		"is not the region.listen of a re": func(_ *Options, eu *node) { eu.SetPeers(map[string][]string{"us": {host(2) + ":7481"}}) },
	} {
		withRig(t, func(r *rig) {
			r.port(2)
			eu := r.start(1, r.options("eu"), at("us", 2))
			o := r.options("us")
			o.Log = nil
			change(&o, eu)
			r.start(2, o, at("eu", 1))
			time.Sleep(5 * time.Second)
			before := r.warnings.Load()
			time.Sleep(time.Minute)
			r.wants(eu, "us", "write", ErrUnreachable, want)
			if p := eu.Status().Peers[0]; p.State == StateUp || !strings.Contains(p.LastError, want) || r.warnings.Load() != before+1 {
				t.Errorf("%s: %d warnings in a minute, and %+v", want, r.warnings.Load()-before, p)
			}
		})
	}
}

func TestAStrangerAndAnotherProtocolLevelAreRefused(t *testing.T) {
	withRig(t, func(r *rig) {
		eu, us := r.pair()
		r.wants(r.start(3, r.options("ap"), at("eu", 1)), "eu", "pull", ErrUnreachable, "region.peers of eu does not name ap")
		speak := func(newest, oldest int) {
			us.Handle(routePing, Route{Serve: func(_ context.Context, c *Call) error {
				return c.ReplyJSON(pong{Level: newest, LevelMin: oldest, Features: cluster.Level})
			}})
			time.Sleep(2 * time.Second)
		}
		if speak(level+1, level); eu.Level("us") != level {
			t.Errorf("they speak level %d", eu.Level("us"))
		}
		speak(level+2, level+1)
		r.wants(eu, "us", "pull", ErrUnreachable, "upgrade the older one")
	})
}

func TestACertificateSpeaksForItsRegionOnly(t *testing.T) {
	withRig(t, func(r *rig) {
		ca := wiretest.NewAuthority(r.t)
		issue := func(name string) wire.Credentials {
			return ca.Issue(r.t.TempDir(), &x509.Certificate{DNSNames: []string{name}})
		}
		eu := r.start(1, r.options("eu"), at("us", 2), issue("eu"))
		us := r.start(2, r.options("us"), at("eu", 1), issue("us"))
		r.wants(us, "eu", "write", nil, "1 true x")
		us.stop()
		other := r.start(2, r.options("us"), at("eu", 1), issue("ap"))
		time.Sleep(3 * time.Second)
		r.wants(other, "eu", "pull", ErrUnreachable, "refuses the request: the certificate of region us lacks")
		r.wants(eu, "us", "pull", ErrUnreachable, "the certificate of region us lacks")
	})
}

func TestHellosOutlastAnErrorAndStoredOnesARestart(t *testing.T) {
	withRig(t, func(r *rig) {
		o := r.options("eu")
		eu := r.start(1, o, at("us", 2))
		us := r.start(2, r.options("us"), at("eu", 1))
		var fails atomic.Bool
		say := func(_ context.Context, peer string) (any, error) {
			if fails.Load() {
				return nil, errors.New("no barrier")
			}
			return "for " + peer, nil
		}
		for _, n := range []*node{eu, us} {
			n.Say("stored", Section{Say: say, Stored: true})
			n.Say("passing", Section{Say: say})
		}
		time.Sleep(3 * time.Second)
		fails.Store(true)
		time.Sleep(10 * time.Second)
		var text string
		if h, ok := eu.Hear("us", "passing", &text); !ok || text != "for eu" || h.ID != us.ID() || time.Since(h.At) < 10*time.Second {
			t.Errorf("heard %q in %+v", text, h)
		}
		again := New(o)
		if h, ok := again.Hear("us", "stored", &text); !ok || !h.At.IsZero() {
			t.Errorf("after a restart it has %+v", h)
		}
		if _, ok := again.Hear("us", "passing", &text); ok {
			t.Error("a section was stored that is not to be")
		}
	})
}

// leadership is the log of a host in a shard whose leader a test sets.
type leadership struct {
	lead.Group
	host   int
	leader *atomic.Int64
}

func (g leadership) View() lead.View { return lead.View{Here: g.leader.Load() == int64(g.host)} }

// port opens a host's port for its own cluster.
func (r *rig) port(i int) *wire.Port {
	port, err := wire.Listen(r.t.Context(), wire.Options{Address: host(i) + ":7481", Network: r.network.Host(host(i), host(i))})
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { port.Close() })
	return port
}

// member starts a node of us, where the hosts 2 and 3 are shard 1 and host 4 is shard 2.
func (r *rig) member(i int, leader *atomic.Int64) *node {
	port := r.port(i)
	shards := map[placement.Number][]int{1: {2, 3}, 2: {4}}
	c := &Cluster{Shard: placement.Number(max(i-2, 1)), Server: call.NewServer(nil, lead.Alone, lead.Alone), Samples: lead.Alone, Keys: lead.Alone}
	if c.Shard == placement.First {
		c.Keys = leadership{host: i, leader: leader}
		c.Samples = c.Keys
	}
	c.Processes = func() []uint64 { return []uint64{102, 103, 104} }
	c.Client = call.NewClient(call.Options{
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			return port.Dial(ctx, address, call.Protocol)
		},
		Replicas: func(shard placement.Number) (all []call.Replica) {
			for _, n := range shards[shard] {
				all = append(all, call.Replica{Node: placement.Node{Address: host(n) + ":7481"}, Self: n == i})
			}
			return all
		},
	})
	r.t.Cleanup(c.Client.Close)
	lane := port.Accept(call.Protocol)
	r.run(func(ctx context.Context) error { return c.Server.Run(ctx, lane) })
	o := r.options("us")
	o.Cluster = c
	o.Process = uint64(100 + i)
	n := r.start(i, o, at("eu", 1))
	second := func(context.Context, Request) (placement.Number, error) { return 2, nil }
	n.Handle("second", Route{Shard: second, Serve: func(_ context.Context, c *Call) error { return c.ReplyJSON(i) }})
	return n
}

func TestARequestFindsItsLeader(t *testing.T) {
	withRig(t, func(r *rig) {
		var leader atomic.Int64
		leader.Store(3)
		eu := r.start(1, r.options("eu"), at("us", 2, 3))
		us := []*node{r.member(2, &leader), r.member(3, &leader), r.member(4, &leader)}
		time.Sleep(3 * time.Second)
		r.wants(eu, "us", "write", nil, "3 true x")
		r.wants(eu, "us", "pull", nil, "2 true x")
		r.wants(eu, "us", "second", nil, "4")
		r.wants(us[2], "eu", "write", nil, "1 true x")

		own := &Error{Code: "own", Text: "a part's own error"}
		for i, n := range us[:2] {
			n.Handle("moves", Route{Serve: func(context.Context, *Call) error {
				if i == 0 {
					return fmt.Errorf("at the new leader: %w", own)
				}
				leader.Store(2)
				return ErrNotLeader
			}})
		}
		r.wants(eu, "us", "moves", own, "at the new leader")
		leader.Store(0)
		r.wants(eu, "us", "write", ErrUnavailable, "shard 1 of us has no leader")
		r.wants(eu, "us", "second", nil, "4")

		leader.Store(3)
		time.Sleep(10 * time.Second)
		r.cut(1, 3, true) // Only host 2 is left,
		time.Sleep(10 * time.Second)
		r.cut(1, 3, false)
		r.cut(2, 3, true) // and it loses its leader.
		time.Sleep(20 * time.Second)
		r.wants(eu, "us", "pull", nil, "3 true x")
	})
}

func TestSharesOfShardsAddUp(t *testing.T) {
	s := (*Link)(nil).Status()
	s.Peer("us").State = StateUp
	for _, lag := range []*float64{new(2.0), nil, new(1.0)} {
		s.Add(Status{Peers: []PeerStatus{{Name: "us", KeyLagSeconds: lag, QueuedBytes: 5}, {Name: "gone"}}, Warnings: []string{"same"}})
	}
	p := s.Peers[0]
	if len(s.Peers) != 1 || *p.KeyLagSeconds != 2 || p.SampleLagSeconds != nil || p.QueuedBytes != 15 || len(s.Warnings) != 1 {
		t.Errorf("got %+v", s)
	}
}

func FuzzDecodeHead(f *testing.F) {
	const golden = "\x3c" + `{"route":"write","from":"eu","to":"us","id":"a","process":7}body`
	got := head{Request: Request{Route: "write", Body: []byte("body")}, From: "eu", To: "us", ID: "a", Process: 7}.encode()
	if string(got) != golden {
		f.Errorf("got %q", got)
	}
	f.Add([]byte(golden))
	f.Add([]byte(golden[:20]))
	f.Fuzz(func(t *testing.T, b []byte) {
		h, err := decodeHead(b)
		if err != nil {
			return
		}
		if again, err := decodeHead(h.encode()); err != nil || !bytes.Equal(again.encode(), h.encode()) {
			t.Errorf("%q does not read back: %v", b, err)
		}
	})
}
