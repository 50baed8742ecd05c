package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
)

// The calls by which shards keep the order of what they forward.
var (
	methodForwardSince   = call.JSONMethod[string, int64]{Name: "forward-since", At: call.Leader}
	methodForwardReached = call.JSONMethod[reachedQuestion, struct{}]{Name: "forward-reached", At: call.Leader}
	methodForwardStatus  = call.JSONMethod[struct{}, []forward.Status]{Name: "forward-status", At: call.Leader}
)

// reachedQuestion has the arguments of forward.Forwarder.Reached.
type reachedQuestion struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"`
}

func (c *clustered) serveForwarding(f *forward.Forwarder) {
	methodForwardSince.Serve(c.Shards().Server, func(_ context.Context, name string) (int64, error) { return f.Since(name) })
	methodForwardReached.Serve(c.Shards().Server, func(_ context.Context, q reachedQuestion) (struct{}, error) {
		return struct{}{}, f.Reached(q.Name, q.Revision)
	})
	methodForwardStatus.Serve(c.Shards().Server, func(context.Context, struct{}) ([]forward.Status, error) {
		return c.withShard(f.Status()), nil
	})
}

// withShard names this node's shard in a status, if there are several.
func (c *clustered) withShard(all []forward.Status) []forward.Status {
	if c != nil && len(c.Shards().Newest().Serving()) > 1 {
		for i := range all {
			all[i].Shard = int(c.Shards().Shard())
		}
	}
	return all
}

// forwardedAll returns nil if a shard without slots has no samples left to forward.
func (c *clustered) forwardedAll(ctx context.Context, shard placement.Number) error {
	if len(c.node.Config().Forwarding(0).Destinations) == 0 { // No shard forwards.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shardCallMax)
	defer cancel()
	_, err := methodForwardReached.Ask(ctx, c.calls().Leader, shard, reachedQuestion{Revision: c.Shards().Logged().Revision})
	return err
}

// forwardCluster implements forward.Cluster.
type forwardCluster struct{ *clustered }

// Revision implements forward.Cluster.
func (c forwardCluster) Revision() uint64 { return c.Shards().Logged().Revision }

// Since implements forward.Cluster.
func (c forwardCluster) Since(ctx context.Context, name string, own int64) (int64, error) {
	if c.directory().InFirstShard() {
		return own, nil
	}
	ctx, cancel := context.WithTimeout(ctx, shardCallMax)
	defer cancel()
	return methodForwardSince.Ask(ctx, c.calls().Leader, placement.First, name)
}

// Reached implements forward.Cluster.
func (c forwardCluster) Reached(ctx context.Context, name string, revision uint64) error {
	ctx, cancel := context.WithTimeout(ctx, workCallMax)
	defer cancel()
	for _, shard := range c.Shards().Others() {
		_, err := methodForwardReached.Ask(ctx, c.calls().Leader, shard, reachedQuestion{name, revision})
		if err != nil && (!errors.Is(err, lead.ErrNoLeader) || ctx.Err() != nil) {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
	}
	return nil
}
