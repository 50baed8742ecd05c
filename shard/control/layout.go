package control

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/tenant"
)

// turnWait is how long a change of layout waits for a backup, a deletion or a step of a move.
const turnWait = 20 * time.Second

// Tenants is what a change of layout asks of the shards; see route.Router.
type Tenants interface {
	PauseTenants(context.Context) (resume func(), err error)
	KnownTenants(context.Context, *placement.Map) ([]string, error)
	TryLayout(ctx context.Context, m *placement.Map, tenant string, l placement.Layout) (placement.Crowd, error)
}

// LayoutOptions connect the changes of layouts to the node.
type LayoutOptions struct {
	Tenants
	// Turn is that of directory.Directory.
	Turn func(context.Context) (done func(), err error)
}

// LayoutChoice is the part of a Command with the verb Layout.
type LayoutChoice struct {
	// Tenant is empty for new tenants.
	Tenant string           `json:"tenant,omitempty"`
	To     placement.Layout `json:"to"`
}

// LayoutChange is the part of an Outcome for the verb Layout.
type LayoutChange struct {
	LayoutChoice
	From placement.Layout `json:"from"`
	// Known says that a shard knows the tenant. Kept counts the tenants that a choice for new ones leaves alone.
	Known bool `json:"known,omitempty"`
	Kept  int  `json:"kept,omitempty"`
	// Shard owns the slot of a tenant that becomes whole.
	Shard placement.Number `json:"shard,omitempty"`
	// Holders are the shards that give history away.
	Holders []placement.Number `json:"holders,omitempty"`
	Crowd   placement.Crowd    `json:"crowd,omitzero"`
}

// readLayout reads the arguments of a request.
func readLayout(args *fasthttp.Args) (c LayoutChoice, _ error) {
	c.Tenant = string(args.Peek("tenant"))
	kind := string(args.Peek("layout"))
	c.To.Whole = kind == "whole"
	by := string(bytes.Join(args.PeekMulti("by"), []byte(",")))
	if args.Has("by") {
		c.To.By = slices.Sorted(strings.SplitSeq(by, ","))
	}
	switch {
	case args.GetBool("new_tenants") == (c.Tenant != ""):
		return c, errors.New("name either a tenant, or say new_tenants=true")
	case kind != "whole" && kind != "split":
		return c, fmt.Errorf("layout is %.40q: write whole or split", kind)
	case strings.ContainsAny(by, " \t;()[]{}\"'="): // Such a name is valid, but a mistake cannot be undone.
		return c, fmt.Errorf("by is %.80q: write label names with only commas between them", by)
	case c.Tenant == "":
		return c, c.To.Check()
	}
	return c, cmp.Or(tenant.CheckName(c.Tenant), c.To.Check())
}

// prepareOrder is prepare for all verbs, Layout too. The caller calls done once the map is logged.
func (c *Control) prepareOrder(ctx context.Context, o order) (_ decision, done func()) {
	done = func() {}
	if o.Verb != Layout {
		return c.prepare(ctx, o.Command), done
	}
	term := c.options.Group.View().OwnTerm()
	f, err := c.gather(ctx, o.Command)
	if err == nil && o.ID != 0 {
		done, err = c.holdTenants(ctx)
	}
	m := c.options.Maps.Logged()
	var known []string
	if err == nil {
		known, err = c.options.Inquiry.Layouts.KnownTenants(ctx, m)
	}
	var crowd placement.Crowd
	if name := o.Layout.Tenant; err == nil && o.ID == 0 && slices.Contains(known, name) && m.MayRehash(name) == nil {
		crowd, err = c.options.Inquiry.Layouts.TryLayout(ctx, m, name, o.Layout.To)
	}
	return func(next *placement.Map) (Outcome, error) {
		if err != nil {
			return Outcome{}, err
		}
		if o.ID != 0 && (next.Version != m.Version || c.options.Group.View().OwnTerm() != term) { // There may be further tenants.
			return Outcome{}, errors.New("the map or the leader of shard 1 has changed meanwhile: try again")
		}
		c.options.Describe(next)
		return f.layout(next, known, crowd)
	}, done
}

