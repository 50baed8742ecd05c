package retain

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb"
)

// methodReopen has a shard open its dropped days. The reply is an obstacle, or empty.
var methodReopen = call.JSONMethod[struct{}, string]{Name: "retention-reopen", At: call.Leader}

// reopenPause is how long no write waits again for a shard that has not responded.
const reopenPause = 30 * time.Second

// Days opens the dropped days of this shard. member.Member implements it.
type Days interface {
	Reopen(context.Context) error
}

// reopening lets one write at a time open the dropped days.
type reopening struct {
	mu      sleep.Mutex
	silence string // the obstacle of a shard that has not responded
	until   time.Time

	// logging is held from the check of this shard's horizon to its removal, also for another shard's write.
	// An entry repeats the drop that it ends, so a second one would drop what was written after the first.
	logging sleep.Mutex
}

// reopen is the database's tsdb.Reopener. All shards open their days together, so that history can move between them.
func (r *Retention) reopen(ctx context.Context) (obstacle string, err error) {
	state := &r.reopening
	if !sleep.Lock(ctx, state.mu) {
		return "", ctx.Err()
	}
	defer state.mu.Unlock()
	if !r.keeper.DB.HasClosedDays() { // Another write has opened them.
		return "", nil
	}
	if left := state.until.Sub(r.o.Now()); left > 0 && left <= reopenPause {
		return state.silence, nil
	}
	if obstacle, err := r.obstacleToReopening(); obstacle != "" || err != nil {
		return obstacle, err
	}
	if r.alone() {
		return "", r.keeper.DB.Reopen(ctx)
	}
	for _, other := range methodReopen.AskOthers(r.cluster.Client, settingsMax, struct{}{}) {
		if other.Err != nil {
			state.silence = fmt.Sprintf("shard %d does not respond: bring it back, wait %s, and import again", other.From, reopenPause)
			state.until = r.o.Now().Add(reopenPause)
			return state.silence, nil
		}
		if other.Reply != "" {
			return other.Reply, nil
		}
	}
	return r.reopenShard(ctx, struct{}{})
}

// reopenShard opens the days of the shard that this node leads.
func (r *Retention) reopenShard(ctx context.Context, _ struct{}) (obstacle string, err error) {
	if obstacle, err := r.obstacleToReopening(); obstacle != "" || err != nil {
		return obstacle, err
	}
	if !sleep.Lock(ctx, r.reopening.logging) {
		return "", ctx.Err()
	}
	defer r.reopening.logging.Unlock()
	// A late report of an old horizon may raise the floor again. The next old sample then repeats these steps.
	r.keeper.DB.RefuseBefore(math.MinInt64)
	if !r.keeper.DB.HasHorizon() {
		return "", nil
	}
	return "", r.cluster.Reopen(ctx)
}

// obstacleToReopening returns why dropped days must stay closed, with the way out.
func (r *Retention) obstacleToReopening() (string, error) {
	if !r.alone() && !r.cluster.Leads(join.GroupSamples) {
		return "", tsdb.ErrFollowing
	}
	if limit := r.policy().BytesMax; limit > 0 {
		if r.cluster.Directory.Sharded() {
			return "shards repeat each other's drops under retention.size: set it to 0 during the import", nil
		}
		parts, err := r.keeper.DB.Partitions()
		if err != nil {
			return "", err
		}
		if !retention.HasRoom(Partitions(parts, r.keeper.Known), limit) {
			return "retention.size would drop them again: raise it, and import again", nil
		}
	}
	switch {
	case r.alone():
		return "", nil
	case slices.ContainsFunc(r.cluster.Directory.Newest().Holds, func(h placement.Hold) bool { return h.Moves() }):
		return "history moves between shards: import again when varve cluster status shows no move, or after varve cluster cancel", nil
	case r.cluster.AnyFull(): // That node may need the others' horizon to free space.
		return "the disk of a node is full: make space there, and import again", nil
	}
	return "", nil
}
