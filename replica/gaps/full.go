package gaps

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
)

// A disk may be too full for the row of its own gap. Until the row is stored:
//
//  1. The node keeps the gap in a file whose space it already has (fullfile.go).
//  2. It tells all other nodes. They do step 1 too, and send the gap to the leader if it ends without a row.
//  3. If full disks leave a shard without a leader, no append is refused. The nodes then extend the gap themselves.

const (
	// fullAhead is how far the gap of a full disk reaches beyond a refusal. So its row changes only that often.
	fullAhead = 10 * time.Second
	// fullBack bounds the age of a scrape or a rule's result. Older samples have a sender, which learns of the refusal.
	fullBack = 10 * time.Minute
)

// whatReturns tells the operator which samples of a full or stalled disk's gap still arrive.
const whatReturns = "Senders repeat their samples only until they give up: by default, an OpenTelemetry Collector does after five minutes. " +
	"Groups with catch_up repeat their rounds. The scrapes and the results of other rules of these times are lost. "

// methodFull tells a node of gaps, and returns whether its disk has room for the log.
var methodFull = call.JSONMethod[question, bool]{Name: "gaps-full"}

func ofFullDisk(first, last int64) gap.Gap {
	return gap.Gap{
		Cause: gap.Full, Min: first, Max: last,
		Text: "a full disk has refused samples",
		Advice: "If the disk is still full, free space. " + whatReturns +
			"The gap keeps alerts firing for at most rules.alert.warm-up after the last refusal. After that, run varve gaps forget.",
	}
}

// Full notes that this node has just refused samples for lack of space. Oldest is their first millisecond.
// The gap counts from memory at once. Its row uses the disk reserve, and nothing waits for the row.
func (k *Keeper) Full(oldest int64) {
	if k.extendFull(oldest, 0) {
		sleep.Wake(k.wakeFull)
	}
}

// Stalled notes that a stalled disk has stored no samples for some time, up to now. It does not touch the disk.
// The gap has the cause of a full disk, so it holds alerts in the same way.
func (k *Keeper) Stalled(lasted time.Duration) {
	now := k.o.Now()
	k.Lose(gap.Gap{
		Cause: gap.Full, Source: "stall", Min: now.Add(-lasted).UnixMilli(), Max: now.Add(fullAhead).UnixMilli(),
		Text: "a stalled disk has stored no samples",
		Advice: "If the disk still hangs, bring its volume back. " + whatReturns +
			"When the senders have caught up, and you accept what is still missing, run varve gaps forget.",
	})
}

// extendFull reports whether the gap had to grow to last for some more time.
func (k *Keeper) extendFull(oldest int64, more time.Duration) bool {
	now := k.o.Now()
	g := ofFullDisk(max(oldest, now.Add(-fullBack).UnixMilli()), now.Add(fullAhead).UnixMilli())
	all := k.board.List().All()
	for i := range all {
		switch known := &all[i]; {
		case known.Cause != gap.Full || now.Sub(time.UnixMilli(known.Max)).Abs() > gap.ReopenWithin:
		case known.Min <= g.Min && now.Add(more).UnixMilli() <= known.Max:
			return false
		default: // It may be from before a restart, or from another node.
			g.Opened = known.Opened
			g.Min = min(g.Min, known.Min)
		}
	}
	k.Lose(g)
	k.saveFull()
	return true
}

// watchFull takes steps 2 and 3 on a member. It runs beside Sync, which waits for the full disks.
func (k *Keeper) watchFull(ctx context.Context) {
	for ; ctx.Err() == nil; sleep.OnFor(ctx, k.wakeFull, stepEvery) {
		own, lasts := k.lastingFull()
		if k.o.Group.View().Err != nil && (lasts || !k.hasRoom()) {
			// A node that restarts on a full disk does not respond. So silence extends a gap, but opens none.
			if respond, roomy := k.tellFull(ctx, k.o.Directory.Shard(), nil); !roomy && (respond || lasts) {
				k.extendFull(k.o.Now().Add(-fullAhead).UnixMilli(), fullAhead)
				own, _ = k.lastingFull()
			}
		}
		if len(own) > 0 {
			shards := append([]placement.Number{k.o.Directory.Shard()}, k.o.Directory.Others()...)
			_ = call.All(ctx, shards, func(ctx context.Context, shard placement.Number) error {
				k.tellFull(ctx, shard, own)
				return nil
			})
		}
	}
}

func (k *Keeper) hasRoom() bool { return k.o.Room == nil || k.o.Room() < kv.Stuck }

// lastingFull reports whether an unstored gap of a full disk covers the present. It returns those that this node has noted itself.
func (k *Keeper) lastingFull() (own []row, lasts bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, n := range k.notes {
		if n.Cause == gap.Full && k.o.Now().UnixMilli() <= n.Max {
			if lasts = true; !n.told {
				own = append(own, n.row)
			}
		}
	}
	return own, lasts
}

// tellFull sends gaps to the nodes of a shard. It reports whether a majority responds, and whether a majority has room.
func (k *Keeper) tellFull(ctx context.Context, shard placement.Number, rows []row) (respond, roomy bool) {
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	var responses, rooms atomic.Int64
	nodes := k.o.Nodes.Replicas(shard)
	_ = call.All(ctx, nodes, func(ctx context.Context, node call.Replica) (err error) {
		room := k.hasRoom()
		if !node.Self {
			room, err = methodFull.Ask(ctx, k.o.Nodes.To(node.Address), shard, question{Lost: rows})
		}
		if err == nil {
			responses.Add(1)
		}
		if room {
			rooms.Add(1)
		}
		return err
	})
	half := int64(len(nodes) / 2)
	return responses.Load() > half, rooms.Load() > half
}

func (k *Keeper) hearFull(_ context.Context, q question) (room bool, _ error) {
	k.mu.Lock()
	for _, r := range q.Lost {
		if n := k.notes[r.ID]; !covers(k.storedLocked(r.ID), &r.Gap) && (n == nil || !covers(&n.Gap, &r.Gap)) {
			k.noteLocked(r)
			k.notes[r.ID].told = true
		}
	}
	k.mu.Unlock()
	k.saveFull()
	return k.hasRoom(), nil
}

// covers reports whether g, which may be nil, has all times of another gap.
func covers(g, other *gap.Gap) bool { return g != nil && g.Min <= other.Min && other.Max <= g.Max }