// holdTenants keeps the cluster from getting a tenant until done is called, which is never nil.
// No backup runs meanwhile, so all parts of a backup have the same layouts.
func (c *Control) holdTenants(ctx context.Context) (done func(), _ error) {
	ctx, cancel := context.WithTimeout(ctx, turnWait)
	defer cancel()
	endTurn, err := c.options.Inquiry.Layouts.Turn(ctx)
	if err != nil {
		return func() {}, fmt.Errorf("wait for the end of a backup, a deletion or a move: %w", err)
	}
	resume, err := c.options.Inquiry.Layouts.PauseTenants(ctx)
	if err != nil {
		return endTurn, err
	}
	if !c.options.Maps.Logged().Undivided() {
		// A registration that has timed out may still be in the log. It is applied before this entry.
		err = c.change(ctx, func(*placement.Map) error { return nil })
	}
	return func() {
		resume()
		endTurn()
	}, err
}

// layout gives a layout to a tenant, or to all but the known ones.
func (f *facts) layout(m *placement.Map, known []string, crowd placement.Crowd) (o Outcome, err error) {
	name, to := f.Layout.Tenant, f.Layout.To
	change := &LayoutChange{LayoutChoice: f.Layout, From: m.Layout(name), Known: slices.Contains(known, name), Crowd: crowd}
	o.Layout = change
	if to.Whole && name != "" {
		change.Shard = m.Owners()[placement.WholeSlot(name)]
	}
	_, listed := m.Layouts.Tenants[name]
	switch {
	case to.Equal(change.From) && (name == "" || change.Known || listed):
		return Outcome{Layout: change}, errDone
	case name == "":
		change.Kept = len(known)
		return o, m.ChooseForNew(to, known)
	case !change.Known:
		return o, m.Choose(name, to)
	case m.Undivided():
		return o, m.Rehash(name, to)
	}
	err = m.MayRehash(name)
	for _, n := range m.Serving() {
		if slices.ContainsFunc(m.Gives(n), func(h placement.Hold) bool { return h.Slots.Has(placement.WholeSlot(name)) }) {
			change.Holders = append(change.Holders, n)
			err = cmp.Or(err, f.movable(m, n))
		}
	}
	if err == nil {
		o.Warnings = append(o.Warnings, f.survey.limitWarnings()...)
		o.Plan, err = f.planner.Change(m, func() error { return m.Rehash(name, to) })
	}
	return o, err
}

// LayoutList has the layouts that were chosen.
type LayoutList struct {
	// New is the layout of all other tenants.
	New     placement.Layout `json:"newTenants"`
	Tenants []TenantLayout   `json:"tenants"`
}

// TenantLayout is a row of a LayoutList.
type TenantLayout struct {
	Tenant string           `json:"tenant"`
	Layout placement.Layout `json:"layout"`
	// Shard owns the slot of a whole tenant.
	Shard placement.Number `json:"shard,omitempty"`
}

// ServeLayouts lists the tenants that the map names, or the one that the request names. It asks no other node.
// The caller sees only the allowed tenants, unless that is nil. A nil Control is that of a single node.
func (c *Control) ServeLayouts(request *fasthttp.RequestCtx, allowed []string) (any, *api.Refusal) {
	if c == nil {
		return nil, api.Refuse(fasthttp.StatusNotFound, "bad_data", "this node is of no cluster")
	}
	m := c.options.Maps.Newest()
	names := slices.Sorted(maps.Keys(m.Layouts.Tenants))
	if name := string(request.QueryArgs().Peek("tenant")); name != "" {
		if err := tenant.CheckName(name); err != nil {
			return nil, api.BadRequest("%v", err)
		}
		names = []string{name}
	}
	list := LayoutList{New: m.Layouts.New, Tenants: []TenantLayout{}}
	for _, name := range names {
		if allowed != nil && !slices.Contains(allowed, name) {
			continue
		}
		row := TenantLayout{Tenant: name, Layout: m.Layout(name)}
		if row.Layout.Whole {
			row.Shard = m.TenantOwners(name)[0]
		}
		list.Tenants = append(list.Tenants, row)
	}
	return list, nil
}
