package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// seekPause lies between two looks for nodes that are missing, and seekers is how
	// many are looked for at a time.
	seekPause = 3 * time.Second
	seekers   = 8
	// missesNamed is after how many looks in vain, and then after how many further
	// ones, the log names an address.
	missesNamed, missesAgain = 3, 100
	// spreadMax is how long a change of this node may take to reach somebody.
	spreadMax = 2 * time.Second
)

// Options are this node, and where others may be.
type Options struct {
	// Node needs a name that no other node has. Without an address it is that of the port.
	Node
	// Located is asked each second for the present address, which is "" while it is unknown. It may be nil.
	Located func() string
	// Seeds are addresses of other nodes' wire ports. One that answers is enough; the
	// others are tried again and again. This node's own may be among them.
	Seeds []string
	// Listed returns further seeds, which may change. It may be nil.
	Listed func() []string
	// Notes is asked each second for this node's notes. Another pointer means a change.
	Notes func() *Notes
	Now   func() time.Time // its differences count alone; default: time.Now
	Log   *slog.Logger     // default: none
}

func (o *Options) seeds() []string {
	if o.Listed == nil {
		return o.Seeds
	}
	return slices.Concat(o.Seeds, o.Listed())
}

// Members are the nodes that are known, with this one.
type Members struct {
	id     string // of this life in the gossip
	own    string // address in the gossip
	seeds  func() []string
	now    func() time.Time
	log    *slog.Logger
	port   *wire.Port
	gossip *memberlist.Memberlist

	tooOld atomic.Pointer[[]Node] // replaced, never changed

	end       context.CancelFunc
	running   sync.WaitGroup
	streaming sync.WaitGroup // heartbeats by stream, which end with the gossip
	ownNotes  ownNotes
	// Of the goroutine that looks for others, by address: where it led to, and how
	// often to nobody.
	found  map[string]string
	misses map[string]int

	mu     sync.Mutex
	roster *roster
	self   about
	meta   []byte // self, encoded
	beat   heartbeat
}

// Join makes this node known and begins to look for others. It does not wait for them.
func Join(ctx context.Context, port *wire.Port, o Options) (*Members, error) {
	o.Node.Level = Level
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	t := newTransport(port)
	advertise, err := advertised(ctx, port, o.Address, o.seeds())
	if err != nil {
		return nil, errors.Join(err, t.Shutdown())
	}
	t.advertise = advertise
	if o.Address == "" {
		o.Address = advertise.String()
	}
	now := o.Now()
	m := &Members{
		seeds: o.seeds, now: o.Now, log: o.Log, port: port, own: advertise.String(), found: map[string]string{}, misses: map[string]int{},
		ownNotes: ownNotes{source: o.Notes}, self: about{Node: o.Node, Start: now.UnixNano()},
	}
	m.id = o.Name + " " + strconv.FormatInt(m.self.Start, 36) + " " + advertise.String()
	m.beat.Life = m.id
	m.roster = newRoster(m.id, o.Log, now)
	t.route = m.route
	if m.meta, err = m.self.encode(); err != nil {
		return nil, errors.Join(err, t.Shutdown())
	}
	if m.gossip, err = memberlist.Create(m.settings(t)); err != nil {
		return nil, errors.Join(fmt.Errorf("begin to gossip: %w", err), t.Shutdown())
	}
	life, end := context.WithCancel(context.Background())
	m.end = end
	m.judge()
	m.running.Go(func() { m.pulse(life) })
	m.running.Go(func() { m.seek(life) })
	m.running.Go(func() { m.follow(life) })
	if o.Located != nil {
		m.running.Go(func() { m.announce(life, o.Address, o.Located) })
	}
	return m, nil
}

func (m *Members) settings(t *transport) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name = m.id
	c.Transport = t
	c.SecretKey = m.port.Key("gossip")
	c.Logger = gossipLog(m.log)
	c.Delegate, c.Events, c.Alive = delegate{m}, delegate{m}, delegate{m}
	c.EnableCompression = false
	c.TCPTimeout = 5 * time.Second
	c.PushPullInterval = 10 * time.Second
	return c
}

// List returns all members, this node too, by name. Those that are down are among them
// for a day, unless they left.
func (m *Members) List() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(m.roster.list(m.now()), Member.IsTooOld)
}

// Report sets the figures that go out with each heartbeat from now on.
func (m *Members) Report(f Figures) error {
	if len(f.Applied) > AppliedMax {
		return fmt.Errorf("figures of %d groups, the limit is %d", len(f.Applied), AppliedMax)
	}
	if _, err := json.Marshal(f); err != nil {
		return fmt.Errorf("figures of this node: %w", err)
	}
	f.Applied = maps.Clone(f.Applied)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.beat.Figures = f
	if l := m.roster.lives[m.id]; l != nil {
		l.figures = f
	}
	return nil
}

