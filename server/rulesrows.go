package server

import (
	"context"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/server/member"
)

// rows returns the store for the rows of rules and notifications. In a cluster only the
// leader of the samples' log may write to it.
func (c *clustered) rows(local kv.Store) kv.Store {
	if c == nil {
		return local
	}
	return replicatedRows{c.Rows(), c.Member}
}

// replicatedRows reads the local store, where damage is an error, and writes through the samples' log.
type replicatedRows struct {
	kv.Store
	member *member.Member
}

// Apply implements kv.Store. Every batch is durable on a majority.
func (r replicatedRows) Apply(b *kv.Batch, _ kv.Durability) error { return r.member.WriteRows(b) }

// confirm returns nil if a majority still takes this node for the leader.
func (c *clustered) confirm(ctx context.Context) error {
	if c == nil {
		return nil
	}
	term := c.Term()
	if err := c.Barrier(ctx, join.GroupSamples); err != nil {
		return err
	}
	if term == 0 || c.Term() != term {
		return kv.ErrNotLeader
	}
	return nil
}
