package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
	"github.com/varve-db/varve/server/retain"
)

// The first shard decides what is kept. Other shards fetch that, so no late call brings older settings.
//
//  1. Each shard's leader fetches the settings and logs them, at intervals and after a change.
//  2. Before a node removes anything it fetches them too, with the earlier ones whose grace runs. It
//     removes nothing while they differ from its own, or while the first shard is away. Nor does it
//     while its clock is far ahead of that shard's: a new shard has no partitions by which to doubt a clock.
//  3. Each leader tells the first shard its horizon, and all refuse samples before the newest one. Only under
//     retention.size do they drop up to it: what a shard has acknowledged may lie within the retention.

var (
	methodSettings       = call.JSONMethod[int64, decided]{Name: "settings", At: call.Leader}
	methodSettingsChange = call.JSONMethod[struct{}, struct{}]{Name: "settings-changed", At: call.Leader}
	methodGrace          = call.JSONMethod[struct{}, []retain.Waiting]{Name: "retention-grace", At: call.Leader}
	methodDryRun         = call.JSONMethod[[]byte, retain.Report]{Name: "retention-dry-run", At: call.Leader}
	methodCompare        = call.JSONMethod[struct{}, comparisonReport]{Name: "compare", At: call.Leader}
)

const (
	settingsLook = 2 * time.Second
	// settingsMax bounds a call about settings, with the search for a leader.
	settingsMax = 6 * time.Second
	// reportMax bounds a call that reads a shard's partitions.
	reportMax = 10 * time.Minute
	// aheadOfFirstMax is how far the time of a node's retention may be ahead of the first shard's.
	aheadOfFirstMax = 25 * time.Hour
)

// decided is what the first shard tells the others.
type decided struct {
	Common  *config.Common  `json:"common"` // nil: the cluster says nothing of them
	Shared  config.Shared   `json:"shared"`
	History json.RawMessage `json:"history"`
	Horizon int64           `json:"horizon"`
	// Floor is the newest horizon of all shards. An older release sends none.
	Floor *int64 `json:"floor,omitempty"`
	// Believed is the time upon which its retention acts.
	Believed time.Time `json:"believed,omitzero"`
}

// serveAtLeader has this node answer a method in JSON whenever it leads its shard.
func serveAtLeader[Q, R any](c *clustered, method string, answer func(context.Context, Q) (R, error)) {
	c.Shards().Server.Handle(method, call.Method{At: call.Leader, Serve: func(ctx context.Context, asked *call.Call) error {
		var question Q
		if err := json.Unmarshal(asked.Body, &question); err != nil {
			return err
		}
		reply, err := answer(ctx, question)
		if err != nil {
			return err
		}
		return asked.ReplyJSON(reply)
	}})
}

func askLeader[R any](ctx context.Context, c *clustered, shard placement.Number, method string, question any) (reply R, err error) {
	body, err := json.Marshal(question)
	if err != nil {
		return reply, err
	}
	return call.JSON[R](c.Shards().Client.Leader(ctx, shard, call.Request{Method: method, Body: body}))
}

// shardJobs lets other shards ask this node about retention, and returns the job that follows the first one.
func (k *keeping) shardJobs(b *base) []job {
	c := k.common
	if c == nil {
		return nil
	}
	methodGrace.Serve(c.Shards().Server, func(context.Context, struct{}) ([]retain.Waiting, error) { return k.waiting(k.forget.History()) })
	methodDryRun.Serve(c.Shards().Server, k.report)
	methodCompare.Serve(c.Shards().Server, func(ctx context.Context, _ struct{}) (comparisonReport, error) {
		report, err := c.compareShard(ctx)
		report.Nodes = append(report.Nodes, c.Name())
		return report, err
	})
	if !c.Relays() {
		var deciding sync.Mutex // The floor only rises.
		methodSettings.Serve(c.Shards().Server, func(ctx context.Context, horizon int64) (decided, error) {
			deciding.Lock()
			k.refuseBefore(max(horizon, k.db.Floor()))
			deciding.Unlock()
			return k.decide(ctx, horizon)
		})
		return nil
	}
	var one sync.Mutex // An older reply must not be logged after a newer one.
	follow := func(ctx context.Context, _ struct{}) (struct{}, error) {
		one.Lock()
		defer one.Unlock()
		return struct{}{}, k.followFirst(ctx, b)
	}
	methodSettingsChange.Serve(c.Shards().Server, follow)
	return []job{{"settings of shard 1", func(ctx context.Context) error {
		failing := false
		lead.Every(ctx, c.Group(join.GroupSamples), settingsLook, nil, func(ctx context.Context) {
			_, err := follow(ctx, struct{}{})
			if err != nil && !failing && ctx.Err() == nil {
				k.node.log.Warn("the settings of shard 1 are not known, and retention waits for them", "error", err)
			}
			failing = err != nil
		})
		return nil
	}}}
}

