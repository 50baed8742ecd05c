package leadtest

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/varve-db/varve/cluster/lead"
)

// Group implements lead.Group. Its zero value has no leader. Former leaders count as silent.
type Group struct {
	// OnBarrier stands in for a barrier. Without it a barrier succeeds if there is a leader.
	OnBarrier func(context.Context) error

	once   sync.Once
	source *lead.Source

	mu   sync.Mutex
	term uint64
	dial func(context.Context) (net.Conn, error)
}

func (g *Group) views() *lead.Source {
	g.once.Do(func() { g.source = lead.NewSource(func(string) bool { return true }) })
	return g.source
}

func (g *Group) begin(v lead.View, dial func(context.Context) (net.Conn, error)) *Group {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.term++
	g.dial = dial
	v.Term = g.term
	g.views().Set(v)
	return g
}

// Lead begins a term in which this node leads.
func (g *Group) Lead() *Group { return g.begin(lead.View{Here: true}, nil) }

// Follow begins a term in which another node leads, which dial connects to.
func (g *Group) Follow(address string, dial func(context.Context) (net.Conn, error)) *Group {
	return g.begin(lead.View{Address: address}, dial)
}

// Resign begins a term without a leader.
func (g *Group) Resign() *Group { return g.begin(lead.View{}, nil) }

// View implements lead.Group.
func (g *Group) View() lead.View { return g.views().View() }

// Barrier implements lead.Group.
func (g *Group) Barrier(ctx context.Context) error {
	if g.OnBarrier != nil {
		return g.OnBarrier(ctx)
	}
	return g.View().Err
}

// Dial implements lead.Group.
func (g *Group) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	g.mu.Lock()
	dial := g.dial
	g.mu.Unlock()
	if dial == nil {
		return nil, errors.New("no other node leads")
	}
	return dial(ctx)
}
