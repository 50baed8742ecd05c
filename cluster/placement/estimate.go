package placement

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// Plan is what a change of the map will do. Series, bytes and times are estimates.
type Plan struct {
	// Slots is the number of slots that get another owner.
	Slots int `json:"slots"`
	// Days and Bytes are the history that follows, for one replica.
	Days  int   `json:"days"`
	Bytes int64 `json:"bytes"`
	// Seconds is how long that takes at the copy rate. It is 0 without a limit.
	Seconds int64 `json:"seconds"`
	// Loads are those of the shards afterwards.
	Loads []Load `json:"loads"`
	Lost  *Loss  `json:"lost,omitempty"`
	// Keys are the keyspaces and databases that move.
	Keys      []KeyShare    `json:"keys,omitempty"`
	Cancelled *Cancellation `json:"cancelled,omitempty"`
}

// Load is what each node of a shard carries.
type Load struct {
	Shard  Number `json:"shard"`
	Slots  int    `json:"slots"`
	Series int64  `json:"series"`
	Bytes  int64  `json:"bytes"`
	// Received is the part of Bytes that has yet to arrive.
	Received int64 `json:"received"`
}

// Loss is what only a lost shard had: the samples of at most Slots slots, on some days.
// Samples that it took late for earlier days are lost too.
type Loss struct {
	Slots int     `json:"slots"`
	Days  []int64 `json:"days"` // their starts, in Unix milliseconds
	// Keys are the keyspaces and databases that it had.
	Keys []KeyShare `json:"keys,omitempty"`
}

// stock says of which slots each shard has samples, day by day, before a change.
type stock struct {
	usage   map[Number]Usage
	now     int64
	density float64
	owned   []Set // by number
	holds   []Hold
	// elsewhere caches, by the end of a day, the slots of which a holder has the whole day.
	elsewhere map[int64]Set
}

func (p *Planner) takeStock(m *Map) *stock {
	s := &stock{usage: p.Usage, now: p.Now, density: p.density(m), holds: slices.Clone(m.Holds), elsewhere: map[int64]Set{}}
	for n := range len(m.Shards) + 1 {
		s.owned = append(s.owned, m.owned(Number(n)))
	}
	return s
}

// slots returns the slots to which a shard's bytes of a day belong.
func (s *stock) slots(n Number, day Day) Set {
	if has := s.timely(n, day); !has.Empty() {
		return has
	}
	return s.owned[n] // late samples
}

// timely returns the slots of which a shard has a day's samples, those aside that came late.
func (s *stock) timely(n Number, day Day) Set {
	elsewhere, known := s.elsewhere[day.End]
	var held Set
	for i := range s.holds {
		h := &s.holds[i]
		if !known && h.Before >= day.End && h.Before != Unbounded {
			elsewhere = elsewhere.Union(h.Slots)
		}
		if h.Shard == n && h.Before > day.Start {
			held = held.Union(h.Slots)
		}
	}
	s.elsewhere[day.End] = elsewhere
	return s.owned[n].Without(elsewhere).Union(held)
}

// portion returns the bytes of a day that belong to some of the slots that have samples in it.
func portion(day Day, some, all Set) int64 {
	return int64(float64(day.Bytes) * float64(some.Intersect(all).Len()) / float64(max(all.Len(), 1)))
}

// whole returns a time at or before t that cuts none of a shard's days. Before the oldest day it
// returns math.MinInt64, so that the hold ends.
func (s *stock) whole(n Number, t int64) int64 {
	older := false
	for _, day := range s.usage[n].Days {
		if day.Start < t && t < day.End {
			t = day.Start
		}
		older = day.Start < t
	}
	if !older {
		return math.MinInt64
	}
	return t
}

// evenFrom returns the time from which on a holder's days have to move, so that it keeps little more
// than its share of all bytes.
func (s *stock) evenFrom(m *Map, n Number, sharers int) int64 {
	var total int64
	for _, u := range s.usage {
		total += u.Bytes
	}
	leaving := m.leaving(n)
	kept := s.usage[n].Bytes
	from := Unbounded
	for _, day := range s.usage[n].Days {
		if kept <= total/int64(sharers)*unevenPercent/100 {
			break
		}
		kept -= portion(day, leaving, s.slots(n, day))
		from = day.Start
	}
	if from == Unbounded {
		return from
	}
	return s.whole(n, from)
}

