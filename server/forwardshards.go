package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/forward"
)

// The calls by which shards keep the order of what they forward.
const (
	methodForwardSince   = "forward-since"
	methodForwardReached = "forward-reached"
	methodForwardStatus  = "forward-status"
)

// reachedQuestion has the arguments of forward.Forwarder.Reached.
type reachedQuestion struct {
	Name     string `json:"name"`
	Revision uint64 `json:"revision"`
}

func (c *clustered) serveForwarding(f *forward.Forwarder) {
	serveAtLeader(c, methodForwardSince, func(_ context.Context, name string) (int64, error) { return f.Since(name) })
	serveAtLeader(c, methodForwardReached, func(_ context.Context, q reachedQuestion) (struct{}, error) {
		return struct{}{}, f.Reached(q.Name, q.Revision)
	})
	serveAtLeader(c, methodForwardStatus, func(context.Context, struct{}) ([]forward.Status, error) { return c.withShard(f.Status()), nil })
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
	if len(c.node.Config().Forwarding(0).Destinations) == 0 || c.AllFleet() != nil { // No shard forwards.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsMax)
	defer cancel()
	_, err := askLeader[struct{}](ctx, c, shard, methodForwardReached, reachedQuestion{Revision: c.Shards().Logged().Revision})
	return err
}

// forwardCluster implements forward.Cluster.
type forwardCluster struct{ *clustered }

// Upgraded implements forward.Cluster.
func (c forwardCluster) Upgraded() error { return c.UseFleet() }

// Revision implements forward.Cluster.
func (c forwardCluster) Revision() uint64 { return c.Shards().Logged().Revision }

// Since implements forward.Cluster.
func (c forwardCluster) Since(ctx context.Context, name string, own int64) (int64, error) {
	if c.inFirstShard() {
		return own, nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsMax)
	defer cancel()
	return askLeader[int64](ctx, c.clustered, placement.First, methodForwardSince, name)
}

// Reached implements forward.Cluster.
func (c forwardCluster) Reached(ctx context.Context, name string, revision uint64) error {
	ctx, cancel := context.WithTimeout(ctx, workCallMax)
	defer cancel()
	for _, shard := range c.Shards().Newest().Serving() {
		if shard == c.Shards().Shard() {
			continue
		}
		_, err := askLeader[struct{}](ctx, c.clustered, shard, methodForwardReached, reachedQuestion{name, revision})
		if err != nil && (!errors.Is(err, lead.ErrNoLeader) || ctx.Err() != nil) {
			return fmt.Errorf("shard %d: %w", shard, err)
		}
	}
	return nil
}
