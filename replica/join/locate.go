package join

import (
	"context"
	"net/netip"
	"slices"

	"github.com/varve-db/varve/internal/sleep"
)

// locate finds out by which address others reach a member that went on without asking, and keeps it current.
func (n *Node) locate(ctx context.Context) {
	for {
		if !n.located() {
			n.find(n.askAll(ctx))
		}
		n.checkAddress(ctx)
		if !sleep.For(ctx, locatePause) {
			return
		}
	}
}

// checkAddress replaces an IP address that this machine has lost, as by DHCP. It leaves alone a name, an address
// from a setting, and one that the machine never had, as behind NAT.
func (n *Node) checkAddress(ctx context.Context) {
	at, err := netip.ParseAddrPort(n.Address())
	switch {
	case err != nil || n.o.Address != "":
	case isLocal(at.Addr()):
		n.hadAddress.Store(true)
	case n.hadAddress.Load():
		n.relocate(ctx)
	}
}

// relocate takes the address on the way to another node. That node has to respond: while a VPN is down,
// the way leads through an interface that no member reaches.
func (n *Node) relocate(ctx context.Context) {
	useless := func(a answer) bool { return a.err != nil || a.hello.Life == n.life }
	answers := slices.DeleteFunc(n.askEach(ctx, n.o.Nodes, 0), useless)
	if len(answers) == 0 {
		answers = slices.DeleteFunc(n.askListed(ctx), useless)
	}
	address := n.outward(answers)
	if address == "" || address == n.Address() {
		return
	}
	n.o.Log.Info("the IP address of this node has changed", "address", address, "before", n.Address())
	n.mu.Lock()
	defer n.mu.Unlock()
	n.address = address
}

// isBlindGuess reports whether the gossip lists this node at a loopback address, as it does if the node started
// before its network. That address leads here, but must not become the member's.
func (n *Node) isBlindGuess(h Heard) bool {
	at, err := netip.ParseAddrPort(h.Address)
	return h.Name == n.o.Name && err == nil && at.Addr().IsLoopback()
}
