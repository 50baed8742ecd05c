package cluster

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/varve-db/varve/cluster/wire"
)

// This file protects a rolling upgrade that skips a release. It finds the nodes whose release is too old to work with
// this one. server/member calls FindTooOld before a node starts, and Members.TooOld while the node runs.
//
// Nodes learn of each other by gossip (hashicorp/memberlist, as in Alertmanager). Each announces its version and level.

// Level is a number that rises when a release writes what the release before cannot apply. Nodes and regions
// announce it, and refuse a peer with a lower one.
const Level = 15

// OldestRelease is the oldest release that works beside this version, in one cluster or as a peer region. The limit
// is only for running nodes: this version opens the data directory of any release.
const OldestRelease = "0.9.0"

// refusedVersion matches the versions up to 0.8.0, with their pre-releases. Releases from 0.6.0 on share a level, so
// only the version tells them apart. A build of 0.9.0 without its tag announces 0.8.1-dev.
var refusedVersion = regexp.MustCompile(`^v?0\.(?:[0-7]\.|8\.0\b)`)

// laterCommit matches what git describe calls a commit after 0.8.0.
var laterCommit = regexp.MustCompile(`^v?0\.8\.0-\d+-g`)

// IsTooOld reports whether a node runs a release before OldestRelease.
func (n Node) IsTooOld() bool {
	return n.Level < Level || refusedVersion.MatchString(n.Version) && !laterCommit.MatchString(n.Version)
}

// askMax is the timeout for each of the two rounds of FindTooOld: asking the seeds, and asking the nodes that seem too
// old.
const askMax = 2 * time.Second

// TooOld returns the nodes that are too old and not down. Members.List leaves those nodes out.
// The call does not block.
func (m *Members) TooOld() []Node {
	if nodes := m.tooOld.Load(); nodes != nil {
		return *nodes
	}
	return nil
}

// noteTooOldLocked recomputes the result of TooOld from the nodes that the gossip currently lists.
func (m *Members) noteTooOldLocked() {
	var nodes []Node
	now := m.now()
	for _, l := range m.roster.current(now) {
		if l.IsTooOld() && l.state(now) != Down {
			nodes = append(nodes, l.Node)
		}
	}
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
	m.tooOld.Store(&nodes)
}

// FindTooOld looks for a running node that is too old. The seeds are the addresses of the nodes to ask.
// It reads their list of members without joining, so no node learns of this one. It ignores nodes that do not respond,
// and spares, which are empty nodes that wait to be used.
func FindTooOld(ctx context.Context, port *wire.Port, seeds []string) (old Node, found bool) {
	isOld := func(n Node) bool { return n.IsTooOld() && !n.Place.Spare }
	var suspects []string
	for _, n := range askFirst(ctx, port, seeds) {
		if isOld(n) {
			suspects = append(suspects, n.Address)
		}
	}
	// The gossip still lists a node for some seconds after it has stopped. So ask each old node directly whether it
	// runs.
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, address := range suspects {
		asking.Go(func() {
			for _, n := range readGossip(ctx, port, address) {
				if n.Address == address && isOld(n) {
					mu.Lock()
					old, found = n, true
					mu.Unlock()
				}
			}
		})
	}
	asking.Wait()
	return old, found
}

// askFirst asks all seeds at once for the nodes that they know, and returns the first answer that is not empty. So a
// seed that is down does not delay the start.
func askFirst(ctx context.Context, port *wire.Port, seeds []string) []Node {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, askMax)
	defer cancel()
	replies := make(chan []Node, len(seeds))
	for _, address := range seeds {
		asking.Go(func() { replies <- readGossip(ctx, port, address) })
	}
	for range seeds {
		if nodes := <-replies; len(nodes) > 0 {
			return nodes
		}
	}
	return nil
}

// readGossip returns the nodes that the node at address believes to be alive, or none if it does not respond.
// memberlist has no call that only reads. So this function joins with a throwaway memberlist, which announces nothing.
func readGossip(ctx context.Context, port *wire.Port, address string) (nodes []Node) {
	conn, err := port.Dial(ctx, address, wire.ProtocolGossip)
	if err != nil {
		return nil
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	reader := &gossipReader{conn: conn}
	c := memberlist.DefaultLANConfig()
	c.Name = "reader"
	c.Transport, c.Alive = reader, reader
	c.SecretKey = port.Key("gossip")
	c.Logger = log.New(io.Discard, "", 0)
	c.EnableCompression = false
	c.ProbeInterval, c.PushPullInterval, c.GossipInterval = 0, 0, 0
	list, err := memberlist.Create(c)
	if err != nil {
		return nil
	}
	_, _ = list.Join([]string{"127.0.0.1:1"}) // The reader uses its connection for any address. A failure leaves it empty.
	_ = list.Shutdown()                       // It returns nil.

	// Of several processes at one address, only the latest can still run.
	slices.SortFunc(reader.heard, func(a, b about) int { return cmp.Compare(b.Start, a.Start) })
	for i, a := range reader.heard {
		replaced := slices.ContainsFunc(reader.heard[:i], func(later about) bool { return later.Address == a.Address })
		if !replaced && !a.Left {
			nodes = append(nodes, a.Node)
		}
	}
	return nodes
}

// gossipReader is the transport and the AliveDelegate of a memberlist that exchanges its state once, over one connection.
// It admits no node, not even its own, so the state that it sends is empty.
type gossipReader struct {
	conn  net.Conn
	heard []about // what each node says of itself
}

var errOnlyReads = errors.New("this gossip only reads")

func (r *gossipReader) NotifyAlive(n *memberlist.Node) error {
	if a, err := decodeAbout(n.Meta); err == nil {
		r.heard = append(r.heard, a)
	}
	return errOnlyReads
}

func (r *gossipReader) DialTimeout(string, time.Duration) (net.Conn, error) { return r.conn, nil }
func (*gossipReader) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 1, nil
}
func (*gossipReader) WriteTo([]byte, string) (time.Time, error) { return time.Time{}, errOnlyReads }
func (*gossipReader) PacketCh() <-chan *memberlist.Packet       { return nil }
func (*gossipReader) StreamCh() <-chan net.Conn                 { return nil }
func (*gossipReader) Shutdown() error                           { return nil }
