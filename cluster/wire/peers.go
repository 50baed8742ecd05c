package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/varve-db/varve/internal/sleep"
)

const (
	queueFramesDefault = 4096
	queueBytesDefault  = 64 << 20

	// The pause before a node is dialled again doubles from dialPauseMin to dialPauseMax.
	dialPauseMin = 100 * time.Millisecond
	dialPauseMax = 2 * time.Second

	// A path that lets the handshake through may still drop larger packets. Then each connection falls
	// silent, and ends within shortLife. After breaksMax such ends in a row, the peer counts as not connected.
	shortLife = silenceMax + 3*time.Second
	breaksMax = 3

	// linksMax bounds the connections with one peer. There are two when both sides
	// dialled at once, and more while one has not noticed that an old one is dead.
	linksMax = 2
	// strangersMax bounds peers that connected and were never Set: members that this
	// node has not heard of yet, as its log is behind.
	strangersMax = 64
	// removedMax bounds the removed members that are remembered.
	removedMax = 1024
)

// PeersOptions say who this node is and who gets what others send.
type PeersOptions struct {
	Cluster string // id of the cluster, at most ClusterBytesMax bytes
	ID      uint64 // this node's Raft id, not 0
	// Receive gets each frame and owns it. It must not block, and may run several times
	// at once.
	Receive func(from uint64, frame []byte)

	// What waits for one peer. Beyond either bound the oldest frames go.
	QueueFrames int // default 4096
	QueueBytes  int // default 64 MiB

	Log        *slog.Logger // default: the port's
	Registerer prometheus.Registerer
}

// Peers sends frames to other members, which may get lost, as Raft
// allows. It holds a connection with each, whichever side dialled it.
type Peers struct {
	port    *Port
	o       PeersOptions
	lane    net.Listener
	metrics *metrics

	life    context.Context
	end     context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	closed    bool
	peers     map[uint64]*peer
	strangers int // peers without an address
	removed   map[uint64]bool
}

// peer is another member. Its fields are guarded by Peers.mu.
type peer struct {
	id      uint64
	address string // empty: only the other side dials
	forget  context.CancelFunc

	queue  [][]byte
	queued int     // bytes
	links  []*link // frames go out on the last one
	// failure is the error of the last dial. It is nil while there is a link.
	failure error
	broke   time.Time // when a connection last ended
	breaks  int       // short connections in a row
	// changed wakes who keeps the peer connected.
	changed chan struct{}
}

// OpenPeers takes the port's connections of ProtocolLog. Close ends it.
func OpenPeers(port *Port, o PeersOptions) (*Peers, error) {
	if o.ID == 0 || o.Cluster == "" || len(o.Cluster) > ClusterBytesMax {
		return nil, fmt.Errorf("a member of a cluster needs a Raft id and the cluster's id of at most %d bytes, not %d and %q",
			ClusterBytesMax, o.ID, o.Cluster)
	}
	o.QueueFrames = cmp.Or(o.QueueFrames, queueFramesDefault)
	o.QueueBytes = cmp.Or(o.QueueBytes, queueBytesDefault)
	o.Log = cmp.Or(o.Log, port.log)
	p := &Peers{port: port, o: o, lane: port.Accept(ProtocolLog), peers: map[uint64]*peer{}, removed: map[uint64]bool{}}
	p.metrics = newMetrics(o.Registerer)
	p.life, p.end = context.WithCancel(context.Background())
	p.running.Go(p.accept)
	return p, nil
}

// Set tells where a member is. Its name is resolved anew at each dial.
func (p *Peers) Set(id uint64, address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || id == p.o.ID || id == 0 || address == "" {
		return
	}
	delete(p.removed, id)
	m := p.peers[id]
	if m == nil {
		m = p.enterLocked(id)
	}
	if m.address == "" {
		p.strangers--
		ctx, forget := context.WithCancel(p.life)
		m.forget = forget
		p.running.Go(func() { p.keep(ctx, m) })
	}
	m.address = address
}

