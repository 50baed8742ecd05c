package rules

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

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

	editMu sync.Mutex // one change of stored groups at a time

	mu      sync.Mutex
	files   map[string]file // by path
	leading *leadership     // nil: this node does not evaluate
	stopped bool
}

// leadership is what a node holds during one term as the leader. The next term reads it all from
// the store again.
type leadership struct {
	term    uint64
	start   func(*Group)
	stop    func() // returns when all groups have ended
	tenants map[series.TenantID]*tenant
	stored  map[rows.GroupID]storedGroup
	// alerts are the stored ones of groups that have not started.
	alerts map[rows.GroupID][]rows.Alert
	// running is false while the groups that the term begins with are started.
	running bool
	// unconfirmed names the group or namespace of an edit that the store may hold or not.
	unconfirmed *rows.GroupID
}

// New returns a ruler that keeps its rows in store. It has no rule files before Apply.
func New(backend Backend, store kv.Store, o Options) *Ruler {
	r := &Ruler{env: newEnvironment(backend, store, o)}
	r.settings.Store(&Settings{})
	if o.Registerer != nil {
		o.Registerer.MustRegister(collector{r})
	}
	return r
}

// Run evaluates rules whenever this node leads, until ctx ends.
func (r *Ruler) Run(ctx context.Context) error {
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for failing := false; ctx.Err() == nil; {
		changed := r.env.Group.View().Changed
		err := r.refresh()
		failed := err != nil && !errors.Is(err, ErrInactive)
		if failed && !failing {
			r.env.Log.Error("stored rules not loaded", "err", err)
		}
		failing = failed
		select {
		case <-ctx.Done():
		case <-changed:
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
func (r *Ruler) refresh() error {
	if !r.editMu.TryLock() {
		return nil // the edit does both
	}
	defer r.editMu.Unlock()
	_, err := r.beginEdit()
	return err
}

// leadLocked starts or stops the groups if the term has changed. After nil, r.leading is set.
func (r *Ruler) leadLocked() error {
	term := r.env.Group.View().OwnTerm()
	if r.leading != nil && r.leading.term == term {
		return nil
	}
	r.resignLocked()
	if term == 0 || r.stopped {
		return ErrInactive
	}
	contents, err := rows.ReadWithin(r.env.store, r.env.Memory.Limit()/storedShare)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	r.leading = &leadership{
		term:    term,
		start:   func(g *Group) { running.Go(func() { g.run(ctx) }) },
		stop:    func() { cancel(); running.Wait() },
		tenants: map[series.TenantID]*tenant{}, stored: map[rows.GroupID]storedGroup{}, alerts: map[rows.GroupID][]rows.Alert{},
	}
	for _, a := range contents.Alerts {
		r.leading.alerts[a.Group] = append(r.leading.alerts[a.Group], a)
	}
	r.loadStoredLocked(contents)
	r.reconcileLocked()
	r.leading.running = true
	return nil
}

func (r *Ruler) resignLocked() {
	if r.leading != nil {
		r.leading.stop()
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
	}
	for id := range l.alerts {
		// The alerts of a broken source wait for its repair. Nobody knows that they are over.
		if f, _ := r.fileLocked(id); f.err == nil && l.stored[id].err == nil {
			wanted[id] = nil
		}
	}
	for id, s := range l.stored {
		if _, shadowed := r.fileLocked(id); s.err == nil && !shadowed {
			wanted[id] = s.group
		}
	}
	for path, f := range r.files {
		for i := range f.groups {
			wanted[rows.GroupID{Source: path, Name: f.groups[i].Name}] = &f.groups[i]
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
		l.tenants[owner] = t
	}
	if owner == series.DefaultTenant {
		broken := slices.DeleteFunc(slices.Collect(maps.Values(r.files)), func(f file) bool { return f.err == nil })
		t.broken.Store(&broken)
	}
	var added, changed []*Group
	t.mu.Lock()
	for id, d := range groups {
		p, g := newPlan(d, r.settings.Load()), t.groups[id]
		if g == nil {
			g = newGroup(t, id, p, l.alerts[id])
			if !l.running {
				g.beginWarmUp()
			}
			t.groups[id] = g
			delete(l.alerts, id)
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
