package call

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// leaderWait is how long a call looks for a shard's leader.
	leaderWait = 4 * time.Second
	// A search pauses for retryMin after its first round, and then ever longer.
	retryMin, retryMax = 10 * time.Millisecond, 200 * time.Millisecond
	// silenceInterval is how often a call that waits looks whether its node has fallen silent.
	silenceInterval = 250 * time.Millisecond
)

// Leader is Node for a shard's leader. It tries the shard's nodes for four seconds while the
// connection fails or they return ErrNotLeader or ErrUnavailable. Then its error wraps lead.ErrNoLeader.
func (c *Client) Leader(ctx context.Context, shard placement.Number, r Request) (reply []byte, err error) {
	err = c.findLeader(ctx, shard, func(address string) (err error) {
		ctx, cancel := c.WhileHeard(ctx, shard, address)
		defer cancel()
		reply, err = c.Node(ctx, shard, address, r)
		return err
	})
	return reply, err
}

// OpenLeader is Open for a shard's leader, which it looks for as Leader does. The stream breaks when that node falls silent.
func (c *Client) OpenLeader(ctx context.Context, shard placement.Number, r Request) (s *Stream, err error) {
	err = c.findLeader(ctx, shard, func(address string) (err error) {
		ctx, cancel := c.WhileHeard(ctx, shard, address)
		s, err = c.Open(ctx, shard, address, r)
		if err != nil {
			cancel()
			return err
		}
		s.closed = cancel
		return nil
	})
	return s, err
}

// findLeader repeats Round until a node serves the call, or the time is over.
func (c *Client) findLeader(ctx context.Context, shard placement.Number, try func(address string) error) error {
	until := time.Now().Add(leaderWait)
	last := errors.New("none of its nodes is known")
	for pause := retryMin; ; pause = min(2*pause, retryMax) {
		again, err := c.Round(shard, func(r Replica) (bool, error) {
			if ctx.Err() != nil || !time.Now().Before(until) {
				return true, nil
			}
			last = try(r.Address)
			return errors.Is(last, ErrBroken) || errors.Is(last, ErrNotLeader) || errors.Is(last, ErrUnavailable), last
		})
		if !again {
			return err
		}
		if !time.Now().Before(until) || !sleep.For(ctx, pause) {
			return &Unreached{Shard: shard, Last: last}
		}
	}
}

// Round offers a call to a shard's nodes while try asks for another, the likeliest leader first. A node that
// refuses may name the next one. Again says that no node has taken the call.
func (c *Client) Round(shard placement.Number, try func(Replica) (again bool, err error)) (again bool, err error) {
	candidates := c.candidates(shard)
	for i := 0; i < len(candidates); i++ {
		again, err = try(candidates[i])
		if !again {
			c.setLeader(shard, candidates[i].Address)
			return false, err
		}
		refusal, ok := errors.AsType[*Error](err)
		named := func(r Replica) bool { return r.Address == refusal.leader }
		if ok && refusal.leader != "" && !slices.ContainsFunc(candidates[:i+1], named) {
			candidates = slices.Insert(candidates, i+1, Replica{Node: placement.Node{Address: refusal.leader}})
		}
	}
	return true, err
}

// Unreached says that no leader of a shard has served a call. It wraps lead.ErrNoLeader.
type Unreached struct {
	Shard placement.Number
	Last  error // of the last try
}

// Error implements error.
func (u *Unreached) Error() string {
	return fmt.Sprintf("shard %d has no leader that responds: %v", u.Shard, u.Last)
}

// Unwrap returns lead.ErrNoLeader.
func (u *Unreached) Unwrap() error { return lead.ErrNoLeader }

// candidates returns the nodes to try: the last leader, those that say that they lead, and the
// others. Silent nodes are tried only if no other is known.
func (c *Client) candidates(shard placement.Number) []Replica {
	c.mu.Lock()
	last := c.leaders[shard]
	c.mu.Unlock()
	replicas := c.Replicas(shard)
	anyHeard := slices.ContainsFunc(replicas, func(r Replica) bool { return !r.Silent })
	nodes := make([]Replica, 0, len(replicas))
	for _, r := range replicas {
		switch {
		case r.Silent && anyHeard:
		case r.Address == last, r.Leads && (len(nodes) == 0 || nodes[0].Address != last):
			nodes = slices.Insert(nodes, 0, r)
		default:
			nodes = append(nodes, r)
		}
	}
	return nodes
}

func (c *Client) setLeader(shard placement.Number, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaders[shard] = address
}

var errSilent = errors.New("the node has fallen silent")

// WhileHeard returns a context that ends when a node misses its heartbeats.
func (c *Client) WhileHeard(ctx context.Context, shard placement.Number, address string) (context.Context, context.CancelFunc) {
	return c.WhileHeardWithin(ctx, shard, address, 0)
}

// WhileHeardWithin is WhileHeard for a long call, which outlasts a silence of up to patience. Its node has to
// be listed: one that leaves the shard counts as silent.
func (c *Client) WhileHeardWithin(ctx context.Context, shard placement.Number, address string, patience time.Duration,
) (context.Context, context.CancelFunc) {
	heard := time.Now()
	return While(ctx, func() error {
		replicas := c.Replicas(shard)
		switch i := slices.IndexFunc(replicas, func(r Replica) bool { return r.Address == address }); {
		case i >= 0 && !replicas[i].Silent, i < 0 && patience == 0:
			heard = time.Now()
		case time.Since(heard) >= patience:
			return errSilent
		}
		return nil
	})
}

// While returns a context that ends with the first error of heard, which it calls at intervals.
func While(ctx context.Context, heard func() error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	var look func()
	look = func() {
		if ctx.Err() != nil {
			return
		}
		if err := heard(); err != nil {
			cancel(err)
		} else {
			time.AfterFunc(silenceInterval, look)
		}
	}
	first := time.AfterFunc(silenceInterval, look)
	return ctx, func() {
		first.Stop()
		cancel(nil)
	}
}
