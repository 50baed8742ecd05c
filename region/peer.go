package region

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	routePing   = "ping"
	pingPause   = time.Second
	pingMax     = 3 * time.Second
	linksKept   = 4
	noticePause = time.Minute // The log has a peer's failures at most this often.
	// dialsMax bounds the handshakes with a peer that are under way. Else a slow peer gets ever more of them.
	dialsMax = 16
	// A request that has got no connection tries again after connectPause, for connectMax.
	connectPause, connectMax = 10 * time.Millisecond, 4 * time.Second
)

// errTooOld is the result of a ping if the peer's release is too old. The exchange with that peer then pauses as in an
// outage, so both regions keep the data that they have queued.
var errTooOld = fmt.Errorf("%w: regions take one release at a time, and the link is paused. "+
	"Upgrade the region that runs a release before %[2]s to %[2]s first. See docs/reference/OLD-RELEASES.md#a-cluster-with-old-nodes",
	ErrForbidden, cluster.OldestRelease)

// pong is the reply to a ping. The node that has the address gives it.
type pong struct {
	ID        string    `json:"id"`
	Processes []uint64  `json:"processes"`
	Level     int       `json:"level"`
	LevelMin  int       `json:"levelMin"`
	Time      time.Time `json:"time"`
	// Features is cluster.Level. Releases before cluster.OldestRelease send none.
	Features uint32 `json:"features,omitempty"`
}

func (l *Link) servePing(_ context.Context, c *Call) error {
	p := pong{ID: l.ID(), Processes: []uint64{l.o.Process}, Level: level, LevelMin: levelMin, Features: cluster.Level}
	if l.o.Cluster != nil {
		p.Processes = append(p.Processes, l.o.Cluster.Processes()...)
	}
	p.Time = l.o.Now()
	return c.ReplyJSON(p)
}

// contact is the outcome of a ping. It never changes.
type contact struct {
	pong
	address     string
	index       uint32 // of the address
	rtt, offset time.Duration
	clock       clockEstimate // from this ping and the earlier ones
	err         error         // nil: the peer has answered
	// life ends the calls to the address when a ping fails.
	life context.Context
	end  context.CancelFunc
}

// notes are what the status and the log know of a peer's pings and hellos.
type notes struct {
	failure        string
	failed, warned time.Time
	told           bool // The log has a success after its last failure.
}

// peer is another region at its configured addresses. A reload of those makes a new one.
type peer struct {
	link      *Link
	name      string
	addresses []string
	client    *call.Client
	pinger    *call.Client // Pings have a connection of their own, so that no load fails them.
	life      context.Context
	end       context.CancelFunc
	started   bool // Link.Run owns it.
	wake      chan struct{}
	tried     chan struct{} // closed after the first ping

	contact atomic.Pointer[contact]
	next    atomic.Uint32 // the address that a ping tries first

	pinging chan struct{} // a lock
	pings   atomic.Uint64 // that have begun

	mu    sync.Mutex
	notes notes
}

func newPeer(l *Link, name string, addresses []string) *peer {
	p := &peer{
		link: l, name: name, addresses: addresses,
		wake: make(chan struct{}, 1), tried: make(chan struct{}), pinging: make(chan struct{}, 1),
	}
	p.life, p.end = context.WithCancel(context.Background())
	p.pinger = call.NewClient(call.Options{Dial: p.dial})
	dials := make(chan struct{}, dialsMax)
	p.client = call.NewClient(call.Options{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		select {
		case dials <- struct{}{}:
			defer func() { <-dials }()
			return p.dial(ctx, address)
		default:
			return nil, errors.New("all connections are busy")
		}
	}})
	return p
}

func (p *peer) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := p.link.port.Dial(ctx, address, protocol)
	if err != nil {
		return nil, err
	}
	if err := p.link.checkName(conn, p.name); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// run pings the peer and pulls its hello until ctx ends, or a reload removes the peer. A hello that waits
