package placement

import "slices"

// Cancellation is what a cancel stops. What has moved stays moved.
type Cancellation struct {
	// Drains are the shards that get a share of the slots again.
	Drains []Number `json:"drains,omitempty"`
	// Ended are the new shards that had no slots yet.
	Ended []Number `json:"ended,omitempty"`
	// Holders keep the history that they had yet to give away.
	Holders []Number `json:"holders,omitempty"`
	// Keys stay whole on the shard that has them.
	Keys []Name `json:"keys,omitempty"`
}

// Empty reports whether there was nothing to cancel.
func (c *Cancellation) Empty() bool {
	return len(c.Drains)+len(c.Ended)+len(c.Holders)+len(c.Keys) == 0
}

// Draining reports whether a shard is being drained and has not finished.
func (m *Map) Draining(n Number) bool {
	s := m.Shard(n)
	if !s.Dedicated {
		return s.State == Draining
	}
	split := func(p Placed) bool { return p.Wanted == All && !slotsOf(p.Parts, n).Empty() }
	return !m.held(n).Empty() || slices.ContainsFunc(m.Placed, split)
}

// Cancel stops what one shard gives away, or what all do. It changes no owner and no bound, so it needs
// no shard to respond. The first shard stays dedicated after a finished drain, unless it is named.
//
// A shard that returns may have slots to erase. Share gives it slots once it has.
func (p *Planner) Cancel(m *Map, only Number) Plan {
	stock := p.takeStock(m)
	c := &Cancellation{}
	for i := range m.Shards {
		s := &m.Shards[i]
		if s.State == Ended || only != All && only != s.Number {
			continue
		}
		if s.State == Forming || s.History != "" {
			m.End(s.Number)
			c.Ended = append(c.Ended, s.Number)
			continue
		}
		c.Keys = append(c.Keys, m.keepKeys(s.Number)...)
		if m.keepHistory(s.Number) {
			c.Holders = append(c.Holders, s.Number)
		}
		if m.Draining(s.Number) || only == s.Number && m.Home(only).Empty() {
			m.undrain(s)
			c.Drains = append(c.Drains, s.Number)
		}
	}
	plan := p.describe(m, stock, Set{})
	plan.Cancelled = c
	return plan
}

// keepHistory reports whether a holder had history to give away.
func (m *Map) keepHistory(n Number) bool {
	moves := slices.ContainsFunc(m.Holds, func(h Hold) bool { return h.Shard == n && h.Moves() })
	m.schedule(n, Everything, func(int64) int64 { return Unbounded })
	for i := range m.Shards {
		for d, k := m.Shards[i].Detour, 0; d != nil && k < len(d.Held); k++ {
			if h := &d.Held[k]; h.Shard == n { // Its move would go on after the detour.
				moves = moves || h.Moves()
				h.MoveFrom = Unbounded
			}
		}
	}
	return moves
}

// keepKeys wants on a shard what lies whole there and was to leave. The mover then aborts its attempt.
// Only a drain overrides the policy of a keyspace, so any other move of a keyspace goes on.
func (m *Map) keepKeys(n Number) (kept []Name) {
	for i := range m.Placed {
		p := &m.Placed[i]
		displaced := p.Wanted == First && m.Shard(n).State == Draining
		if p.Wanted != n && slotsOf(p.Parts, n) == Everything && (displaced || p.Kind == Database) {
			p.Wanted = n
			kept = append(kept, p.Name)
		}
	}
	return kept
}

// undrain makes a shard a sharer again. The slots of keys are divided anew from the entry of which
// the shard has most left, so that keys which have not moved yet stay.
func (m *Map) undrain(s *Shard) {
	s.State = Active
	s.Dedicated = false
	s.Returning = true
	s.Vacated = false // Both shards may then delete a retired object, as they may until a drain ends.
	most := 0
	for i := range m.Placed {
		p := &m.Placed[i]
		if has := slotsOf(p.Parts, s.Number).Len(); p.Wanted == All && has > most && has < Slots {
			most = has
			m.KeySlots = slices.Clone(p.Parts)
		}
	}
}

// Returning returns the sharers that have no share, since their drain was cancelled.
func (m *Map) Returning() []Number {
	return slices.DeleteFunc(m.Sharers(), func(n Number) bool { return !m.Shard(n).Returning })
}

// Share divides the slots evenly among the sharers, in an edit of Next. No history follows.
func (m *Map) Share() error {
	transfers, err := m.even(m.Sharers())
	if err != nil {
		return err
	}
	return m.rehome(transfers)
}
