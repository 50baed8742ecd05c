package retain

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
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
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
	methodGrace          = call.JSONMethod[struct{}, []Waiting]{Name: "retention-grace", At: call.Leader}
	methodDryRun         = call.JSONMethod[[]byte, Report]{Name: "retention-dry-run", At: call.Leader}
)

const (
	settingsInterval = 2 * time.Second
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

// Serve lets other shards ask this node about retention. It returns the job that follows the first shard, or nil in that shard.
func (r *Retention) Serve(to call.Registry) (run func(context.Context) error) {
	methodGrace.Serve(to, func(context.Context, struct{}) ([]Waiting, error) { return r.waiting(r.Job.History()) })
	methodDryRun.Serve(to, r.report)
	methodFit.Serve(to, r.shardFit)
	methodReopen.Serve(to, r.reopenShard)
	if r.cluster.Directory.InFirstShard() {
		var deciding sync.Mutex // Only a reopening lowers the floor.
		methodSettings.Serve(to, func(ctx context.Context, horizon int64) (decided, error) {
			deciding.Lock()
			r.refuseBefore(max(horizon, r.keeper.DB.Floor()))
			deciding.Unlock()
			return r.decide(ctx, horizon)
		})
		return nil
	}
	var one sync.Mutex // An older reply must not be logged after a newer one.
	follow := func(ctx context.Context) error {
		one.Lock()
		defer one.Unlock()
		return r.followFirst(ctx)
	}
	methodSettingsChange.Serve(to, func(ctx context.Context, none struct{}) (struct{}, error) { return none, follow(ctx) })
	return func(ctx context.Context) error {
		failing := false
		lead.Every(ctx, r.cluster.Group(join.GroupSamples), settingsInterval, nil, func(ctx context.Context) {
			err := health.RunJob(ctx, "retention settings of shard 1", health.Brief, follow)
			if err != nil && !failing && ctx.Err() == nil {
				r.o.Log.Warn("the settings of shard 1 are not known, and retention waits for them", "error", err)
			}
			failing = err != nil
		})
		return nil
	}
}

// decide answers another shard, which has dropped what lies before its horizon.
func (r *Retention) decide(ctx context.Context, horizon int64) (d decided, err error) {
	if err := r.barrier(ctx); err != nil {
		return d, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	if common, ok := r.cluster.Settings(); ok {
		d.Common = &common
	}
	d.Horizon = r.keeper.DB.Horizon()
	floor := r.keeper.DB.Floor()
	d.Floor = &floor
	d.Believed = r.Job.Believed()
	if d.Shared, err = r.cluster.Shared(); err == nil {
		d.History, err = EncodeHistory(r.Job.History())
	}
	return d, errors.Join(err, r.dropWithOthers(ctx, horizon))
}

// refuseBefore has this node refuse what another shard has dropped. A wrong clock there must not stop all writes.
func (r *Retention) refuseBefore(floor int64) {
	if floor <= r.o.Now().UnixMilli() {
		r.keeper.DB.RefuseBefore(floor)
	}
}

// askFirst tells the first shard a horizon, and takes the floor from its reply.
func (r *Retention) askFirst(ctx context.Context, horizon int64) (decided, error) {
	d, err := methodSettings.Ask(ctx, r.cluster.Client.Leader, placement.First, horizon)
	if err == nil {
		r.refuseBefore(*cmp.Or(d.Floor, &d.Horizon))
	}
	return d, err
}

// dropWithOthers drops what another shard has dropped for its size, so that no day is half there.
func (r *Retention) dropWithOthers(ctx context.Context, horizon int64) error {
	if r.policy().BytesMax == 0 || horizon <= r.keeper.DB.Horizon() {
		return nil
	}
	return r.cluster.DropBefore(ctx, horizon)
}

// followFirst has this node's shard, which it leads, log what the first one has decided.
func (r *Retention) followFirst(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, settingsMax)
	defer cancel()
	d, err := r.askFirst(ctx, r.keeper.DB.Horizon())
	if err == nil && !r.obeys(d.Common) {
		err = r.cluster.Settle(ctx, *d.Common)
	}
	if err == nil {
		err = r.dropWithOthers(ctx, d.Horizon)
	}
	if own, _ := r.cluster.Shared(); err == nil && !maps.Equal(own, d.Shared) && r.cluster.Leads(join.GroupValues) {
		err = member.WriteShared(r.cluster.Keys, d.Shared)
	}
	return err
}

func (r *Retention) obeys(decided *config.Common) bool {
	return decided == nil || maps.Equal(decided.Values(), r.o.Obeyed(r.o.Config()).Common().Values())
}

// current reports whether this node's retention settings are known to be the cluster's newest.
func (r *Retention) current(ctx context.Context) bool {
	if r.cluster.Directory.InFirstShard() {
		return r.barrier(ctx) == nil
	}
	ctx, cancel := context.WithTimeout(ctx, settingsMax)
	defer cancel()
	d, err := r.askFirst(ctx, math.MinInt64)
	if err != nil || r.barrier(ctx) != nil || !r.obeys(d.Common) {
		return false
	}
	ahead := r.Job.Believed().Sub(d.Believed)
	if !d.Believed.IsZero() && ahead > aheadOfFirstMax {
		r.o.Log.Warn("the clock of this node is ahead of shard 1's, and retention waits", "ahead", ahead.Round(time.Minute))
		return false
	}
	h, err := DecodeHistory(d.History)
	if err == nil {
		r.logged(r.o.Config()) // The job may not have the settings yet that the log has just brought.
		r.Job.Inherit(h)
	}
	return err == nil
}

func (r *Retention) barrier(ctx context.Context) error {
	return r.cluster.Group(join.GroupSamples).Barrier(ctx)
}