// decide answers another shard, which has dropped what lies before its horizon.
func (k *keeping) decide(ctx context.Context, horizon int64) (d decided, err error) {
	if err := k.common.Barrier(ctx, join.GroupSamples); err != nil {
		return d, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	if common, ok := k.common.Settings(); ok {
		d.Common = &common
	}
	d.Horizon = k.db.Horizon()
	floor := k.db.Floor()
	d.Floor = &floor
	d.Believed = k.forget.Believed()
	if d.Shared, err = k.common.Shared(); err == nil {
		d.History, err = retain.EncodeHistory(k.forget.History())
	}
	return d, errors.Join(err, k.dropWithOthers(ctx, horizon))
}

// refuseBefore has this node refuse what another shard has dropped. A wrong clock there must not stop all writes.
func (k *keeping) refuseBefore(floor int64) {
	if floor <= k.node.options.Now().UnixMilli() {
		k.db.RefuseBefore(floor)
	}
}

// askFirst tells the first shard a horizon, and takes the floor from its reply.
func (k *keeping) askFirst(ctx context.Context, horizon int64) (decided, error) {
	d, err := methodSettings.Ask(ctx, k.common.calls().Leader, placement.First, horizon)
	if err == nil {
		k.refuseBefore(*cmp.Or(d.Floor, &d.Horizon))
	}
	return d, err
}

// dropWithOthers drops what another shard has dropped for its size, so that no day is half there.
func (k *keeping) dropWithOthers(ctx context.Context, horizon int64) error {
	if k.policy().BytesMax == 0 || horizon <= k.db.Horizon() {
		return nil
	}
	return k.common.DropBefore(ctx, horizon)
}

// followFirst has this node's shard, which it leads, log what the first one has decided.
func (k *keeping) followFirst(ctx context.Context, b *base) error {
	ctx, cancel := context.WithTimeout(ctx, settingsMax)
	defer cancel()
	d, err := k.askFirst(ctx, k.db.Horizon())
	if err == nil && !k.obeys(d.Common) {
		err = k.common.Settle(ctx, *d.Common)
	}
	if err == nil {
		err = k.dropWithOthers(ctx, d.Horizon)
	}
	if own, _ := k.common.Shared(); err == nil && !maps.Equal(own, d.Shared) && k.common.Leads(join.GroupValues) {
		err = member.WriteShared(b.values, d.Shared)
	}
	return err
}

func (k *keeping) obeys(decided *config.Common) bool {
	return decided == nil || maps.Equal(decided.Values(), k.common.obeyed(k.node.Config()).Common().Values())
}

// current reports whether this node's retention settings are known to be the cluster's newest.
func (k *keeping) current(ctx context.Context) bool {
	if !k.common.Relays() {
		return k.common.Current(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, settingsMax)
	defer cancel()
	d, err := k.askFirst(ctx, math.MinInt64)
	if err != nil || !k.common.Current(ctx) || !k.obeys(d.Common) {
		return false
	}
	ahead := k.forget.Believed().Sub(d.Believed)
	if !d.Believed.IsZero() && ahead > aheadOfFirstMax {
		k.node.log.Warn("the clock of this node is ahead of shard 1's, and retention waits", "ahead", ahead.Round(time.Minute))
		return false
	}
	h, err := retain.DecodeHistory(d.History)
	if err == nil {
		k.logged(k.node.Config()) // The job may not have the settings yet that the log has just brought.
		k.forget.Inherit(h)
	}
	return err == nil
}
