package tsdb

import (
	"time"

	"github.com/varve-db/varve/chunks"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/head"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/need"
	"github.com/varve-db/varve/tsdb/view"
)

// erased is what seals take out of a partition for its age.
type erased struct {
	lifetime.Expiry
	lifetimes *lifetime.InForce
	now       time.Time
	// whole is the end of a partition that has windows: a series stays until all that it has
	// there has expired. Else nobody could tell of which samples a window knows in which its
	// lifetime ends, and late ones would be left out.
	whole int64
}

// erasedAt returns what seals of a partition take out, nil if that is nothing.
// Where all series are kept equally long the partition goes as a whole.
func (u *upkeep) erasedAt(v *view.View, plan sealPlan) *erased {
	if plan.keptFrom > 0 { // The kept generations may have the same series.
		return nil
	}
	p := plan.Partition
	now, believed := u.lifetimes.Believed()
	if !believed || u.awaitsWindows(v, p, now) {
		return nil
	}
	e := erased{Expiry: u.lifetimes.RemovableAt(p.Tenant, block.Raw, now), lifetimes: u.lifetimes, now: now, whole: lifetime.Forever}
	if e.Uniform() || e.Last <= p.Start {
		return nil
	}
	if len(p.Of(v.Derived)) > 0 {
		e.whole = p.Start + u.width.Milliseconds()
	}
	return &e
}

// awaitsWindows reports whether a partition's samples must stay, whatever their age, until
// windows have been made of them.
func (u *upkeep) awaitsWindows(v *view.View, p view.Partition, now time.Time) bool {
	day := v.Day(p, p.Start+u.width.Milliseconds())
	return need.Of(need.OnDisk(day), need.Samples, u.windows.Policy(day, now)) != need.None
}

// From takes what has expired out of a series's samples and exemplars.
func (e *erased) From(ls series.Labels, c *chunks.Columns, exemplars []head.Exemplar) []head.Exemplar {
	oldest := e.Oldest(ls)
	if oldest == lifetime.Forever || oldest < e.whole {
		return exemplars
	}
	c.Remove(lifetime.Forever, oldest-1)
	kept := exemplars[:0]
	for _, x := range exemplars {
		if x.Timestamp >= oldest {
			kept = append(kept, x)
		}
	}
	return kept
}

// outlasts reports whether windows are kept longer than what they were made of, of some
// series at least.
func (e *erased) outlasts(g *view.Generation) bool {
	of := e.lifetimes.RemovableAt(g.ID.Tenant, g.ID.Resolution, e.now)
	return !e.SameWithin(&of, g.ID.Start, g.End())
}

// revoked reports whether the lifetimes have changed during the seal that made g, and keep some
// of what it has left out.
func (e *erased) revoked(g block.Generation) bool {
	present := e.lifetimes.RemovableAt(g.ID.Tenant, block.Raw, e.now)
	_, keeps := e.Lacks(&present).End(g.ID.Start, view.EndOf(g))
	return keeps
}
