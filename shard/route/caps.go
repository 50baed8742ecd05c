package route

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// A tenant whose series lie on several shards has a cap on each, and its caps add up to its limit.
//
//  1. A shard's leader creates series up to its cap (Judge). Without a grant the cap is zero.
//  2. A write that needs more stores nothing, and waits (cappedStore).
//  3. The leader claims the series at once (claim.go). The first shard's leader raises the cap as far as
//     the other caps allow, and lowers those at their next claims (books.go).
//  4. The write goes on when the cap has risen, or the tenant is full. So the sender gets the response
//     of a single node.

// capWait is how long a write waits for its cap. It covers new books, and a round of claims that frees caps.
const capWait = 2*reportEvery + time.Second

// caps are those of this node's shard. They implement tenant.Caps.
type caps struct {
	used     bool          // UseCaps was called.
	wake     chan struct{} // has the claims sent at once
	anyMoved atomic.Bool

	// mu is taken under the lock of the index, so its holder must not count series.
	mu     sync.Mutex
	on     bool
	logged *placement.Map
	owners uint64
	slots  int              // that the shard owns
	held   map[string]claim // as last counted, with the grants in force
	wanted map[string]int
	// moved has the series in memory whose slots other shards own, as of Counts.Left being movedLeft.
	moved     map[series.TenantID]*figures
	movedLeft uint64
	// unbooked says that no grants have come since a call failed or the owners changed.
	unbooked bool
	alone    bool             // calls have failed for reportLate
	shared   bool             // all shards claim caps
	silent   placement.Number // as in grants
	answered chan struct{}    // closed and replaced after each call
}

// UseCaps divides the limits of series into caps. It comes before the first Append.
func (r *Router) UseCaps(to call.Registry) {
	c := &r.limits.caps
	c.used = true
	c.wake = make(chan struct{}, 1)
	c.wanted = map[string]int{}
	c.answered = make(chan struct{})
	r.options.Store = cappedStore{r.options.Store, r}
	r.options.Tenants.SetCaps(c)
	methodCaps.Serve(to, r.serveCaps)
}

// follow takes over a logged map. Grants end with the owners for which they were made.
func (c *caps) follow(m *placement.Map, owners uint64, own placement.Number) {
	on := c.used && len(m.Working()) > 1
	c.mu.Lock()
	defer c.mu.Unlock()
	if owners != c.owners || on != c.on {
		c.held = nil
		c.shared = false
		c.moved = nil
		c.alone = c.alone && on
		c.unbooked = on && c.logged != nil && owners != c.owners
	}
	c.on = on
	c.logged = m
	c.owners = owners
	c.slots = 0
	if shard := m.Shard(own); shard != nil {
		c.slots = shard.Slots.Len()
	}
}

// Judge implements tenant.Caps.
func (c *caps) Judge(t *tenant.Tenant, limit, have int) (reason series.Reason, capped bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if f := c.moved[t.ID]; f != nil {
		have -= f.Series
	}
	return c.judgeLocked(t.Name, limit, max(have, 0))
}

func (c *caps) coversLocked(name string) bool { return c.on && !c.logged.Layout(name).Whole }

func (c *caps) judgeLocked(name string, limit, own int) (reason series.Reason, capped bool) {
	if limit <= 0 || !c.coversLocked(name) {
		return "", false
	}
	g := c.grantLocked(name, limit)
	if c.alone || c.unbooked && !g.Full {
		g.Cap = max(g.Cap, shareOfSlots(limit, c.slots))
	}
	switch {
	case own < g.Cap:
		return "", true
	case g.Full, c.alone && c.moved != nil:
		return series.ReasonTooManySeries, true
	}
	return series.ReasonUndecided, true
}

// grantLocked returns no grant that was made for another limit.
func (c *caps) grantLocked(name string, limit int) grant {
	if held := c.held[name]; held.Limit == limit {
		return held.grant
	}
	return grant{}
}

// Doubt implements tenant.Caps.
func (c *caps) Doubt(t *tenant.Tenant) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.coversLocked(t.Name):
	case c.alone:
		return "shard 1, which divides the limit among the shards, does not respond"
	case c.silent != 0:
		return fmt.Sprintf("shard %d does not respond, and keeps its part", c.silent)
	}
	return ""
}

// forgetMoved drops the count of moved series once series have left the memory. New ones could take their place.
func (c *caps) forgetMoved(left uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if left != c.movedLeft {
		c.moved = nil
		c.anyMoved.Store(false)
	}
}

// want changes the number of series for which writes wait, and has it claimed.
func (c *caps) want(name string, more int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.wanted[name] += more
	if c.wanted[name] == 0 {
		delete(c.wanted, name)
	}
	sleep.Wake(c.wake)
}

// await returns true after the next call that decides about a tenant's next series, or once the map has
// another version. It returns false if ctx ends first.
func (c *caps) await(ctx context.Context, t *tenant.Tenant, version uint64) bool {
	for asked := false; ; asked = true {
		c.mu.Lock()
		reason, _ := c.judgeLocked(t.Name, t.Limits().SeriesMax, c.held[t.Name].Series)
		decided := reason != series.ReasonUndecided || c.logged.Version != version || c.held == nil
		answered := c.answered
		c.mu.Unlock()
		if asked && decided {
			return true
		}
		if !sleep.On(ctx, answered) {
			return false
		}
	}
}

// cappedStore has a write wait for the cap that it needs.
type cappedStore struct {
	Store
	router *Router
}

// AppendAt implements Store.
func (s cappedStore) AppendAt(ctx context.Context, version uint64, id series.TenantID, b *series.Batch) (series.Outcome, error) {
	c := &s.router.limits.caps
	if c.anyMoved.Load() {
		c.forgetMoved(s.router.options.Counts.Left())
	}
	outcome, err := s.Store.AppendAt(ctx, version, id, b)
	undecided, waits := errors.AsType[tsdb.UndecidedError](err)
	if !waits {
		return outcome, err
	}
	t := s.router.options.Tenants.ByID(id)
	patience, cancel := context.WithTimeout(ctx, capWait)
	defer cancel()
	wanted := 0 // They stay wanted during the next try, or its cap could be lowered again.
	defer func() { c.want(t.Name, -wanted) }()
	for waits {
		c.want(t.Name, undecided.Series-wanted)
		wanted = undecided.Series
		if !c.await(patience, t, version) {
			return outcome, fmt.Errorf("tenant %s needs %d more series here, and shard 1 has not yet granted them from its limit of %d (active-series): %w",
				t.Name, wanted, t.Limits().SeriesMax, ErrRetry)
		}
		if !s.router.options.Group.View().Here {
			return outcome, tsdb.ErrFollowing
		}
		var rest series.Outcome
		rest, err = s.Store.AppendAt(ctx, version, id, b)
		outcome.Merge(rest)
		undecided, waits = errors.AsType[tsdb.UndecidedError](err)
	}
	return outcome, err
}
