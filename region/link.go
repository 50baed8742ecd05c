package region

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

const (
	protocol = "varve-region/1"
	method   = "region"
	// level is the newest protocol level of this version, and levelMin the oldest that it still speaks.
	level, levelMin = 1, 1
)

// Options connect a Link to its node.
type Options struct {
	Name string
	// ID returns what all nodes of this region have in common.
	ID func() string
	// Process is a random number of this process, not 0.
	Process uint64
	// Store is this node's own. It keeps the stored sections of the peers' hellos.
	Store   kv.Store
	Cluster *Cluster // nil on a single node
	Now     func() time.Time
	Log     *slog.Logger
}

// Cluster is how a member reaches the other nodes of its region.
type Cluster struct {
	Shard         placement.Number
	Samples, Keys lead.Group // the logs of that shard
	Client        *call.Client
	Server        *call.Server
	// Processes returns Options.Process of the other nodes.
	Processes func() []uint64
}

// Link is a node's connection with the other regions.
type Link struct {
	o       Options
	port    *wire.Port
	lane    net.Listener
	named   bool // Certificates have the names of regions.
	serving atomic.Bool
	hellos  hellos
	reload  chan struct{}

	mu     sync.RWMutex
	peers  map[string]*peer
	routes map[string]Route
	lags   map[Kind]func(peer string) (time.Duration, bool)
}

// New returns a link without peers and without a port.
func New(o Options) *Link {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	l := &Link{
		o: o, reload: make(chan struct{}, 1),
		peers: map[string]*peer{}, routes: map[string]Route{}, lags: map[Kind]func(string) (time.Duration, bool){},
	}
	l.hellos.open(o.Store, o.Log)
	l.Handle(routePing, Route{Runs: Anywhere, Open: true, Serve: l.servePing})
	l.Handle(routeHello, Route{Open: true, Serve: l.serveHello})
	l.Handle(routeNews, Route{Serve: l.serveNews})
	if o.Cluster != nil {
		o.Cluster.Server.Handle(method, call.Method{Serve: l.servePassed})
	}
	return l
}

// Listen takes the port. Close frees it.
func (l *Link) Listen(ctx context.Context, o wire.Options) (err error) {
	o.NoPackets = true
	o.Of = "region link"
	o.Now = l.o.Now
	o.Log = l.o.Log.With("port", "region")
	if l.port, err = wire.Listen(ctx, o); err != nil {
		return fmt.Errorf("open region.listen: %w", err)
	}
	l.named = o.CertFile != ""
	l.lane = l.port.Accept(protocol)
	return nil
}

// Close frees the port, after Run has returned.
func (l *Link) Close() error {
	if l.port == nil {
		return nil
	}
	return l.port.Close()
}

// Name returns the name of this region.
func (l *Link) Name() string { return l.o.Name }

// ID returns the id of this region's cluster, or of its single store. A restore may keep it.
func (l *Link) ID() string { return l.o.ID() }

// Peers returns the names of the other regions, sorted. Changed tells of a reload.
func (l *Link) Peers() []string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Sorted(maps.Keys(l.peers))
}

// SetPeers says at which addresses the other regions answer.
func (l *Link) SetPeers(addresses map[string][]string) {
	l.mu.Lock()
	for name, p := range l.peers {
		if !slices.Equal(p.addresses, addresses[name]) {
			p.end()
			delete(l.peers, name)
		}
	}
	for name, list := range addresses {
		if l.peers[name] == nil {
			l.peers[name] = newPeer(l, name, list)
		}
	}
	l.mu.Unlock()
	l.hellos.announce()
	sleep.Wake(l.reload)
}

func (l *Link) peer(name string) *peer {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.peers[name]
}

// Run answers pings and keeps in touch with the peers until ctx ends.
func (l *Link) Run(ctx context.Context) error {
	ctx, end := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer end()
	defer health.PollJob(ctx, "reload of the region's certificates", l.port.LoadCertificates)()
	server := call.NewServer(nil, lead.Alone, lead.Alone)
	server.Handle(method, call.Method{Serve: l.serveEntered})
	failed := make(chan error, 1)
	all.Go(func() { failed <- server.Run(ctx, l.lane) })
	for {
		for _, name := range l.Peers() {
			if p := l.peer(name); p != nil && !p.started {
				p.started = true
				all.Go(func() { p.run(ctx) })
			}
		}
		select {
		case <-l.reload:
		case err := <-failed:
			return err
		}
	}
}

// Serve lets requests through to the routes until ctx ends. It runs once the node has recovered.
func (l *Link) Serve(ctx context.Context) error {
	l.serving.Store(true)
	<-ctx.Done()
	return nil
}

// Request is what one region asks of another.
type Request struct {
	Route string            `json:"route"`
	Args  map[string]string `json:"args,omitempty"` // valid UTF-8
	Body  []byte            `json:"-"`
}

// Call sends a request to a peer, and returns the handler's frames joined. See Stream.
func (l *Link) Call(ctx context.Context, peer string, r Request) (reply []byte, err error) {
	err = l.Stream(ctx, peer, r, func(frame []byte) error {
		reply = append(reply, frame...)
		return nil
	})
	return reply, err
}

// Ask is Call for a question and a reply in JSON. The handler's end is call.Answer.
func Ask[R any](ctx context.Context, l *Link, peer string, r Request, question any) (reply R, err error) {
	r.Body, err = call.Encode(question)
	if err != nil {
		return reply, err
	}
	return call.JSON[R](l.Call(ctx, peer, r))
}

// Stream sends a request to a peer once, and calls each with the handler's frames. A frame is valid until
// each returns. Stream returns nil only if the handler has. It fails at once while the peer's pings fail,
// and gives up when one does. It has no other time limit than that of ctx.
func (l *Link) Stream(ctx context.Context, peer string, r Request, each func(frame []byte) error) error {
	p := l.peer(peer)
	if p == nil {
		return fmt.Errorf("%w: region.peers does not name %s", ErrUnreachable, peer)
	}
	c, err := p.await(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	return p.stream(ctx, c.address, r, each)
}

// receive calls each with the frames of a call. It tells a failed connection by ErrUnanswered.
func receive(s *call.Stream, each func(frame []byte) error) error {
	defer s.Close()
	for {
		frame, err := s.Receive()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return unanswered(err)
		}
		if err := each(frame); err != nil {
			return err
		}
	}
}

func unanswered(err error) error {
	if errors.Is(err, call.ErrBroken) {
		return fmt.Errorf("%w: %s", ErrUnanswered, err.Error())
	}
	return err
}

// checkName returns nil if the other end of a connection may speak for a region. With a shared secret
// all may.
func (l *Link) checkName(conn net.Conn, name string) error {
	if !l.named {
		return nil
	}
	if secured, ok := conn.(*tls.Conn); ok && secured.ConnectionState().PeerCertificates[0].VerifyHostname(name) == nil {
		return nil
	}
	return fmt.Errorf("the certificate of region %s lacks the DNS name %s", name, name)
}
