package placement

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// History says which old samples follow their slots to a new shard.
type History string

// The choices of history.
const (
	HistoryAuto History = "auto" // The newest two days move, and older ones until the bytes are even.
	HistoryAll  History = "all"
	HistoryNone History = "none"
)

const (
	dayMillis = int64(24 * time.Hour / time.Millisecond)
	// unevenPercent is how much of its share of the bytes a holder may keep under HistoryAuto.
	unevenPercent = 115
)

// Planner decides which slots change their owner, and which history follows. Its methods are edits
// for Map.Next. An error says why the plan is refused.
type Planner struct {
	Now int64 // Unix milliseconds
	// Usage is that of each shard's fullest node.
	Usage map[Number]Usage
	// Sound are the shards that have a majority and disk space.
	Sound []Number
	// BytesMax is retention.size, and CopyRate the bytes that a node sends per second. 0 is no limit.
	BytesMax, CopyRate int64
}

// Grow gives the shards that await slots their share, with the history that they ask for.
func (p *Planner) Grow(m *Map) (Plan, error) {
	stock := p.takeStock(m)
	history := HistoryNone
	for i := range m.Shards {
		if s := &m.Shards[i]; s.History != "" {
			history = s.History
			s.History = ""
		}
	}
	sharers := m.Sharers()
	transfers, err := m.even(sharers)
	if err == nil {
		err = m.rehome(transfers)
	}
	if err != nil {
		return Plan{}, err
	}
	var given Set
	for _, t := range transfers {
		given = given.Union(t.slots)
	}
	for _, n := range m.Serving() {
		switch history {
		case HistoryAll:
			m.schedule(n, m.leaving(n), atLatest(math.MinInt64))
		case HistoryAuto:
			m.schedule(n, given, atLatest(stock.whole(n, p.Now-p.Now%dayMillis-dayMillis)))
			m.schedule(n, m.leaving(n), atLatest(stock.evenFrom(m, n, len(sharers))))
		}
	}
	m.mergeHolds()
	return p.judge(m, stock, given)
}

// Drain gives the slots of some shards to the others, and has all their history follow.
func (p *Planner) Drain(m *Map, shards ...Number) (Plan, error) {
	stock := p.takeStock(m)
	given, err := p.vacate(m, shards)
	if err != nil {
		return Plan{}, err
	}
	for _, n := range shards {
		m.schedule(n, Range(0, Slots), atLatest(math.MinInt64))
	}
	return p.judge(m, stock, given)
}

// Change estimates and judges an edit of m that changes no owner, such as the split of a tenant or a new place for keys.
func (p *Planner) Change(m *Map, edit func() error) (Plan, error) {
	stock := p.takeStock(m)
	if err := edit(); err != nil {
		return Plan{}, err
	}
	return p.judge(m, stock, Set{})
}

// Lose ends a shard without its history. It lists the days of which the shard may have had samples.
// A dedicated first shard gets a share again if no other shard can take the slots.
func (p *Planner) Lose(m *Map, n Number) (Plan, error) {
	stock := p.takeStock(m)
	if len(p.standIns(m, n)) == 0 {
		m.Shard(First).Dedicated = false
	}
	given, err := p.vacate(m, []Number{n})
	if err != nil {
		return Plan{}, err
	}
	m.Holds = slices.DeleteFunc(m.Holds, func(h Hold) bool { return h.Shard == n })
	m.mergeHolds()
	keys := m.KeysOn(n)
	m.End(n)
	m.Shard(n).Lost = true
	plan := p.describe(m, stock, given)
	plan.Lost = stock.daysOf(n)
	plan.Lost.Keys = keys
	return plan, nil
}

// vacate leaves shards without slots and without a claim to any. It returns the slots that were theirs.
// The first shard stays Active, since the job loop ends a shard that is Draining.
func (p *Planner) vacate(m *Map, shards []Number) (given Set, err error) {
	for _, n := range shards {
		given = given.Union(m.Home(n))
		m.Shard(n).Returning = false
		if n == First {
			m.Shard(n).Dedicated = true
			continue
		}
		m.Shard(n).State = Draining
		m.Shard(n).History = ""
		m.unwant(n)
	}
	err = m.Share()
	for _, n := range shards {
		m.Shard(n).Detour = nil
		if err == nil {
			err = m.lend(n, p.standIns(m, n))
		}
	}
	return given, err
}

// Detour lends the slots of a shard that takes no samples to the sound ones.
func (p *Planner) Detour(m *Map, n Number) error {
	detour := &Detour{Since: p.Now, Slots: m.Home(n)}
	borrowed := m.owned(n).Without(detour.Slots)
	before := slices.Clone(m.Holds)
	census := p.takeCensus(m)
	takers := p.standIns(m, n)
	had := make([]Set, len(takers))
	for i, to := range takers {
		had[i] = m.owned(to)
	}
	if err := m.lend(n, takers); err != nil {
		return err
	}
	for i, to := range takers {
		u := p.Usage[to]
		if series := u.Series + census.series(m, m.owned(to).Without(had[i])); above(series, u.SeriesMax) {
			return tooManySeries(to, series, u.SeriesMax)
		}
		if above(u.DiskUsed, u.DiskTotal) {
			return fmt.Errorf("a disk of shard %d is more than %d %% full", to, fullPercent)
		}
	}
	for _, h := range before {
		if h.Slots = h.Slots.Intersect(detour.Slots).Intersect(m.owned(h.Shard)); !h.Slots.Empty() {
			detour.Held = append(detour.Held, h)
		}
	}
	m.schedule(n, borrowed, atLatest(math.MinInt64))
	m.Shard(n).Detour = detour
	return nil
}

// Return ends a shard's detour. What the others took follows, but history that they held before the
// detour and were to keep stays with them.
func (m *Map) Return(n Number) error {
	detour := m.Shard(n).Detour
	m.Shard(n).Detour = nil
	if err := m.Switch(detour.Slots, n, math.MinInt64); err != nil {
		return err
	}
	for _, h := range detour.Held {
		from := min(h.MoveFrom, detour.Since-detour.Since%dayMillis)
		m.schedule(h.Shard, h.Slots.Intersect(detour.Slots), func(int64) int64 { return from })
	}
	m.mergeHolds()
	return nil
}

// End ends a shard that owns and holds no samples, in an edit of Next. Keys that it still has are lost.
func (m *Map) End(n Number) {
	s := m.Shard(n)
	s.State = Ended
	s.History = ""
	s.Restore = ""
	s.Erasing = Set{}
	s.Resting = true
	s.Vacated = false
	m.giveUpKeys(n)
}

// Sharers returns the shards among which the slots are divided, those on a detour too.
func (m *Map) Sharers() (numbers []Number) {
	for i := range m.Shards {
		if s := &m.Shards[i]; s.State == Active && s.History == "" && !s.Dedicated {
			numbers = append(numbers, s.Number)
		}
	}
	return numbers
}

// leaving returns the slots that a shard holds and that no detour will bring back to it.
func (m *Map) leaving(n Number) Set { return m.held(n).Without(m.Home(n)) }

// standIns returns the shards that can take samples in place of one.
func (p *Planner) standIns(m *Map, n Number) []Number {
	return slices.DeleteFunc(m.Sharers(), func(other Number) bool {
		return other == n || m.Shard(other).Detour != nil || !slices.Contains(p.Sound, other)
	})
}