func (p *Peers) enterLocked(id uint64) *peer {
	m := &peer{id: id, changed: make(chan struct{}, 1)}
	p.peers[id] = m
	p.strangers++
	return m
}

// Remove ends the connections with a former member and refuses further ones.
func (p *Peers) Remove(id uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.removed) >= removedMax {
		clear(p.removed)
	}
	p.removed[id] = true
	m := p.peers[id]
	if m == nil {
		return
	}
	p.leaveLocked(m)
	for _, l := range m.links {
		l.close()
	}
}

func (p *Peers) leaveLocked(m *peer) {
	delete(p.peers, m.id)
	p.dropLocked(m)
	if m.address == "" {
		p.strangers--
	} else {
		m.forget()
	}
}

// Send queues a frame, which it owns from then on, and never blocks. A frame to
// somebody who is not connected soon is dropped.
func (p *Peers) Send(to uint64, frame []byte) {
	if len(frame) == 0 || len(frame) > FrameBytesMax {
		if p.port.notices.due("frame size") {
			p.o.Log.Error("message to a member dropped", "bytes", len(frame), "bytes_max", FrameBytesMax)
		}
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.peers[to]
	if m == nil {
		p.metrics.dropped.Inc()
		return
	}
	m.queue = append(m.queue, frame)
	m.queued += len(frame)
	for len(m.queue) > p.o.QueueFrames || m.queued > p.o.QueueBytes && len(m.queue) > 1 {
		m.pop()
		p.metrics.dropped.Inc()
	}
	if n := len(m.links); n > 0 {
		sleep.Wake(m.links[n-1].wake)
	}
}

var errBreaks = errors.New("each connection breaks within seconds (check the MTU: the path may drop large packets)")

// Failure returns why there is no lasting connection with a member in either direction, or nil.
func (p *Peers) Failure(id uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.peers[id]
	switch {
	case m == nil:
		return nil
	case m.breaks >= breaksMax && time.Since(m.broke) < shortLife:
		return errBreaks
	}
	return m.failure
}

// dropLocked gives up what waits for a member.
func (p *Peers) dropLocked(m *peer) {
	p.metrics.dropped.Add(float64(len(m.queue)))
	m.queue, m.queued = nil, 0
}

func (m *peer) pop() []byte {
	frame := m.queue[0]
	m.queue[0] = nil
	m.queue = m.queue[1:]
	m.queued -= len(frame)
	return frame
}

// next returns what the link is to send now.
func (p *Peers) next(l *link) ([]byte, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := l.peer
	if len(m.queue) == 0 || len(m.links) == 0 || m.links[len(m.links)-1] != l {
		return nil, false
	}
	return m.pop(), true
}

// Close ends all connections and waits for their goroutines.
func (p *Peers) Close() error {
	p.end()
	p.mu.Lock()
	p.closed = true
	for _, m := range p.peers {
		for _, l := range m.links {
			l.close()
		}
	}
	p.mu.Unlock()
	err := p.lane.Close()
	p.running.Wait()
	p.metrics.all.Unregister() // for the next Peers of the process
	return err
}

// keep dials the member whenever no connection with it is left.
func (p *Peers) keep(ctx context.Context, m *peer) {
	for pause := time.Duration(0); sleep.For(ctx, pause); {
		if address, linked := p.state(m); !linked {
			if err := p.dial(ctx, m, address); err != nil && ctx.Err() == nil {
				p.unreachable(m, address, err)
			}
		}
		since := time.Now()
		for {
			if _, linked := p.state(m); !linked {
				break
			}
			if !sleep.On(ctx, m.changed) {
				return
			}
		}
		if time.Since(since) > dialPauseMax {
			pause = 0
		} else {
			pause = min(max(2*pause, dialPauseMin), dialPauseMax)
		}
	}
}

func (p *Peers) state(m *peer) (address string, linked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return m.address, len(m.links) > 0
}

// unreachable drops what waits: it would be old once the member is back, and Raft
// repeats what is still needed.
func (p *Peers) unreachable(m *peer, address string, err error) {
	p.mu.Lock()
	if len(m.links) == 0 {
		p.dropLocked(m)
		m.failure = err
		m.breaks = 0 // A member that restarts ends its connections too.
	}
	p.mu.Unlock()
	if p.port.notices.failureDue(fmt.Sprint("peer ", m.id, err)) {
		p.o.Log.Warn("member not reached", "raft_id", m.id, "address", address, "error", err)
	}
}

func (p *Peers) dial(ctx context.Context, m *peer, address string) error {
	conn, err := p.port.Dial(ctx, address, ProtocolLog)
	if err != nil {
		return err
	}
	l := newLink(p, conn)
	defer context.AfterFunc(ctx, l.close)()
	if err := l.greet(m.id); err != nil {
		l.close()
		return err
	}
	return p.enter(l, m.id)
}

func (p *Peers) accept() {
	for {
		conn, err := p.lane.Accept()
		if err != nil {
			return
		}
		l := newLink(p, conn)
		p.running.Go(func() {
			stop := context.AfterFunc(p.life, l.close)
			defer stop()
			from, err := l.answer()
			if err == nil {
				err = p.enter(l, from)
			}
			if err == nil {
				return
			}
			l.close()
			if p.life.Err() == nil && p.port.notices.due(err.Error()) {
				p.o.Log.Warn("connection of a member refused", "from", conn.RemoteAddr().String(), "raft_id", from, "error", err)
			}
		})
	}
}

var errRemoved = errors.New("the other node was removed from the cluster")

// refuses reports whether the node was removed.
func (p *Peers) refuses(id uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.removed[id]
}

// enter makes the link the one on which frames go to the member.
func (p *Peers) enter(l *link, id uint64) error {
	if err := p.add(l, id); err != nil {
		return err
	}
	p.o.Log.Info("member connected", "raft_id", id, "from", l.conn.RemoteAddr().String())
	return nil
}

func (p *Peers) add(l *link, id uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return net.ErrClosed
	}
	if p.removed[id] {
		return errRemoved
	}
	m := p.peers[id]
	if m == nil {
		if p.strangers >= strangersMax {
			return fmt.Errorf("%d nodes are connected that are no members", p.strangers)
		}
		m = p.enterLocked(id)
	}
	l.peer = m
	m.failure = nil
	if len(m.links) == 0 {
		p.metrics.connected.Inc()
	}
	m.links = append(m.links, l)
	if len(m.links) > linksMax {
		m.links[0].close() // leave takes it off the list
	}
	sleep.Wake(m.changed)
	p.running.Go(l.receive)
	p.running.Go(l.send)
	return nil
}

// leave takes a link away that has ended.
func (p *Peers) leave(l *link, err error) {
	l.close()
	p.take(l)
	if p.life.Err() == nil {
		p.o.Log.Info("connection of a member ended", "raft_id", l.peer.id, "reason", err)
	}
}

func (p *Peers) take(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := l.peer
	m.countBreak()
	for i, other := range m.links {
		if other == l {
			m.links = append(m.links[:i:i], m.links[i+1:]...)
			break
		}
	}
	if n := len(m.links); n > 0 {
		sleep.Wake(m.links[n-1].wake) // it may be the next to send
	} else {
		p.metrics.connected.Dec()
		if m.address == "" && p.peers[m.id] == m {
			p.leaveLocked(m)
		}
	}
	sleep.Wake(m.changed)
}

// countBreak records the end of a connection. The next one may be there already.
func (m *peer) countBreak() {
	switch since := time.Since(m.broke); {
	case since >= shortLife:
		m.breaks = 1
	case since >= silenceMax/2: // Connections that end together count once.
		m.breaks++
	}
	m.broke = time.Now()
}
