package member

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/server/config"
)

// sharedKey, N | "shared", holds the cluster's config.Shared in JSON. It changes through the log
// of the keyspaces, so a node that begins to lead them has the newest.
var sharedKey = keyspace.AppendString([]byte{keyspace.Node}, "shared")

// WriteShared replaces the shared settings. The store is that of the keyspaces on their leader,
// or the founder's own before others copy it.
func WriteShared(store kv.Store, s config.Shared) error {
	row, err := json.Marshal(s)
	if err == nil {
		err = kv.Put(store, sharedKey, row, kv.Sync)
	}
	if err != nil {
		return fmt.Errorf("store the cluster's settings for keys: %w", err)
	}
	return nil
}

// Shared returns the settings that the cluster has taken, as far as this node has applied its log.
func (m *Member) Shared() (config.Shared, error) { return StoredShared(m.store) }

// StoredShared returns the shared settings in a store. That of a single node has none.
func StoredShared(store kv.Reader) (config.Shared, error) {
	shared := config.Shared{}
	if err := kv.GetJSON(store, sharedKey, &shared); err != nil {
		return nil, fmt.Errorf("read the cluster's settings for keys: %w", err)
	}
	return shared, nil
}

// PublishSettings tells the other nodes this one's own settings. The caller leaves the map alone.
func (m *Member) PublishSettings(values map[string]string) {
	m.board.change(func(n *cluster.Notes) { n.Settings = values })
}

// OtherShardsSettings returns the settings of the nodes of other shards that are up, by node, for reading only.
func (m *Member) OtherShardsSettings() map[string]map[string]string {
	byNode := map[string]map[string]string{}
	for _, h := range m.Heard() {
		shard := m.shards.Newest().ShardOf(h.Name)
		if shard != nil && shard.Number != m.shards.Shard() && h.State == cluster.Up && h.Notes != nil && h.Notes.Settings != nil {
			byNode[h.Name] = h.Notes.Settings
		}
	}
	return byNode
}

// PublishedSettings returns the settings of the members that are up, by node, for reading only.
// All is false if a member is missing: it is not up, or of a version that publishes none.
func (m *Member) PublishedSettings() (byNode map[string]map[string]string, all bool) {
	byNode = map[string]map[string]string{m.name: m.board.get().Settings}
	r := m.running.Load()
	if r == nil {
		return byNode, false
	}
	heard := m.heardInShard()
	all = true
	for _, one := range m.logMembers() {
		i := slices.IndexFunc(heard, func(other cluster.Member) bool { return other.RaftID == one.ID })
		switch {
		case one.ID == m.node.ID():
		case i >= 0 && heard[i].State == cluster.Up && heard[i].Notes != nil && heard[i].Notes.Settings != nil:
			byNode[heard[i].Name] = heard[i].Notes.Settings
		default:
			all = false
		}
	}
	return byNode, all
}

// logMembers returns the members of both logs, each once.
func (m *Member) logMembers() (all []log.Member) {
	for _, g := range m.Logs() {
		for _, one := range g.Status().Members {
			if !slices.ContainsFunc(all, func(other log.Member) bool { return other.ID == one.ID }) {
				all = append(all, one.Member)
			}
		}
	}
	return all
}
