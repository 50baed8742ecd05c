package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/cluster/wire"
	"github.com/varve-db/varve/internal/sleep"
)

// A member has one address, Node.Address, which is usually a name. Logs and requests dial it. Packets need an
// IP address, so they go to the one at which that name was last reached.

// One name may delay a node's start by lookupMax, and all seeds together by lookupsMax.
const lookupMax, lookupsMax = time.Second, 3 * time.Second

// advertised returns the IP address that memberlist demands of this node. Others use it until they have reached
// the node by its name.
func advertised(ctx context.Context, port *wire.Port, address string, seeds []string) (netip.AddrPort, error) {
	bound, err := netip.ParseAddrPort(port.Addr().String())
	if err != nil {
		return bound, fmt.Errorf("address of the wire's port: %w", err)
	}
	if host, number, err := net.SplitHostPort(address); err == nil {
		n, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return bound, fmt.Errorf("port of this node's address %s: %w", address, err)
		}
		bound = netip.AddrPortFrom(bound.Addr().Unmap(), cmp.Or(uint16(n), bound.Port()))
		if ip, err := netip.ParseAddr(host); err == nil && !ip.IsUnspecified() {
			return netip.AddrPortFrom(ip.Unmap().WithZone(""), bound.Port()), nil
		}
	}
	if !bound.Addr().IsUnspecified() {
		return bound, nil
	}
	if address != "" {
		ctx, cancel := context.WithTimeout(ctx, lookupMax)
		defer cancel()
		if conn, err := port.Dial(ctx, address, wire.ProtocolGossip); err == nil {
			defer conn.Close()
			there, err := netip.ParseAddrPort(conn.RemoteAddr().String())
			if err == nil && !there.Addr().Unmap().IsLoopback() { // as a machine's own name may be
				return netip.AddrPortFrom(there.Addr().Unmap().WithZone(""), bound.Port()), nil
			}
		}
	}
	return netip.AddrPortFrom(sourceTowards(ctx, seeds), bound.Port()), nil
}

// sourceTowards asks the kernel from which address it sends to the seeds, which need not run.
// The result is a loopback address if no seed has another route.
func sourceTowards(ctx context.Context, seeds []string) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, lookupsMax)
	defer cancel()
	dialer := net.Dialer{Timeout: lookupMax}
	for _, seed := range seeds {
		conn, err := dialer.DialContext(ctx, "udp", seed) // It sends nothing.
		if err != nil {
			continue
		}
		source := ipPort(conn.LocalAddr()).Addr()
		_ = conn.Close()
		if !source.IsLoopback() && source.Zone() == "" { // A zone means nothing on another machine.
			return source
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

func ipPort(a net.Addr) netip.AddrPort {
	at, _ := netip.ParseAddrPort(a.String()) // All networks of the wire have IP addresses.
	return at
}

// announce tells the others each address of this node that follows the one that they were told.
func (m *Members) announce(ctx context.Context, told string, located func() string) {
	for sleep.For(ctx, beatPause) {
		address := located()
		if address == "" || address == told {
			continue
		}
		told = address
		if err := m.tell(func(a *about) { a.Address = address }); err != nil {
			m.log.Error("the address of this node is not sent to the others", "address", address, "error", err)
		}
	}
}

// follow keeps track of where the addresses of the other members lead.
func (m *Members) follow(ctx context.Context) {
	for sleep.For(ctx, beatPause) {
		m.mu.Lock()
		doubtful := m.roster.doubtful(m.now())
		m.mu.Unlock()
		var all errgroup.Group
		all.SetLimit(seekers)
		for id, address := range doubtful {
			all.Go(func() error { return m.resolve(ctx, id, address) })
		}
		if err := all.Wait(); err != nil { // seek warns of a member that stays away.
			m.log.Debug("address of a member not reached", "error", err)
		}
	}
}

// resolve directs the packets for a life to where its address leads.
func (m *Members) resolve(ctx context.Context, id, address string) error {
	place, self, err := m.reach(ctx, address)
	if err != nil || self {
		return err
	}
	bound := ipPort(m.port.Addr()).Addr()
	canSend := bound.IsUnspecified() || bound.Is4() == place.Addr().Is4()
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.roster.lives[id]
	if l == nil {
		return nil
	}
	l.resolved = address
	if canSend && l.gossip != place.String() {
		m.log.Info("member reached at another IP address", "name", l.Name, "address", address, "ip", place.String(), "before", l.gossip)
		l.gossip = place.String()
	}
	return nil
}

// reach connects to an address, whose name the wire's network resolves. It returns where the address leads,
// and whether that is this node.
func (m *Members) reach(ctx context.Context, address string) (place netip.AddrPort, self bool, err error) {
	conn, err := m.port.Dial(ctx, address, wire.ProtocolGossip)
	if err != nil {
		return place, false, err
	}
	defer func() { _ = conn.Close() }()
	place = ipPort(conn.RemoteAddr())
	bound := ipPort(m.port.Addr())
	if !bound.Addr().IsUnspecified() {
		return place, place == bound, nil
	}
	thisMachine := place.Addr().IsLoopback() || place.Addr() == ipPort(conn.LocalAddr()).Addr()
	return place, thisMachine && place.Port() == bound.Port(), nil
}

// route returns where packets and streams for a receiver go.
func (m *Members) route(to memberlist.Address) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if l := m.roster.lives[to.Name]; l != nil {
		return l.gossip
	}
	return to.Addr
}

// doubtful returns, by life, the addresses to resolve: those never reached, and those whose packets are missed in
// either direction. It returns each at most once per seekPause.
func (r *roster) doubtful(now time.Time) map[string]string {
	addresses := map[string]string{}
	current := r.current(now)
	for id, l := range r.lives {
		otherMember := id != r.self && current[l.Name] == l
		missed := l.link.deaf || now.Sub(l.link.packet) >= freshMax
		unsure := l.Address != l.gossip && (missed || l.resolved != l.Address)
		if otherMember && unsure && now.Sub(l.doubted) >= seekPause {
			l.doubted = now
			addresses[id] = l.Address
		}
	}
	return addresses
}