func (m *Members) tell(change func(*about)) error {
	m.mu.Lock()
	next := m.self
	change(&next)
	meta, err := next.encode()
	if err == nil {
		m.self, m.meta = next, meta
	}
	m.mu.Unlock()
	if err != nil {
		return err
	}
	// An error says that nobody has it yet. The gossip goes on to spread it.
	if err := m.gossip.UpdateNode(spreadMax); err != nil {
		m.log.Debug("news of this node spread slowly", "error", err)
	}
	m.judge()
	return nil
}

// Settle says that this node, which was a spare, is a member of a shard.
func (m *Members) Settle(raftID uint64, place Place) error {
	return m.tell(func(a *about) {
		a.RaftID = raftID
		a.Place = place
	})
}

// Leave says that this node goes for good, so that nobody waits for it. Close follows.
func (m *Members) Leave() error {
	if err := m.tell(func(a *about) { a.Left = true }); err != nil {
		return err
	}
	if err := m.gossip.Leave(spreadMax); err != nil {
		return fmt.Errorf("leave the cluster: %w", err)
	}
	return nil
}

// Close ends all that Join began. To the others this node is one that stopped.
func (m *Members) Close() error {
	m.end()
	m.running.Wait()
	defer m.streaming.Wait()
	return m.gossip.Shutdown()
}

// judge updates the states of the members by the clock.
func (m *Members) judge() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.roster.tick(m.now())
	m.noteTooOldLocked()
}

// pulse sends heartbeats and judges those of others.
func (m *Members) pulse(ctx context.Context) {
	tick := time.NewTicker(beatPause)
	defer tick.Stop()
	for {
		m.judge()
		m.refreshNotes()
		m.mu.Lock()
		m.beat.Number++
		m.beat.Time = m.now().UnixMilli()
		var letters []letter
		if !m.self.Left {
			letters = m.roster.letters(m.beat, m.now())
		}
		m.mu.Unlock()
		for _, l := range letters {
			m.post(l)
		}
		if !sleep.On(ctx, tick.C) {
			return
		}
	}
}

// seek brings nodes together that do not know each other, or no longer.
func (m *Members) seek(ctx context.Context) {
	for {
		seeds := m.seeds()
		maps.DeleteFunc(m.found, func(seed, _ string) bool { return !slices.Contains(seeds, seed) })
		m.mu.Lock()
		absent := m.roster.absent(seeds, m.found, m.now())
		m.mu.Unlock()
		places, errs := make([]string, len(absent)), make([]error, len(absent))
		var all errgroup.Group
		all.SetLimit(seekers)
		for i, address := range absent {
			all.Go(func() error {
				places[i], errs[i] = m.visit(ctx, address)
				return nil
			})
		}
		all.Wait()
		misses := map[string]int{}
		for i, address := range absent {
			if slices.Contains(seeds, address) {
				m.found[address] = places[i]
			}
			if errs[i] == nil || ctx.Err() != nil {
				continue
			}
			n := m.misses[address] + 1
			misses[address] = n
			if n%missesAgain == missesNamed {
				m.log.Warn("node not reached", "address", address, "error", errs[i])
			}
		}
		m.misses = misses
		if !sleep.For(ctx, seekPause) {
			return
		}
	}
}

// visit exchanges what is known with the node at an address, and returns where that is.
func (m *Members) visit(ctx context.Context, address string) (string, error) {
	place, self, err := m.reach(ctx, address)
	if err != nil {
		return "", err
	}
	if self {
		return m.own, nil
	}
	_, err = m.gossip.Join([]string{place.String()})
	return place.String(), err
}

// delegate is what memberlist calls, with its lock held.
type delegate struct{ m *Members }

func (d delegate) NodeMeta(int) []byte {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return d.m.meta
}

func (d delegate) NotifyMsg(text []byte) {
	var b heartbeat
	if err := json.Unmarshal(text, &b); err != nil || len(b.Applied) > AppliedMax {
		d.m.log.Debug("heartbeat not understood", "bytes", len(text), "error", err)
		return
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	d.m.roster.hear(b, d.m.now())
}

func (delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}

func (d delegate) NotifyAlive(n *memberlist.Node) error {
	if _, err := decodeAbout(n.Meta); err != nil {
		return err
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	return d.m.roster.admit(n.Name)
}

func (d delegate) NotifyJoin(n *memberlist.Node) {
	a, err := decodeAbout(n.Meta)
	if err != nil {
		return // as NotifyAlive has said
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	d.m.roster.meet(n.Name, a, net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port))), d.m.now())
	d.m.noteTooOldLocked()
}

func (d delegate) NotifyUpdate(n *memberlist.Node) { d.NotifyJoin(n) }

func (d delegate) NotifyLeave(n *memberlist.Node) {
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	d.m.roster.lose(n.Name)
}
