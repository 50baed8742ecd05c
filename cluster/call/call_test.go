package call

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

func directoryOf(t *testing.T, version uint64) *directory.Directory {
	t.Helper()
	store := memkv.New(memkv.Options{})
	m := placement.Initial()
	m.Revision = version
	m.Version = version
	var b kv.Batch
	b.Set(directory.Key(directory.KindMap), m.Encode())
	if err := store.Apply(&b, kv.NoSync); err != nil {
		t.Fatal(err)
	}
	d, err := directory.Open(store, directory.Options{Shard: placement.First})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// follower is a group that another node leads.
type follower struct {
	lead.Group
	leader string
}

func (f follower) View() lead.View { return lead.View{Address: f.leader} }

// start serves one method, "m", under version 1 of the map.
func start(t *testing.T, g lead.Group, m Method) (address string) {
	t.Helper()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(directoryOf(t, 1), g, g)
	s.Handle("m", m)
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(t.Context(), l) })
	t.Cleanup(running.Wait)
	return l.Addr().String()
}

func clientOf(t *testing.T, d *directory.Directory, addresses ...string) (*Client, *atomic.Int64) {
	dials := new(atomic.Int64)
	c := NewClient(Options{
		Directory: d,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
		Replicas: func(placement.Number) (all []Replica) {
			for _, address := range addresses {
				all = append(all, Replica{Node: placement.Node{Address: address}})
			}
			return all
		},
	})
	t.Cleanup(c.Close)
	return c, dials
}

func echo(_ context.Context, c *Call) error { return c.Reply(c.Body) }

func TestCallsFindTheLeaderAndShareAConnection(t *testing.T) {
	m := Method{At: Leader, Versioned: true, Serve: echo}
	leader := start(t, lead.Alone, m)
	c, dials := clientOf(t, directoryOf(t, 1), start(t, follower{lead.Alone, leader}, m), leader)
	for _, size := range []int{0, 5, 3 << 20, 7} {
		body := bytes.Repeat([]byte{byte(size)}, size)
		if reply, err := c.Leader(t.Context(), 1, Request{Method: "m", Version: 1, Body: body}); err != nil || !bytes.Equal(reply, body) {
			t.Fatalf("%d bytes came back as %d: %v", size, len(reply), err)
		}
	}
	if dials.Load() != 2 {
		t.Errorf("%d connections, want one to each node", dials.Load())
	}
}

func TestAMethodEndsAtItsLimit(t *testing.T) {
	address := start(t, lead.Alone, Method{Limit: time.Millisecond, Serve: func(ctx context.Context, c *Call) error {
		<-ctx.Done()
		return echo(ctx, c)
	}})
	c, dials := clientOf(t, directoryOf(t, 1))
	for _, body := range []string{"first", "second"} {
		reply, err := c.Node(t.Context(), 1, address, Request{Method: "m", Body: []byte(body)})
		if err != nil || string(reply) != body || dials.Load() != 1 {
			t.Fatalf("%q came back as %q over %d connections: %v", body, reply, dials.Load(), err)
		}
	}
}

func TestAnOlderCallerLearnsTheMap(t *testing.T) {
	d := directoryOf(t, 0)
	c, _ := clientOf(t, d, start(t, lead.Alone, Method{Versioned: true, Serve: echo}))
	if _, err := c.Leader(t.Context(), 1, Request{Method: "m"}); !errors.Is(err, ErrOtherMap) || d.Newest().Version != 1 {
		t.Errorf("error %v, and the caller knows version %d", err, d.Newest().Version)
	}
	if d.Logged().Version != 0 {
		t.Error("a map that was only heard counts as logged")
	}
}

func TestANodeOfAnotherShardRefuses(t *testing.T) {
	c, _ := clientOf(t, directoryOf(t, 1))
	address := start(t, lead.Alone, Method{Versioned: true, Serve: echo})
	if _, err := c.Node(t.Context(), 2, address, Request{Method: "m", Version: 1}); !errors.Is(err, ErrUnavailable) {
		t.Errorf("shard 1 answers a call to shard 2 with: %v", err)
	}
}

func TestACutStreamIsNotComplete(t *testing.T) {
	own := &Error{Code: "own", Text: "refused"}
	address := start(t, lead.Alone, Method{Serve: func(_ context.Context, c *Call) error {
		err := c.Send([]byte("first"))
		switch string(c.Body) {
		case "cut":
			c.link.abort()
		case "fail":
			err = fmt.Errorf("late: %w", own)
		}
		return err
	}})
	c, _ := clientOf(t, directoryOf(t, 1), address)
	for body, want := range map[string]error{"cut": ErrBroken, "fail": own, "": io.EOF} {
		s, err := c.Open(t.Context(), 1, address, Request{Method: "m", Body: []byte(body)})
		if err != nil {
			t.Fatal(err)
		}
		if frame, err := s.Receive(); err != nil || string(frame) != "first" {
			t.Errorf("%q: first frame %q, %v", body, frame, err)
		}
		if _, err := s.Receive(); !errors.Is(err, want) || body != "" && errors.Is(err, io.EOF) {
			t.Errorf("%q ended with %v, want %v", body, err, want)
		}
		s.Close()
	}
}

func TestCloseCancelsTheHandler(t *testing.T) {
	ended := make(chan error, 1)
	address := start(t, lead.Alone, Method{Serve: func(ctx context.Context, c *Call) (err error) {
		for frame := c.Body; err == nil; {
			if err = c.Send(frame); err == nil {
				frame, err = c.Receive(ctx)
			}
		}
		ended <- err
		return err
	}})
	c, _ := clientOf(t, directoryOf(t, 1), address)
	s, err := c.Open(t.Context(), 1, address, Request{Method: "m", Body: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"a", "b"} {
		if frame, err := s.Receive(); err != nil || string(frame) != want {
			t.Fatalf("frame %q, %v, want %q", frame, err, want)
		}
		if want == "a" {
			if err := s.Send([]byte("b")); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.Close()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the handler ended with %v", err)
	}
}

func FuzzFrames(f *testing.F) {
	f.Add([]byte{0, 0, 0, 11, kindRequest, 0, 0, 0, 0, 0, 0, 0, 1, 1, 'm', 'x'})
	f.Add([]byte{0x0f, 0, 0, 0, kindRequest, 1})
	f.Fuzz(func(t *testing.T, sent []byte) {
		conn, _ := net.Pipe()
		l := newLink(conn)
		l.in.Reset(bytes.NewReader(sent))
		_, size, err := l.readHead()
		if err != nil {
			return
		}
		if c, ok := readRequest(l, size); ok && 9+len(c.Method)+len(c.Body) != size {
			t.Errorf("a request of %d bytes has the method %q and %d further bytes", size, c.Method, len(c.Body))
		}
	})
}
