package rules

import (
	"context"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/internal/yield"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

// environment is what the groups of all tenants share.
type environment struct {
	Options
	backend Backend
	store   kv.Store // nil: alerts are not stored
	slots   chan struct{}
	metrics *metrics
	account *account
	pulse   *pulse
}

// account holds what running rules take, and pinned what they keep between rounds.
// storedBytes are the alerts of stored groups.
type account struct {
	*memory.Account
	pinned      *memory.Holder
	storedBytes atomic.Int64
	batches     sync.Pool // of results
}

func newEnvironment(backend Backend, store kv.Store, o Options) *environment {
	o = o.withDefaults()
	env := &environment{
		Options: o, backend: backend, store: store, slots: make(chan struct{}, 2*o.ConcurrencyMax),
		metrics: newMetrics(o.Registerer), pulse: &pulse{now: o.Now},
		account: &account{
			Account: o.Memory.Lasting(), pinned: o.Memory.Pool().Pinned("rules"),
			batches: sync.Pool{New: func() any { return new(series.Batch) }},
		},
	}
	if !env.first() {
		env.TenantName = env.homeName
	}
	return env
}

// tenant is what the groups of one tenant share.
type tenant struct {
	env   *environment
	id    series.TenantID
	slots chan struct{}
	start moment
	// outage is what hadOutage has found.
	outage, outageKnown bool
	outageMu            sleep.Mutex
	// storedBytes are the alerts of its stored groups.
	storedBytes atomic.Int64
	// broken are the rule files that could not be loaded.
	broken atomic.Pointer[[]file]
	lease  *lease // nil in the first shard
	causes causes

	chainsMu sync.Mutex
	chains   *chains // nil until a gap needs them

	mu     sync.Mutex // a leaf
	groups map[rows.GroupID]*Group
	offers map[string][]*offer // by the name of their rule
	// elsewhere are the groups of other shards.
	elsewhere map[rows.GroupID]*plan
}

func newTenant(env *environment, id series.TenantID) *tenant {
	return &tenant{
		env: env, id: id, outageMu: make(sleep.Mutex, 1), slots: make(chan struct{}, env.ConcurrencyMax),
		groups: map[rows.GroupID]*Group{}, offers: map[string][]*offer{}, elsewhere: map[rows.GroupID]*plan{},
		causes: causes{byID: map[string]*cause{}}, start: moment{env.Now(), time.Now()},
	}
}

// query waits for a slot of the tenant, then for one of the node. So one tenant's slow rules
// leave room for the others. A query of archived days gives both back early.
func (t *tenant) query(ctx context.Context, text string, at time.Time, lookback time.Duration) (a Answer, err error) {
	// A stored rule runs again after a restart, so its panic would keep the node down.
	defer func() {
		if cause := recover(); cause != nil {
			t.env.Log.Error("query of a rule panicked", "query", text, "cause", cause, "stack", string(debug.Stack()))
			err = fmt.Errorf("internal error: %v", cause)
		}
	}()
	for _, slots := range []chan struct{}{t.slots, t.env.slots} {
		if !sleep.Lock(ctx, slots) {
			return a, ctx.Err()
		}
		var release func()
		ctx, release = yield.With(ctx, func() { <-slots })
		defer release()
	}
	if gather := t.env.Gaps.Gather; gather != nil {
		a, err = gather(ctx, t.id, text, at, lookback)
	} else {
		a.Vector, a.SamplesRead, a.Warnings, err = t.env.backend.Query(ctx, t.id, text, at)
	}
	t.env.metrics.samplesRead.Add(float64(a.SamplesRead))
	return a, err
}

// list returns the groups, also those that were removed and still resolve their alerts.
func (t *tenant) list() []*Group {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.groups))
}