// daysOf lists the days of which a shard may have samples. It goes by the days that the others have.
func (s *stock) daysOf(n Number) *Loss {
	today := s.now - s.now%dayMillis
	days := map[int64]Day{today: {Start: today, End: today + dayMillis}}
	for _, u := range s.usage {
		for _, day := range u.Days {
			days[day.Start] = day
		}
	}
	var all Set
	loss := &Loss{Days: []int64{}}
	for _, start := range slices.Sorted(maps.Keys(days)) {
		if slots := s.timely(n, days[start]); !slots.Empty() {
			all = all.Union(slots)
			loss.Days = append(loss.Days, start)
		}
	}
	loss.Slots = all.Len()
	return loss
}

// describe estimates what the holds of m will move.
func (p *Planner) describe(m *Map, s *stock, given Set) Plan {
	plan := Plan{Slots: given.Len(), Keys: m.keysToMove()}
	sent := make([]int64, len(m.Shards)+1)
	received := make([]int64, len(m.Shards)+1)
	days := map[int64]bool{}
	for _, from := range m.Serving() {
		var copied int64 // Each node of an owner fetches from one node of the holder.
		for _, day := range s.usage[from].Days {
			moving := m.moving(from, day)
			if moving.Empty() {
				continue
			}
			days[day.Start] = true
			has := s.slots(from, day)
			for i := range m.Shards {
				bytes := portion(day, moving.Intersect(m.Shards[i].Slots), has)
				sent[from] += bytes
				received[i+1] += bytes
				copied += bytes * int64(max(len(m.Shards[i].Nodes), 1))
			}
		}
		plan.Bytes += sent[from]
		if p.CopyRate > 0 {
			plan.Seconds = max(plan.Seconds, (copied+p.CopyRate-1)/p.CopyRate)
		}
	}
	plan.Days = len(days)
	for _, n := range m.Sharers() {
		slots := m.Home(n).Len()
		plan.Loads = append(plan.Loads, Load{
			Shard: n, Slots: slots, Series: int64(s.density * float64(slots)),
			Bytes: max(s.usage[n].Bytes-sent[n], 0) + received[n], Received: received[n],
		})
	}
	return plan
}

// moving returns the slots of which a holder is to give a day away.
func (m *Map) moving(holder Number, day Day) (slots Set) {
	for i := range m.Holds {
		if h := &m.Holds[i]; h.Shard == holder && h.Moves() && h.MoveFrom < day.End && day.Start < h.Before {
			slots = slots.Union(h.Slots)
		}
	}
	return slots
}

// judge describes a change, and refuses it if it overloads a shard that gets more than it had.
func (p *Planner) judge(m *Map, s *stock, given Set) (Plan, error) {
	plan := p.describe(m, s, given)
	for _, l := range plan.Loads {
		u := p.Usage[l.Shard]
		switch disk := u.DiskUsed + l.Received; {
		case l.Received > 0 && above(disk, u.DiskTotal):
			return plan, fmt.Errorf("a disk of shard %d would be %d %% full, and the limit is %d %%",
				l.Shard, disk*100/u.DiskTotal, fullPercent)
		case l.Received > 0 && p.BytesMax > 0 && l.Bytes > p.BytesMax:
			return plan, fmt.Errorf("shard %d would have %d bytes of samples, above the %d of retention.size", l.Shard, l.Bytes, p.BytesMax)
		case l.Slots > s.owned[l.Shard].Len() && !s.owned[l.Shard].Empty() && above(l.Series, u.SeriesMax):
			return plan, fmt.Errorf("shard %d would have about %d series, above %d %% of the %d that fit its memory",
				l.Shard, l.Series, fullPercent, u.SeriesMax)
		}
	}
	return plan, nil
}
