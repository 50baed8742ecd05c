package alertmanager

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

// Varve has an Alertmanager built in, which normally runs on the leader of the cluster. This file lets a node that has
// lost its leader still page somebody. server/noleader.go uses it to send the alert VarveNoLeader.
//
// A large cluster consists of shards, which are groups of nodes with a leader each. The first shard stores the
// silences.

const (
	// silencesEvery is how often a node copies the silences.
	silencesEvery = 5 * time.Second
	// leaderlessIntervalMax caps the group_interval of each route. The "resolved" notification then goes out soon after
	// the outage, before somebody restarts the node and so loses it.
	leaderlessIntervalMax = 15 * time.Second
)

// methodSilences is the call by which a node asks the first shard's leader for the silences of the default tenant.
var methodSilences = call.JSONMethod[call.None, [][]byte]{Name: "alertmanager.silences", At: call.Leader}

// Leaderless sends notifications to the default tenant's receivers from a node that has no leader.
//
// Run copies the silences while the cluster works. When an outage starts, Begin starts a temporary Alertmanager (a
// Service) on an in-memory store with those silences, and Put hands it alerts. The other alerts are not copied, because
// a leader on the other side of a network partition may still notify of them.
type Leaderless struct {
	options  Options
	fetch    func(context.Context) ([][]byte, error)
	silences atomic.Pointer[[][]byte] // the last result of fetch, or nil

	mu      sync.Mutex
	config  *Config
	service *Service // nil until the first Begin
	stop    func()   // ends service
}

// NewLeaderless returns a Leaderless for a node of the first shard, whose own store has the silences.
func NewLeaderless(store kv.Reader, c *Config, o Options) *Leaderless {
	return newLeaderless(c, o, func(context.Context) ([][]byte, error) { return readSilences(store) })
}

// NewLeaderlessInShard returns a Leaderless for a node of another shard, which asks the first shard for the silences.
func NewLeaderlessInShard(leader call.Send, c *Config, o Options) *Leaderless {
	return newLeaderless(c, o, func(ctx context.Context) ([][]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, deputyCallMax)
		defer cancel()
		return methodSilences.Ask(ctx, leader, placement.First, call.None{})
	})
}

func newLeaderless(c *Config, o Options, fetch func(context.Context) ([][]byte, error)) *Leaderless {
	l := &Leaderless{fetch: fetch, config: c, stop: func() {}}
	// The metrics, the memory and the checks of leadership belong to the node's usual Alertmanager.
	l.options = Options{
		ExternalURL: o.ExternalURL, Retention: o.Retention, SilencesMax: o.SilencesMax, HTTP: o.HTTP, Log: o.Log,
		TenantName: func(series.TenantID) string { return tenant.Default }, lacks: l.lacks, leaderless: true,
	}.withDefaults()
	return l
}

// Run keeps the copy of the silences up to date until ctx ends. Then it stops all notifications.
func (l *Leaderless) Run(ctx context.Context) {
	for ; ctx.Err() == nil; sleep.For(ctx, silencesEvery) {
		if silences, err := l.fetch(ctx); err == nil {
			l.silences.Store(&silences)
		} else {
			l.options.Log.Debug("silences are not copied", "err", err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop()
}

// Begin starts to notify with the present copy of the silences, and forgets all earlier alerts. It must not be called
// after the context of Run has ended.
func (l *Leaderless) Begin() {
	var silences kv.Batch
	if copied := l.silences.Load(); copied != nil {
		for _, value := range *copied {
			if r, err := decodeValue(series.DefaultTenant, kindSilence, value); err == nil { // The leader reports damaged rows.
				silences.Set(r.key, r.value)
			}
		}
	}
	rows := memkv.New(memkv.Options{})
	if err := rows.Apply(&silences, kv.NoSync); err != nil {
		l.options.Log.Error("notifications ignore the silences", "err", err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.stop()
	o := l.options
	o.Registerer = nil // Each Service registers its metrics.
	service := New(rows, l.config, o)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = service.Run(ctx) }) // It returns nil.
	l.service = service
	l.stop = func() {
		cancel()
		running.Wait()
	}
}

// Put queues alerts. Begin must have been called.
func (l *Leaderless) Put(alerts []model.Alert) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.service.Put(series.DefaultTenant, alerts)
}

// Apply takes a reloaded Alertmanager configuration. It also updates the temporary Alertmanager, if that runs.
func (l *Leaderless) Apply(c *Config) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.service != nil {
		if err := l.service.Apply(c); err != nil {
			return err
		}
	}
	l.config = c
	return nil
}

// lacks returns a warning that is added to each notification if the silences were never copied. Otherwise it returns
// "".
func (l *Leaderless) lacks() string {
	if l.silences.Load() != nil {
		return ""
	}
	return "This node has no copy of the silences, so it also notifies of silenced alerts."
}

// adaptToLeaderless changes a route for the temporary Alertmanager. It adds alertname to group_by, because receivers
// such as PagerDuty merge incidents by the group's key. Otherwise the end of VarveNoLeader could close an incident that
// the leader has opened for other alerts.
func adaptToLeaderless(route *dispatch.Route) {
	groupAlsoBy(route, model.AlertNameLabel)
	route.RouteOpts.GroupInterval = min(route.RouteOpts.GroupInterval, leaderlessIntervalMax)
}

// readSilences returns the default tenant's silences, encoded as they are in the store.
func readSilences(store kv.Reader) (values [][]byte, _ error) {
	prefix := rowKey(series.DefaultTenant, kindSilence, nil)
	rows, err := store.Scan(prefix, keyspace.PrefixEnd(prefix))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for more := rows.SeekGE(prefix); more; more = rows.Next() {
		values = append(values, bytes.Clone(rows.Value()))
	}
	return values, rows.Err()
}
