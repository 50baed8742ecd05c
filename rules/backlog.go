package rules

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/rules/schedule"
)

// The stored form of a group's backlog is a pending gap on the names of its recordings, from the oldest owed round on.
// So answers name the owed rounds, and a start finds them. The first shard stores the gaps of all shards.

// sendBacklogMax bounds how long a round waits for the first shard to store its backlog.
const sendBacklogMax = 5 * time.Second

// isBacklog reports whether a gap has the rounds that a group owes.
func isBacklog(g *gap.Gap) bool { return g.Cause == gap.Owed && g.Pending() }

func (g *Group) gapSource() string { return g.id.Source + ";" + g.id.Name }

// withoutFolder makes a gapSource the same on nodes that keep a file in different folders.
func withoutFolder(source string) string {
	file, group, _ := strings.Cut(source, ";")
	return filepath.Base(file) + ";" + group
}

// storedBacklogs returns the gaps of all groups.
func (e *environment) storedBacklogs() (stored []gap.Gap) {
	for _, one := range e.Gaps.list().All() {
		if isBacklog(&one) {
			stored = append(stored, one)
		}
	}
	return stored
}

// storedBacklog returns the group's gap. It has no names if there is none.
func (r *rounds) storedBacklog() gap.Gap {
	env := r.group.tenant.env
	for _, one := range env.storedBacklogs() {
		if one.Source == r.group.gapSource() && one.Tenant == env.TenantName(r.group.id.Tenant) {
			return one
		}
	}
	return gap.Gap{}
}

// loadBacklog gives the schedule of a new group the stored backlog.
func (r *rounds) loadBacklog() {
	g, stored := r.group, r.storedBacklog()
	if left := g.tenant.takeover(); left != nil { // A takeover opens anew at each start.
		stored.Opened = left.Opened
	}
	from := time.UnixMilli(stored.Min).Add(g.offset)
	r.Restore(g.tenant.env.Now(), schedule.Backlog{Names: stored.Names, From: from, Opened: stored.Opened})
}

// storeBacklog brings the group's gap up to date.
func (r *rounds) storeBacklog(ctx context.Context) error {
	g, owed, stored := r.group, r.Backlog(), r.storedBacklog()
	from := owed.From.Add(-g.offset).UnixMilli()
	sameTimes := from == stored.Min && owed.Opened.Equal(stored.Opened)
	if slices.Equal(owed.Names, stored.Names) && (len(owed.Names) == 0 || sameTimes) {
		return nil
	}
	defer g.publish()
	return g.tenant.env.replaceBacklog(ctx, g.tenant.lease, gap.Gap{
		Tenant: g.tenant.env.TenantName(g.id.Tenant), Cause: gap.Owed, Source: g.gapSource(), State: gap.Filling,
		Opened: owed.Opened.UTC(), Min: from, Max: gap.Open, Names: owed.Names,
		Text:   fmt.Sprintf("recordings of the group %s wait for Prometheus's history or an import", g.id.Name),
		Advice: "The rules catch up by themselves.",
	})
}

// replaceBacklog stores the gap of a group, or removes it if it has no names. Losses are stored first.
func (e *environment) replaceBacklog(ctx context.Context, held *lease, owed gap.Gap) error {
	if held != nil {
		return e.sendBacklog(ctx, held, owed)
	}
	if !sleep.Lock(ctx, e.Gaps.storing) {
		return ctx.Err()
	}
	defer e.Gaps.storing.Unlock()
	all := slices.DeleteFunc(e.storedBacklogs(), func(one gap.Gap) bool { return one.Tenant == owed.Tenant && one.Source == owed.Source })
	if len(owed.Names) > 0 {
		all = append(all, owed)
	}
	if err := e.Gaps.Keeper.Sync(ctx); err != nil {
		return err
	}
	return e.Gaps.Keeper.Keep(ctx, gap.Owed, all)
}

// sendBacklog is replaceBacklog outside the first shard.
func (e *environment) sendBacklog(ctx context.Context, held *lease, owed gap.Gap) error {
	if e.Shards.FirstAway() {
		return errFirstAway
	}
	ctx, cancel := context.WithTimeout(ctx, sendBacklogMax)
	defer cancel()
	if err := e.Gaps.Keeper.Sync(ctx); err != nil {
		return err
	}
	if _, err := held.ask(ctx, Request{Backlog: &owed}); err != nil {
		return err
	}
	return e.Gaps.Keeper.Sync(ctx) // This shard's list has the change.
}

// owesElsewhere reports whether a recording of another shard owes a round before a time. The evaluator of that
// shard may be gone, so a backlog counts only for as long as it may wait and catch up.
func (t *tenant) owesElsewhere(source *link, at time.Time) bool {
	env := t.env
	return slices.ContainsFunc(t.ofCause(env.Gaps.list().All(), gap.Owed), func(g *gap.Gap) bool {
		owesEarlier := g.Pending() && g.Min < at.Add(-source.plan.offset).UnixMilli()
		ofSource := g.Allows("__name__", source.name()) && strings.HasSuffix(g.Source, ";"+source.plan.definition.Name)
		return owesEarlier && ofSource && g.Age(env.Now()) < 2*env.OutageTolerance
	})
}

// loseOrphanedBacklogs ends the gaps of groups that no longer exist. Run tries again after a failure.
func (r *Ruler) loseOrphanedBacklogs(ctx context.Context) {
	stored := r.env.storedBacklogs()
	if len(stored) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leading == nil {
		return
	}
	running := map[[2]string]bool{}
	evaluators := map[[2]string]placement.Number{}
	for id, t := range r.leading.tenants {
		for other := range t.plansElsewhere() {
			evaluators[[2]string{r.env.TenantName(id), withoutFolder(other.Source + ";" + other.Name)}] = r.leading.shardOf(other)
		}
		for _, g := range t.list() {
			evaluators[[2]string{r.env.TenantName(id), withoutFolder(g.gapSource())}] = r.env.Shards.Own
			running[[2]string{r.env.TenantName(id), g.gapSource()}] = true
		}
	}
	for _, one := range stored {
		judge := cmp.Or(evaluators[[2]string{one.Tenant, withoutFolder(one.Source)}], placement.First)
		if judge == r.env.Shards.Own && !running[[2]string{one.Tenant, one.Source}] {
			r.env.lose(one.Tenant, skippedBacklog(one.Source), one.Names, time.UnixMilli(one.Min), r.env.Now())
			// The Keeper logs that the loss is not stored.
			_ = r.env.replaceBacklog(ctx, r.leading.lease, gap.Gap{Tenant: one.Tenant, Source: one.Source})
		}
	}
}
