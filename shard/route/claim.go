package route

import (
	"context"
	"maps"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/tenant"
)

const (
	// claimPause lies between two calls of methodCaps, however many writes wait.
	claimPause = 5 * time.Millisecond
	// claimAgain is how soon a shard calls again while writes wait, or to confirm a lowered cap.
	claimAgain = 100 * time.Millisecond
)

// claimer is what a reporter remembers of its calls of methodCaps.
type claimer struct {
	term, sequence uint64
	booked         map[string]claim // what the books have; nil: that is not known
	failingSince   time.Time
}

// claimCaps renews the caps of the tenants, if this node leads its shard. It follows countMoved, and
// reports whether the next call is due soon.
func (s *reporter) claimCaps(ctx context.Context, limited []*tenant.Tenant) (soon bool) {
	c := &s.limits.caps
	if !c.used {
		return false
	}
	term := s.options.Group.View().OwnTerm()
	// A shard also calls without a tenant of its own, since the books wait for all shards.
	calls := c.begin(s, term != 0 && s.options.Tenants.LimitsSeries(), term != s.claimer.term)
	if !calls || term != s.claimer.term {
		s.claimer = claimer{term: term, sequence: s.claimer.sequence}
	}
	if calls {
		soon = s.sendClaims(ctx, c.count(limited, s.options.Counts.ByTenant(), s.moved))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.answered)
	c.answered = make(chan struct{})
	return soon || len(c.wanted) > 0
}

// begin takes over the count of moved series, and reports whether the shard claims caps.
func (c *caps) begin(s *reporter, needed, newTerm bool) (calls bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	calls = needed && c.on && c.slots > 0 && c.owners == s.movedOwners
	if !calls || newTerm { // Another leader may have given the caps back.
		c.held = nil
		c.alone = false
	}
	c.unbooked = c.unbooked && needed
	anyMoved := false
	if calls {
		c.moved = s.moved
		c.movedLeft = s.movedLeft
		for _, f := range s.moved {
			anyMoved = anyMoved || f.Series > 0
		}
	}
	c.anyMoved.Store(anyMoved)
	return calls
}

// count returns the claims of the tenants that have or want anything here.
func (c *caps) count(limited []*tenant.Tenant, have map[series.TenantID]int, moved map[series.TenantID]*figures) map[string]claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]claim, len(c.held))
	for _, t := range limited {
		limit := t.Limits().SeriesMax
		if limit <= 0 || moved[t.ID] == nil {
			continue
		}
		one := claim{c.grantLocked(t.Name, limit), limit, max(have[t.ID]-moved[t.ID].Series, 0), c.wanted[t.Name]}
		if one != (claim{Limit: limit}) {
			all[t.Name] = one
		}
	}
	c.held = maps.Clone(all)
	return all
}

func (s *reporter) sendClaims(ctx context.Context, all map[string]claim) (soon bool) {
	state := &s.claimer
	state.sequence++
	began := time.Now()
	brief, cancel := context.WithTimeout(ctx, reportEvery)
	defer cancel()
	reply, err := methodCaps.Ask(brief, s.options.Caller.Leader, placement.First, claims{
		Shard: s.options.Directory.Shard(), Owners: s.movedOwners, Term: state.term, Sequence: state.sequence,
		Changes: state.booked != nil, Tenants: changedClaims(state.booked, all),
	})
	state.booked = nil
	if err != nil {
		if state.failingSince.IsZero() {
			state.failingSince = began
		}
		if s.limits.caps.fail(time.Since(state.failingSince) >= reportLate) {
			s.options.Log.Warn("shard 1 grants no caps, so tenants get this shard's share of active-series", "err", err)
		}
		return false
	}
	state.failingSince = time.Time{}
	if !reply.Again {
		state.booked = all
	}
	return s.limits.caps.accept(reply, s.movedOwners) || reply.Again
}

func changedClaims(before, now map[string]claim) map[string]claim {
	changed := map[string]claim{}
	for name, one := range now {
		if before[name] != one {
			changed[name] = one
		}
	}
	for name := range before {
		if _, stays := now[name]; !stays {
			changed[name] = claim{}
		}
	}
	return changed
}

// fail follows a call without a reply. It reports whether the shard has just become alone.
func (c *caps) fail(alone bool) (news bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	news = alone && !c.alone
	c.alone = alone
	c.unbooked = true
	return news
}

// accept puts grants in force. It reports whether the books wait for a confirmation.
func (c *caps) accept(reply grants, owners uint64) (lowered bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.alone = false
	if reply.Again || reply.Early || owners != c.owners {
		return false
	}
	c.unbooked = false
	c.silent = reply.Silent
	c.shared = reply.Silent == 0
	for name, next := range reply.Tenants {
		if one, claimed := c.held[name]; claimed {
			lowered = lowered || next.Cap < one.Cap
			one.grant = next
			c.held[name] = one
		}
	}
	return lowered
}

// usedByAll reports whether no shard goes by the sum of the others' series.
func (c *caps) usedByAll() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.shared
}
