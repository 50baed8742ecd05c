package placement

import "slices"

// partitionSeconds is what the move of one partition to one shard takes besides its bytes.
const partitionSeconds = 0.03

// flow is what leaves a shard, and what arrives there.
type flow struct{ out, in int64 }

// after returns what becomes of an amount.
func (f flow) after(present int64) int64 { return max(present-f.out, 0) + f.in }

// traffic is one shard's part in the moves that a map asks for.
type traffic struct {
	samples, keys, redis flow  // in bytes
	copied               int64 // the bytes that one of its nodes sends
	partitions           float64
}

// historyTraffic adds what the holds of m will move, and returns the number of days.
func (s *stock) historyTraffic(m *Map, all []traffic) int {
	days := map[int64]bool{}
	for _, from := range m.Serving() {
		for _, day := range s.usage[from].Days {
			moving := m.moving(from, day)
			if moving.Empty() {
				continue
			}
			days[day.Start] = true
			has := s.slots(from, day)
			for i := range m.Shards {
				to := &m.Shards[i]
				slots := moving.Intersect(to.Slots)
				if slots.Empty() {
					continue
				}
				bytes, partitions := m.wholePortion(s.usage[from], day, &slots)
				bytes += portion(day.Bytes-day.WholeBytes, slots, has)
				partitions += float64(day.Partitions)
				all[from].samples.out += bytes
				all[from].copied += bytes * int64(max(len(to.Nodes), 1)) // Each node of an owner fetches from one node of the holder.
				all[from].partitions += partitions
				all[to.Number].samples.in += bytes
				all[to.Number].partitions += partitions
			}
		}
	}
	return len(days)
}

// wholePortion returns what the whole tenants of a holder have of a day in some slots. It takes their days to be alike.
func (m *Map) wholePortion(u Usage, day Day, slots *Set) (bytes int64, partitions float64) {
	var some, all float64
	for _, t := range u.Tenants {
		if !t.Whole {
			continue
		}
		all += float64(t.Bytes)
		if fraction := m.fraction(t.Name, slots); fraction > 0 {
			some += float64(t.Bytes) * fraction
			partitions += float64(t.Partitions) / float64(len(u.Days))
		}
	}
	return int64(float64(day.WholeBytes) * some / max(all, 1)), partitions
}

// keyTraffic adds the keys that have yet to move, in an edit of Next, and lists them.
func (s *stock) keyTraffic(m *Map, all []traffic) (transfers []KeyTransfer) {
	m.evenKeys()
	for i := range m.Placed {
		p := &m.Placed[i]
		if m.Arrived(p.Name) {
			continue
		}
		var sum int64
		transfer := KeyTransfer{KeyShare{p.Name, m.SlotsLeft(p)}, &sum}
		for _, k := range m.MovesOf(p) {
			u := s.usage[k.From]
			at := slices.IndexFunc(u.Keys, func(one KeyUsage) bool { return one.Name == p.Name })
			if at < 0 {
				transfer.Bytes = nil
				continue
			}
			has := slotsOf(p.Parts, k.From)
			bytes := portion(u.Keys[at].Bytes, k.Slots, has)
			sum += bytes
			all[k.From].keys.out += bytes
			all[k.From].copied += bytes
			all[k.To].keys.in += bytes
			if p.Kind == Redis {
				memory := portion(u.RedisBytes, k.Slots, has)
				all[k.From].redis.out += memory
				all[k.To].redis.in += memory
			}
		}
		transfers = append(transfers, transfer)
	}
	return transfers
}
