package member

import (
	"context"
	"errors"
	"slices"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/replica/join"
)

// IsSpare reports whether this node waits to become part of a shard. It may be called as early as Status.
func (m *Member) IsSpare() bool { return m.node.Shard() == 0 }

// Spares returns the spares that are up and that the map lists in no shard, by name.
func (m *Member) Spares() []cluster.Member {
	newest := m.shards.Newest()
	members := m.logMembers()
	return slices.DeleteFunc(m.Heard(), func(h cluster.Member) bool {
		for _, one := range members {
			if one.Name == h.Name {
				return true
			}
		}
		return !h.Place.Spare || h.State != cluster.Up || newest.ShardOf(h.Name) != nil
	})
}

func (m *Member) shardOptions() join.ShardOptions {
	o := &m.options
	offer := func(ctx context.Context) error {
		if m.gossip.Load() != nil {
			return nil
		}
		place := cluster.Place{Zone: o.Zone, Spare: true, For: uint16(o.Shard)}
		if o.Disk != nil {
			place.DiskUsed, place.DiskTotal = o.Disk(o.Folder)
		}
		_, err := m.startGossip(ctx, place)
		return err
	}
	heard := func() (up []join.Heard) {
		for _, h := range m.Heard() {
			if h.State == cluster.Up {
				up = append(up, join.Heard{Name: h.Name, Address: h.Address, Revision: h.Hints.Map})
			}
		}
		return up
	}
	return join.ShardOptions{
		Spare: o.Spare, Only: placement.Number(o.Shard), Offer: offer, Heard: heard, Download: o.Download,
		Gossip: m.gossipers,
	}
}

// gossipAsMember makes the node known as a member of its shard.
func (m *Member) gossipAsMember(ctx context.Context) (*cluster.Members, error) {
	place := cluster.Place{Zone: m.options.Zone}
	if number := m.shards.Shard(); number != placement.First {
		place.Shard = uint16(number)
	}
	if members := m.gossip.Load(); members != nil {
		return members, members.Settle(m.node.ID(), place)
	}
	return m.startGossip(ctx, place)
}

// startGossip also looks for the nodes of the further shards, so that they meet while the first one is down.
func (m *Member) startGossip(ctx context.Context, place cluster.Place) (*cluster.Members, error) {
	o := &m.options
	listed := func() (addresses []string) {
		known := m.node.Map()
		for _, number := range known.Serving() {
			for _, n := range known.Shard(number).Nodes {
				if number != placement.First || known.Shard(number).Replaces() { // Else cluster.join names them.
					addresses = append(addresses, n.Address)
				}
			}
		}
		return addresses
	}
	self := cluster.Node{
		Name: m.name, RaftID: m.node.ID(), Address: m.node.Address(), HTTP: o.HTTP, Version: o.Version, Place: place,
	}
	members, err := cluster.Join(ctx, m.port, cluster.Options{
		Node: self, Located: m.node.Address, Seeds: o.Nodes(), Listed: listed, Notes: m.board.get, Now: o.Now, Log: o.Log,
	})
	m.gossip.Store(members)
	return members, err
}

// leaveAsSpare ends the gossip of a node that has never run as a member.
func (m *Member) leaveAsSpare() error {
	if m.running.Load() != nil {
		return nil
	}
	members := m.gossip.Swap(nil)
	if members == nil {
		return nil
	}
	return errors.Join(members.Leave(), members.Close())
}
