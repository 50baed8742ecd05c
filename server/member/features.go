package member

import (
	"slices"

	"github.com/varve-db/varve/cluster/levels"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/kv/pebblekv"
)

// level is what this node tells the others.
const level = uint32(feature.Newest)

func (m *Member) openLevels() {
	o := levels.Options{
		ID: m.node.ID(), Store: m.store, Directory: m.shards.Directory, Members: m.logMembers, Heard: m.Heard, HeardInShard: m.heardInShard,
		AllowRegions: func() error { return nil }, Now: m.options.Now, Log: m.options.Log,
	}
	if store, ok := m.store.(*pebblekv.Store); ok {
		o.AllowRegions = store.AllowRegions
	}
	m.keys.levels = levels.Open(o)
}

// Use returns nil if all nodes understand a feature, and keeps older nodes from joining afterwards. All nodes then raise
// their data format as far as the logs need it. Use may be called once Open has returned.
func (m *Member) Use(f feature.Feature) error { return m.keys.levels.Use(f) }

// LevelFloor returns the level below which no node may join.
func (m *Member) LevelFloor() uint32 { return m.keys.levels.Floor() }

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