// for a leader holds up no ping.
func (p *peer) run(ctx context.Context) {
	defer p.client.Close()
	defer p.pinger.Close()
	defer context.AfterFunc(ctx, p.end)()
	answered := make(chan struct{}, 1)
	var hellos sync.WaitGroup
	defer hellos.Wait()
	hellos.Go(func() { p.pullHellos(answered) })
	tick := time.NewTicker(pingPause)
	defer tick.Stop()
	for p.life.Err() == nil {
		if c := p.ping(); c.err != nil {
			p.note(c, c.err)
		} else {
			sleep.Wake(answered)
		}
		select {
		case <-tick.C:
		case <-p.wake:
		case <-p.life.Done():
		}
	}
}

// pullHellos also keeps connections open, so that a request waits for no handshake.
func (p *peer) pullHellos(answered <-chan struct{}) {
	for sleep.On(p.life, answered) {
		c := p.contact.Load()
		if c.err != nil {
			continue
		}
		err := p.pullHello(c)
		if c.life.Err() != nil { // A ping has failed, and tells why.
			continue
		}
		p.note(c, err)
		_ = p.client.Warm(c.life, c.address, linksKept) // The next ping tells of a failure.
	}
}

// note keeps the outcome of a round for the status. The log gets a failure once a minute, and its end.
func (p *peer) note(c *contact, err error) {
	if p.life.Err() != nil {
		return
	}
	now := p.link.o.Now()
	p.mu.Lock()
	warns := err != nil && now.Sub(p.notes.warned) >= noticePause
	tells := err == nil && !p.notes.told
	if err != nil {
		p.notes.failure = err.Error()
		p.notes.failed = now
	}
	if warns {
		p.notes.warned = now
	}
	p.notes.told = !warns && (tells || p.notes.told)
	p.mu.Unlock()
	if warns {
		p.link.o.Log.Warn("region does not answer", "peer", p.name, "error", err)
	} else if tells {
		p.link.o.Log.Info("region answers", "peer", p.name, "address", c.address, "rtt", c.rtt)
	}
}

// ping returns the outcome of a ping that began after the call. Concurrent callers share one.
func (p *peer) ping() *contact {
	before := p.pings.Load()
	p.pinging <- struct{}{}
	defer func() { <-p.pinging }()
	last := p.contact.Load()
	if p.pings.Load() > before {
		return last
	}
	p.pings.Add(1)
	c := p.pingAny(last)
	if last != nil {
		c.clock = last.clock
	}
	if c.err == nil {
		c.clock = c.clock.refine(c.offset, c.rtt)
	}
	if last != nil && last.life != nil && last.life.Err() == nil {
		c.life = last.life
		c.end = last.end
	} else if c.err == nil {
		c.life, c.end = context.WithCancel(p.life)
	}
	if last != nil && slices.ContainsFunc(last.Processes, func(n uint64) bool { return !slices.Contains(c.Processes, n) }) {
		p.client.Drop(last.address) // A process has ended, and its connections with it.
	}
	p.contact.Store(c)
	if last == nil {
		close(p.tried)
	}
	if last == nil || (last.err == nil) != (c.err == nil) {
		p.link.hellos.announce()
	}
	return c
}

// pingAny tries each address once. It ends the calls under way if the last address fails.
func (p *peer) pingAny(last *contact) *contact {
	var err error
	first := p.next.Load()
	for i := range uint32(len(p.addresses)) {
		index := (first + i) % uint32(len(p.addresses))
		address := p.addresses[index]
		c, failed := p.pingAt(address)
		if failed == nil {
			c.index = index
			p.next.CompareAndSwap(first, index)
			return c
		}
		if err == nil || errors.Is(failed, ErrForbidden) {
			err = explain(address, failed)
		}
		if last != nil && last.address == address {
			last.end()
		}
		p.client.Drop(address)
		p.pinger.Drop(address)
	}
	return &contact{err: err}
}

