package placement

import (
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
	// Partitions counts each tenant's day once for each shard that gets a part of it.
	Partitions int `json:"partitions,omitempty"`
	// Seconds is how long history and keys take. Bytes count only if the copy rate has a limit.
	Seconds int64 `json:"seconds"`
	// Loads are those of the shards afterwards.
	Loads []Load `json:"loads"`
	Lost  *Loss  `json:"lost,omitempty"`
	// Keys are the keyspaces and databases that move.
	Keys      []KeyTransfer `json:"keys,omitempty"`
	Cancelled *Cancellation `json:"cancelled,omitempty"`
}

// KeyTransfer is what has to move of a keyspace or database.
type KeyTransfer struct {
	KeyShare
	// Bytes is nil if a shard has not reported its size.
	Bytes *int64 `json:"bytes,omitempty"`
}

// Load is what each node of a shard carries.
type Load struct {
	Shard  Number `json:"shard"`
	Slots  int    `json:"slots"`
	Series int64  `json:"series"`
	Bytes  int64  `json:"bytes"`
	// Received is the part of Bytes that has yet to arrive.
	Received int64 `json:"received"`
	// KeyBytes are those of keys and documents on disk, and RedisBytes is the memory of the Redis Cluster database.
	KeyBytes         int64 `json:"keyBytes,omitempty"`
	KeyBytesReceived int64 `json:"keyBytesReceived,omitempty"`
	RedisBytes       int64 `json:"redisBytes,omitempty"`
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
	usage  map[Number]Usage
	now    int64
	census census
	loads  map[Number]Load // once the moves that are under way have ended
	owned  []Set           // by number
	holds  []Hold
	// elsewhere caches, by the end of a day, the slots of which a holder has the whole day.
	elsewhere map[int64]Set
}

func (p *Planner) takeStock(m *Map) *stock {
	s := &stock{usage: p.Usage, now: p.Now, census: p.takeCensus(m), holds: slices.Clone(m.Holds), elsewhere: map[int64]Set{}}
	for n := range len(m.Shards) + 1 {
		s.owned = append(s.owned, m.owned(Number(n)))
	}
	s.loads = map[Number]Load{}
	for _, l := range p.describe(m, s, Set{}).Loads {
		s.loads[l.Shard] = l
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

// portion returns the bytes that belong to some of the slots that share them.
func portion(bytes int64, some, all Set) int64 {
	return int64(float64(bytes) * float64(some.Intersect(all).Len()) / float64(max(all.Len(), 1)))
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
		whole, _ := m.wholePortion(s.usage[n], day, &leaving)
		kept -= whole + portion(day.Bytes-day.WholeBytes, leaving, s.slots(n, day))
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

// describe estimates what m will move.
func (p *Planner) describe(m *Map, s *stock, given Set) Plan {
	all := make([]traffic, len(m.Shards)+1)
	plan := Plan{Slots: given.Len(), Days: s.historyTraffic(m, all), Keys: s.keyTraffic(m, all)}
	var partitions float64
	for _, n := range m.Serving() {
		t := all[n]
		plan.Bytes += t.samples.out
		partitions += t.partitions / 2 // Both ends count a partition.
		seconds := int64(t.partitions * partitionSeconds)
		if p.CopyRate > 0 {
			seconds += (t.copied + p.CopyRate - 1) / p.CopyRate
		}
		plan.Seconds = max(plan.Seconds, seconds)
		if shard := m.Shard(n); shard.State != Active || shard.History != "" {
			continue
		}
		u := s.usage[n]
		plan.Loads = append(plan.Loads, Load{
			Shard: n, Slots: m.Home(n).Len(), Series: s.census.series(m, m.Home(n)),
			Bytes: t.samples.after(u.Bytes), Received: t.samples.in,
			KeyBytes: t.keys.after(u.KeyBytes), KeyBytesReceived: t.keys.in, RedisBytes: t.redis.after(u.RedisBytes),
		})
	}
	plan.Partitions = int(math.Round(partitions))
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
