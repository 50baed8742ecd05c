package member

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// The founder of a new cluster takes no writes until all nodes are there. Only the founder knows when that is,
// so every member asks its leaders at its start. No node is ready meanwhile.

const (
	// completeLook is how often a founder looks whether its cluster is complete, and completeAsk how often others ask it.
	completeLook, completeAsk = 20 * time.Millisecond, 100 * time.Millisecond
	// servingMax bounds AwaitServing.
	servingMax = 15 * time.Second
)

// founding is what the leaders have said. Neither flag is ever cleared, so the order of responses does not matter.
type founding struct{ seen, over atomic.Bool }

// awaitComplete lets a founder take writes once its cluster is complete.
func (m *Member) awaitComplete(ctx context.Context) error {
	for !m.Complete() {
		if !sleep.For(ctx, completeLook) {
			return nil
		}
	}
	for _, g := range m.leading.groups {
		g.change(func() { g.incomplete = false })
	}
	<-ctx.Done()
	return nil
}

// awaitsNodes reports whether the cluster is known to be new, and to take no writes yet.
func (m *Member) awaitsNodes() bool {
	f := &m.leading.founding
	return !m.Complete() || f.seen.Load() && !f.over.Load()
}

// askComplete asks the leaders whether they take writes. A failure changes nothing, so it holds up no restart.
func (m *Member) askComplete(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeMax)
	defer cancel()
	f := &m.leading.founding
	var asked []string
	for _, g := range m.leading.groups {
		v := g.View()
		if v.Err != nil || f.over.Load() {
			return
		}
		if v.Here || slices.Contains(asked, v.Address) {
			continue
		}
		asked = append(asked, v.Address)
		complete, err := m.node.AskComplete(ctx, v.Address)
		if err != nil {
			return
		}
		if !complete {
			f.seen.Store(true)
			return
		}
	}
	f.over.Store(true)
}

// followFounder asks the leaders until they have said that the cluster is complete.
func (m *Member) followFounder(ctx context.Context) error {
	for !m.leading.founding.over.Load() {
		if !sleep.For(ctx, completeAsk) {
			return nil
		}
		m.askComplete(ctx)
	}
	<-ctx.Done()
	return nil
}

// AwaitServing returns once requests work on this node, or after more time than a healthy start takes.
// A nil Member is a single node, which does not wait.
func (m *Member) AwaitServing(ctx context.Context) {
	if m == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, servingMax)
	defer cancel()
	for !m.leading.founding.over.Load() || m.Serves() != nil {
		if !sleep.For(ctx, completeAsk) {
			return
		}
	}
}
