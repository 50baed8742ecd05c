package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// levelsKey, N | "levels", holds the last level of each member in JSON, by Raft id. Each node
// writes its own. The gossip forgets a member that is down; the row does not.
var levelsKey = keyspace.AppendString([]byte{keyspace.Node}, "levels")

// levelsLook is the interval at which the row follows the gossip.
const levelsLook = time.Second

// levels is the content of the row.
type levels struct {
	mu     sync.Mutex
	stored map[uint64]uint32 // replaced, never changed
	fleet  fleetRow          // see fleet.go
}

// level is what this node tells the others.
const level = uint32(feature.Newest)

// Has returns nil if all nodes in a feature's scope understand it. The error wraps ErrMixedVersions.
// It may be called once Open has returned.
func (m *Member) Has(f feature.Feature) error {
	if f.Scope() == feature.HeardMembers {
		return m.allUnderstand(f.Level())
	}
	if m.keys.levels.fleet.used.Load() >= f.Level() { // The level of a node that copies its store is not known.
		return nil
	}
	if err := allHave(f.Level(), m.logMembers(), m.lastLevels()); err != nil || f.Scope() == feature.AllMembers {
		return err
	}
	newest := m.shards.Newest()
	return m.lastFleet(newest).allHave(f.Level(), otherNodes(newest, m.shards.Shard()))
}

// Use is Has for a part that is about to write what needs a feature of all shards. Once it has returned nil the
// level is in use for good: all nodes learn that, and no older node may join. It then costs two atomic loads.
func (m *Member) Use(f feature.Feature) error {
	err := m.Has(f)
	if err == nil {
		m.keys.levels.fleet.raise(f.Level())
	}
	return err
}

// LevelFloor returns the lowest level among the members whose level is known, or the level in use. The logs
// may hold entries of that level, so a node below it may not join.
func (m *Member) LevelFloor() uint32 {
	floor := uint32(level)
	for _, one := range m.lastLevels() {
		floor = min(floor, one)
	}
	floor = max(floor, m.keys.levels.fleet.used.Load())
	if m.shards.Newest().Revision > 0 {
		return max(floor, feature.Shards.Level())
	}
	return floor
}

func allHave(needed uint32, members []log.Member, last map[uint64]uint32) error {
	for _, one := range members {
		switch has, known := last[one.ID]; {
		case !known:
			return fmt.Errorf("%w: the version of %s is not known yet", ErrMixedVersions, one.Name)
		case has < needed:
			return fmt.Errorf("%w: %s runs an older version", ErrMixedVersions, one.Name)
		}
	}
	return nil
}

// logMembers returns the members of both logs, each once.
func (m *Member) logMembers() (all []log.Member) {
	for _, g := range m.groups() {
		for _, one := range g.Status().Members {
			if !slices.ContainsFunc(all, func(other log.Member) bool { return other.ID == one.ID }) {
				all = append(all, one.Member)
			}
		}
	}
	return all
}

// lastLevels returns the level of each member, as far as the gossip or the row knows it.
func (m *Member) lastLevels() map[uint64]uint32 {
	heard := m.heardInShard()
	m.keys.levels.mu.Lock()
	stored := m.keys.levels.stored
	m.keys.levels.mu.Unlock()
	last := mergeLevels(m.logMembers(), stored, heard)
	last[m.node.ID()] = level
	return last
}

func mergeLevels(members []log.Member, stored map[uint64]uint32, heard []cluster.Member) map[uint64]uint32 {
	last := map[uint64]uint32{}
	for _, one := range members {
		if i := slices.IndexFunc(heard, func(other cluster.Member) bool { return other.RaftID == one.ID }); i >= 0 {
			last[one.ID] = heard[i].Level
		} else if has, known := stored[one.ID]; known {
			last[one.ID] = has
		}
	}
	return last
}

// keepLevels keeps the row up to date until ctx ends.
func (m *Member) keepLevels(ctx context.Context) error {
	var stored map[uint64]uint32
	row, err := m.store.Get(levelsKey)
	if err == nil {
		err = json.Unmarshal(row, &stored)
	}
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		m.options.Log.Warn("the last versions of the members cannot be read, and are learned anew", "error", err)
	}
	for {
		m.keys.levels.mu.Lock()
		m.keys.levels.stored = stored
		m.keys.levels.mu.Unlock()
		if !sleep.For(ctx, levelsLook) {
			return nil
		}
		m.keepFleet()
		if last := m.lastLevels(); !maps.Equal(last, stored) && m.storeOwn(levelsKey, last) == nil { // else at the next look
			stored = last
		}
	}
}

// storeOwn writes a row of this node alone, in JSON.
func (m *Member) storeOwn(key []byte, content any) error {
	row, err := json.Marshal(content)
	if err != nil {
		return err
	}
	var b kv.Batch
	b.UseReserve()
	b.Set(key, row)
	return m.store.Apply(&b, kv.Sync)
}
