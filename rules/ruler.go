package rules

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/rows"
	"github.com/varve-db/varve/series"
)

// retryEvery is how often Run tries again to load the rules, or to settle an edit.
const retryEvery = time.Second

// Ruler runs the groups of all tenants while this node leads.
type Ruler struct {
	env      *environment
	settings atomic.Pointer[Settings]

	editMu    sync.Mutex    // one change of stored groups at a time
	following chan struct{} // has an element during Follow
	leases    atomic.Uint64 // counts those that were granted

	mu      sleep.Mutex
	files   map[string]file // by path, and the PrometheusRules by source
	leading *leadership     // nil: this node does not evaluate
	ledIn   uint64          // the term of the last leadership
	lastDue DueRounds       // at its end
	stopped bool
	// objectsAwaited says that files may lack some PrometheusRules.
	objectsAwaited bool
}

// leadership is what a node holds during one term as the leader, while the same shards share the
// groups. The next one reads it all from the store again.
type leadership struct {
	term    uint64
	working []placement.Number
	start   func(*Group)
	stop    func() // returns when all groups have ended
	tenants map[series.TenantID]*tenant
	stored  map[rows.GroupID]storedGroup
	// alerts are the stored ones of groups that have not started.
	alerts map[rows.GroupID][]rows.Alert
	// kept is the memory of groups that went on without the first shard, until they have started.
	kept map[rows.GroupID]groupState
	// due is what the first shard has stored. Once the groups run, only keepDueRounds uses it.
	due DueRounds
	// running is false while the groups that the term begins with are started.
	running bool
	// unconfirmed names the group or namespace of an edit that the store may hold or not.
	unconfirmed *rows.GroupID
	// revision counts the changes of the stored groups.
	revision uint64
	// The first shard has grants, and each other one a lease.
	grants *grants
	lease  *lease
	lags   map[placement.Number]lagReport
}

// New returns a ruler that keeps its rows in store. It has no rule files before Apply.
func New(backend Backend, store kv.Store, o Options) *Ruler {
	r := &Ruler{env: newEnvironment(backend, store, o), mu: make(sleep.Mutex, 1), following: make(chan struct{}, 1)}
	r.settings.Store(&Settings{})
	if o.Registerer != nil {
		o.Registerer.MustRegister(collector{r})
	}
	return r
}

