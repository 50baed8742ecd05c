package levels

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
)

// ErrMixedVersions means that a member could not apply what this version would write.
var ErrMixedVersions = errors.New("not all nodes of the cluster are upgraded")

// unknownVersionError names a node that has not told its version. The node may be older, so it counts as ErrMixedVersions.
type unknownVersionError string

func (node unknownVersionError) Error() string {
	return "the version of " + string(node) + " is not known yet: try again when all nodes are ready"
}

func (unknownVersionError) Unwrap() error { return ErrMixedVersions }

// levelsKey, N | "levels", holds the last level of each member in JSON, by Raft id. Each node
// writes its own. The gossip forgets a member that is down; the row does not.
var levelsKey = keyspace.AppendString([]byte{keyspace.Node}, "levels")

// levelsInterval is the interval at which the row follows the gossip.
const levelsInterval = time.Second

// Options connect Levels to their node.
type Options struct {
	ID        uint64 // this node's, in the logs
	Store     kv.Store
	Directory *directory.Directory
	// Members returns those of both logs.
	Members func() []log.Member
	// Heard returns what the gossip knows of all nodes, and HeardInShard of this shard's.
	Heard, HeardInShard func() []cluster.Member
	// AllowRegions raises the store's format, since the leader's log records may have the flags of regions.
	AllowRegions func() error
	Now          func() time.Time
	Log          *slog.Logger
}

// Levels knows the last level of every node, and the highest one in use.
type Levels struct {
	o Options

	mu     sync.Mutex
	stored map[uint64]uint32 // replaced, never changed
	fleet  fleetRow          // see fleet.go
}

// Has returns nil if the nodes of all shards understand a feature, also those that are down. The error wraps ErrMixedVersions.
func (l *Levels) Has(f feature.Feature) error {
	if f <= feature.Oldest { // A node without it is refused when it returns, so its last level does not count.
		return nil
	}
	if l.fleet.used.Load() >= f.Level() { // The level of a node that copies its store is not known.
		return nil
	}
	if err := allHave(f.Level(), l.o.Members(), l.lastLevels()); err != nil {
		return err
	}
	newest := l.o.Directory.Newest()
	return l.lastFleet(newest).allHave(f.Level(), OtherNodes(newest, l.o.Directory.Shard()))
}

// Use is Has for a part that is about to write what needs a feature. Once it has returned nil the
// level is in use for good: all nodes learn that, and no older node may join. It then costs two atomic loads.
func (l *Levels) Use(f feature.Feature) error {
	err := l.Has(f)
	if err == nil {
		l.fleet.raise(f.Level())
	}
	return err
}

// Floor returns the lowest level among the members whose level is known, or the level in use. The logs
// may hold entries of that level, so a node below it may not join.
func (l *Levels) Floor() uint32 {
	floor := feature.Newest.Level()
	for _, one := range l.lastLevels() {
		floor = min(floor, one)
	}
	return max(floor, l.fleet.used.Load(), feature.Oldest.Level())
}

func allHave(needed uint32, members []log.Member, last map[uint64]uint32) error {
	for _, one := range members {
		switch has, known := last[one.ID]; {
		case !known:
			return unknownVersionError(one.Name)
		case has < needed:
			return fmt.Errorf("%w: %s runs an older version", ErrMixedVersions, one.Name)
		}
	}
	return nil
}

// lastLevels returns the level of each member, as far as the gossip or the row knows it.
func (l *Levels) lastLevels() map[uint64]uint32 {
	heard := l.o.HeardInShard()
	l.mu.Lock()
	stored := l.stored
	l.mu.Unlock()
	last := mergeLevels(l.o.Members(), stored, heard)
	last[l.o.ID] = feature.Newest.Level()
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

// Run keeps the row up to date until ctx ends.
func (l *Levels) Run(ctx context.Context) error {
	var stored map[uint64]uint32
	if err := kv.GetJSON(l.o.Store, levelsKey, &stored); err != nil {
		l.o.Log.Warn("the last versions of the members cannot be read, and are learned anew", "error", err)
	}
	for {
		l.mu.Lock()
		l.stored = stored
		l.mu.Unlock()
		if !sleep.For(ctx, levelsInterval) {
			return nil
		}
		l.keepFleet()
		if last := l.lastLevels(); !maps.Equal(last, stored) && l.storeOwn(levelsKey, last) == nil { // else at the next look
			stored = last
		}
	}
}

// storeOwn writes a row of this node alone, in JSON.
func (l *Levels) storeOwn(key []byte, content any) error {
	row, err := json.Marshal(content)
	if err != nil {
		return err
	}
	var b kv.Batch
	b.UseReserve()
	b.Set(key, row)
	return l.o.Store.Apply(&b, kv.Sync)
}