// explain words the failure of a ping for the operator.
func explain(address string, err error) error {
	text := strings.TrimPrefix(err.Error(), call.ErrBroken.Error()+": ")
	switch {
	case !errors.Is(err, call.ErrBroken):
		return fmt.Errorf("%s: %w", address, err)
	case strings.Contains(text, "application protocol"), strings.Contains(text, "does not look like a TLS"):
		return fmt.Errorf("%s is not the region.listen of a region: %s", address, text)
	case strings.Contains(text, context.DeadlineExceeded.Error()):
		return fmt.Errorf("%s does not respond", address)
	case strings.Contains(text, address):
		return errors.New(text)
	}
	return fmt.Errorf("%s: %s", address, text)
}

func (p *peer) pingAt(address string) (*contact, error) {
	ctx, cancel := context.WithTimeout(p.life, pingMax)
	defer cancel()
	if err := p.pinger.Warm(ctx, address, 1); err != nil { // A handshake is no part of the round trip.
		return nil, err
	}
	c := &contact{address: address}
	sent := p.link.o.Now()
	reply, err := p.pinger.Node(ctx, 0, address, call.Request{Method: method, Body: p.encode(Request{Route: routePing})})
	if err != nil {
		return nil, err
	}
	c.rtt = p.link.o.Now().Sub(sent)
	if err := json.Unmarshal(reply, &c.pong); err != nil {
		return nil, fmt.Errorf("read the reply to a ping: %w", err)
	}
	c.offset = c.Time.Sub(sent.Add(c.rtt / 2))
	if c.Level < levelMin || c.LevelMin > level {
		return nil, fmt.Errorf("%w: it speaks protocol levels %d to %d, and this region %d to %d: upgrade the older one",
			ErrForbidden, c.LevelMin, c.Level, levelMin, level)
	}
	if c.Features < cluster.Level {
		return nil, errTooOld
	}
	return c, nil
}

// await returns the last contact if the peer has answered. It waits only for the first ping.
func (p *peer) await(ctx context.Context) (*contact, error) {
	select {
	case <-p.tried:
	case <-p.life.Done():
	case <-ctx.Done():
	}
	switch c := p.contact.Load(); {
	case c == nil:
		return nil, fmt.Errorf("%w: %s has not answered yet", ErrUnreachable, p.name)
	case c.err != nil:
		return nil, fmt.Errorf("%w: %s: %s", ErrUnreachable, p.name, c.err.Error())
	case c.life.Err() != nil || ctx.Err() != nil:
		return nil, fmt.Errorf("%w: %s has not answered in time", ErrUnreachable, p.name)
	default:
		return c, nil
	}
}

func (p *peer) encode(r Request) []byte {
	return head{Request: r, From: p.link.o.Name, To: p.name, ID: p.link.ID(), Process: p.link.o.Process}.encode()
}

func (p *peer) stream(ctx context.Context, address string, r Request, each func(frame []byte) error) error {
	request := call.Request{Method: method, Body: p.encode(r), Once: true}
	until := time.Now().Add(connectMax)
	s, err := p.client.Open(ctx, 0, address, request)
	if errors.Is(err, call.ErrBroken) {
		sleep.Wake(p.wake)
	}
	for errors.Is(err, call.ErrUnsent) && time.Now().Before(until) && sleep.For(ctx, connectPause) {
		s, err = p.client.Open(ctx, 0, address, request)
	}
	if errors.Is(err, call.ErrUnsent) {
		return fmt.Errorf("%w: %s: %s", ErrUnreachable, p.name, err.Error())
	}
	if err != nil {
		return unanswered(err)
	}
	return receive(s, each)
}

// vouches reports whether a request comes from a process of the region that has answered.
func (c *contact) vouches(h *head) bool {
	return c != nil && c.err == nil && c.ID == h.ID && slices.Contains(c.Processes, h.Process)
}

// Reaches reports whether a peer has answered the last ping.
func (l *Link) Reaches(peer string) bool { return l.answered(peer) != nil }

// RTT returns the duration of the last ping of a peer, or 0 while the peer does not answer.
func (l *Link) RTT(peer string) time.Duration {
	if c := l.answered(peer); c != nil {
		return c.rtt
	}
	return 0
}

func (l *Link) answered(peer string) *contact {
	if p := l.peer(peer); p != nil {
		if c := p.contact.Load(); c != nil && c.err == nil {
			return c
		}
	}
	return nil
}
