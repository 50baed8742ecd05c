package levels

import (
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// fleetKey, N | "fleet", holds a fleet in JSON. Each node writes its own.
var fleetKey = keyspace.AppendString([]byte{keyspace.Node}, "fleet")

// fleet is what a node knows of the levels beyond its own shard.
type fleet struct {
	// Used is the highest level that any node has said is in use.
	Used uint32 `json:"used,omitempty"`
	// Others has the last level of each node of the other shards, by name.
	Others map[string]uint32 `json:"others,omitempty"`
}

// fleetRow is the content of the row.
type fleetRow struct {
	stored atomic.Pointer[fleet] // replaced, never changed
	used   atomic.Uint32         // ahead of the row
}

// raise never lowers the level in use.
func (r *fleetRow) raise(to uint32) {
	for used := r.used.Load(); used < to && !r.used.CompareAndSwap(used, to); {
		used = r.used.Load()
	}
}

func (f fleet) allHave(needed uint32, nodes []placement.Node) error {
	for _, n := range nodes {
		switch has, known := f.Others[n.Name]; {
		case !known:
			return unknownVersionError(n.Name)
		case has < needed:
			return fmt.Errorf("%w: %s runs an older version", ErrMixedVersions, n.Name)
		}
	}
	return nil
}

// OtherNodes returns the nodes of all shards but one.
func OtherNodes(m *placement.Map, own placement.Number) (nodes []placement.Node) {
	for i := range m.Shards {
		if s := &m.Shards[i]; s.Number != own && s.State != placement.Ended {
			nodes = append(nodes, s.Nodes...)
		}
	}
	return nodes
}

// lastFleet returns the row, brought up to date by the gossip.
func (l *Levels) lastFleet(newest *placement.Map) fleet {
	row := &l.fleet
	var stored fleet
	if p := row.stored.Load(); p != nil {
		stored = *p
	}
	last := stored.merge(OtherNodes(newest, l.o.Directory.Shard()), l.o.Heard())
	last.Used = max(last.Used, row.used.Load())
	if newest.Scaled() {
		last.Used = max(last.Used, feature.Scale.Level())
	}
	return last
}

func (f fleet) merge(nodes []placement.Node, heard []cluster.Member) fleet {
	last := fleet{Used: f.Used, Others: map[string]uint32{}}
	levels := map[string]uint32{}
	maps.Copy(levels, f.Others)
	for _, h := range heard {
		levels[h.Name] = h.Level
		last.Used = max(last.Used, h.Hints.Uses)
	}
	for _, n := range nodes {
		if has, known := levels[n.Name]; known {
			last.Others[n.Name] = has
		}
	}
	return last
}

// Open reads the row. One that cannot be read is learned anew.
func Open(o Options) *Levels {
	l := &Levels{o: o}
	var stored fleet
	if err := kv.GetJSON(l.o.Store, fleetKey, &stored); err != nil {
		l.o.Log.Warn("the last versions of the other shards' nodes cannot be read, and are learned anew", "error", err)
	}
	l.fleet.stored.Store(&stored)
	l.fleet.used.Store(stored.Used)
	for key, needed := range map[string]feature.Feature{
		keyspace.ExtendedKey: feature.ExtendedKeys, keyspace.DocumentsExtendedKey: feature.ExtendedDocuments,
		keyspace.ScaledKey: feature.Scale, keyspace.ReopenedKey: feature.Reopening, keyspace.ArchivedKey: feature.Archive,
	} {
		if _, err := l.o.Store.Get([]byte(key)); err == nil { // from a single node or a backup
			l.fleet.raise(needed.Level())
		}
	}
	return l
}

// Used returns the highest level in use, which heartbeats carry.
func (l *Levels) Used() uint32 { return l.fleet.used.Load() }

// keepFleet brings the row up to date. After an error the next call tries again.
func (l *Levels) keepFleet() {
	row := &l.fleet
	stored := row.stored.Load()
	last := l.lastFleet(l.o.Directory.Newest())
	row.raise(last.Used)
	if last.Used >= feature.Regions.Level() && stored.Used < feature.Regions.Level() && l.o.AllowRegions() != nil {
		return
	}
	if (last.Used != stored.Used || !maps.Equal(last.Others, stored.Others)) && l.storeOwn(fleetKey, last) == nil {
		row.stored.Store(&last)
	}
}