// Run evaluates rules whenever this node leads, until ctx ends.
func (r *Ruler) Run(ctx context.Context) error {
	var pulse sync.WaitGroup
	pulse.Go(func() { r.env.pulse.run(ctx) })
	defer pulse.Wait()
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for failing := false; ctx.Err() == nil; {
		changed := r.env.Group.View().Changed
		_, reshared := r.env.Shards.Working()
		_, attempt := health.BeginJob(ctx, "loading of stored rules", health.Brief)
		err := r.refresh(ctx)
		failed := err != nil && !errors.Is(err, ErrInactive) && ctx.Err() == nil
		if failed && !failing {
			r.env.Log.Error("stored rules not loaded", "err", err)
		}
		failing = failed
		if !failed {
			err = nil
		}
		attempt.Note(err)
		r.loseOrphanedBacklogs(ctx)
		attempt.End()
		select {
		case <-ctx.Done():
		case <-changed:
		case <-reshared:
		case <-tick.C:
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
	r.resignLocked()
	return nil
}

// refresh follows a change of the leader, and settles an unconfirmed edit.
func (r *Ruler) refresh(ctx context.Context) error {
	if !r.env.first() {
		return r.Follow(ctx)
	}
	if !r.editMu.TryLock() {
		return nil // the edit does both
	}
	defer r.editMu.Unlock()
	_, err := r.beginEdit()
	return err
}

// leadLocked starts or stops the groups if the term or the working shards have changed. After nil,
// r.leading is set. Outside the first shard it only stops them: Follow starts them.
func (r *Ruler) leadLocked() error {
	term := r.env.Group.View().OwnTerm()
	working, _ := r.env.Shards.Working()
	if l := r.leading; l != nil && l.term == term && (l.lease != nil || slices.Equal(l.working, working)) {
		return nil
	}
	r.resignLocked()
	if term == 0 || r.stopped || !r.env.first() {
		return ErrInactive
	}
	if term == r.ledIn {
		if err := r.env.settle(); err != nil {
			return err
		}
	}
	contents, err := rows.ReadWithin(r.env.store, r.env.Memory.Limit()/storedShare)
	if err != nil {
		return err
	}
	due, err := r.env.readDueRounds()
	if err != nil {
		return err
	}
	r.beginLocked(&leadership{term: term, working: working, due: due, grants: newGrants()}, contents)
	return nil
}

// beginLocked completes a leadership and starts its groups.
func (r *Ruler) beginLocked(l *leadership, contents rows.Contents) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	l.start = func(g *Group) { running.Go(func() { g.run(ctx) }) }
	l.stop = func() { cancel(); running.Wait() }
	l.tenants = map[series.TenantID]*tenant{}
	l.stored = map[rows.GroupID]storedGroup{}
	l.alerts = map[rows.GroupID][]rows.Alert{}
	l.lags = map[placement.Number]lagReport{}
	r.leading = l
	r.ledIn = l.term
	for _, a := range contents.Alerts {
		if l.shardOf(a.Group) == r.env.Shards.Own {
			l.alerts[a.Group] = append(l.alerts[a.Group], a)
		}
	}
	for id, state := range l.kept {
		if l.shardOf(id) != r.env.Shards.Own || state.tenant != r.env.TenantName(id.Tenant) {
			delete(l.kept, id)
		} else if len(state.alerts) > 0 && l.alerts[id] == nil {
			l.alerts[id] = []rows.Alert{} // A group that is gone resolves its alerts.
		}
	}
	r.loadStoredLocked(contents)
	r.reconcileLocked()
	l.running = true
	running.Go(func() { r.keepDueRounds(ctx, l) })
	running.Go(func() { r.publishLags(ctx, l) })
}

func (r *Ruler) resignLocked() {
	if r.leading != nil {
		r.leading.stop()
		r.lastDue = r.dueRoundsLocked()
		r.leading.grants.end()
		r.leading = nil
	}
}

// reconcileLocked makes the running groups those of the files and the stored ones.
func (r *Ruler) reconcileLocked() {
	l := r.leading
	wanted := map[rows.GroupID]*definition.Group{}
	for _, t := range l.tenants {
		for _, g := range t.list() {
			wanted[g.id] = nil
		}
		for id := range t.plansElsewhere() {
			wanted[id] = nil
		}
	}
	for id := range l.alerts {
		// The alerts of a broken source wait for its repair. Nobody knows that they are over.
		if f, _ := r.fileLocked(id); f.err == nil && l.stored[id].err == nil && !r.awaitsLocked(id) {
			wanted[id] = nil
		}
	}
	for id, s := range l.stored {
		if _, shadowed := r.fileLocked(id); s.err == nil && !shadowed {
			wanted[id] = s.group
		}
	}
	replaced := definition.Replaced{}
	replaced.Note(r.replacementsLocked()...)
	for path, f := range r.files {
		for i := range f.groups {
			wanted[rows.GroupID{Source: path, Name: f.groups[i].Name}] = replaced.Trim(&f.groups[i])
		}
	}
	byTenant := map[series.TenantID]map[rows.GroupID]*definition.Group{}
	for id, d := range wanted {
		if byTenant[id.Tenant] == nil {
			byTenant[id.Tenant] = map[rows.GroupID]*definition.Group{}
		}
		byTenant[id.Tenant][id] = d
	}
	for id, groups := range byTenant {
		r.defineLocked(id, groups)
	}
}

// defineLocked starts or changes groups of a tenant, and removes those that are nil. All plans
// change at once, so a rule that moves is always in one of them.
func (r *Ruler) defineLocked(owner series.TenantID, groups map[rows.GroupID]*definition.Group) {
	l := r.leading
	t := l.tenants[owner]
	if t == nil {
		t = newTenant(r.env, owner)
		t.lease = l.lease
		l.tenants[owner] = t
	}
	if owner == series.DefaultTenant {
		broken := slices.DeleteFunc(slices.Collect(maps.Values(r.files)), func(f file) bool { return f.err == nil })
		t.broken.Store(&broken)
	}
	var added, changed []*Group
	all := slices.Collect(maps.Values(groups))
	t.mu.Lock()
	for id, d := range groups {
		p, g := newPlan(d, r.settings.Load()), t.groups[id]
		if l.shardOf(id) != r.env.Shards.Own {
			t.defineElsewhereLocked(id, p)
			continue
		}
		if g == nil {
			g = l.newGroup(t, id, p, all)
			if !l.running {
				g.beginWarmUp()
				r.inheritDueRoundLocked(g)
			}
			t.groups[id] = g
			added, changed = append(added, g), append(changed, g)
			continue
		}
		before := g.wanted.Load()
		if d == nil {
			p.interval, p.offset = before.interval, before.offset
		}
		if *before != *p {
			g.wanted.Store(p)
			changed = append(changed, g)
		}
	}
	t.mu.Unlock()
	t.dropChains()
	// In the second pass a group finds the offers that later groups made in the first.
	for range 2 {
		for _, g := range changed {
			g.wake()
		}
	}
	for _, g := range added {
		l.start(g)
	}
}
