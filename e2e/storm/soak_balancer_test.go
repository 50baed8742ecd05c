//go:build e2e

package storm

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/sleep"
)

// balancer gives each operation to any node that was ready when it was last asked. It repeats no request.
// It leaves out the nodes that are marked as spares, as an operator would tell it to.
type balancer struct {
	s *storm
	// front stands for the balancer in the records of the clients.
	front *node
	ready []atomic.Bool // by the index of the node
	// excused counts the answers that lacked something, and had a warning.
	excused atomic.Int64
}

func newBalancer(s *storm) *balancer {
	return &balancer{s: s, front: &node{Node: &processtest.Node{Name: "the balancer"}}, ready: make([]atomic.Bool, len(s.nodes))}
}

// checks returns a function for each node, which asks it every two seconds whether it is ready.
func (b *balancer) checks() (all []func(context.Context)) {
	for _, n := range b.s.nodes {
		all = append(all, func(ctx context.Context) {
			for ; ctx.Err() == nil; sleep.For(ctx, 2*time.Second) {
				b.ready[n.index].Store(n.ready() == nil)
			}
		})
	}
	return all
}

// pass returns an operation that chooses its own node. An answer with a warning may lack samples. It then
// counts as a failed request.
func (b *balancer) pass(do operation) operation {
	return func(ctx context.Context, _ *node) error {
		var ready []*node
		for _, n := range b.s.nodes {
			if b.ready[n.index].Load() && !n.spare.Load() {
				ready = append(ready, n)
			}
		}
		if len(ready) == 0 {
			return fmt.Errorf("%w: no node is ready", errRefused)
		}
		n := ready[rand.IntN(len(ready))]
		ctx, warned := acceptingWarnings(ctx)
		switch err := do(ctx, n); {
		case err == nil:
			return nil
		case isWrong(err) && warned.Load():
			b.excused.Add(1)
			return fmt.Errorf("at %s, with a warning: %s", n, err.Error())
		default:
			return fmt.Errorf("at %s: %w", n, err)
		}
	}
}

type warnedKey struct{}

// acceptingWarnings lets the queries of a context have warnings. Warned says whether one had any.
func acceptingWarnings(ctx context.Context) (_ context.Context, warned *atomic.Bool) {
	warned = new(atomic.Bool)
	return context.WithValue(ctx, warnedKey{}, warned), warned
}
