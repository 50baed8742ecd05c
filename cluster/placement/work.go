package placement

// Working returns the shards that own slots, in order. They share targets and rule groups.
func (m *Map) Working() (numbers []Number) {
	for i := range m.Shards {
		if s := &m.Shards[i]; !s.Slots.Empty() {
			numbers = append(numbers, s.Number)
		}
	}
	return numbers
}

// Pick returns the shard that does a piece of work, by rendezvous hashing of its key. A shard that
// comes or goes changes only its own share. Nodes of all versions have to pick alike.
func Pick(working []Number, key uint64) (picked Number) {
	var highest uint64
	for _, n := range working {
		// This is the n-th output of SplitMix64 from the seed key.
		score := key + uint64(n)*0x9e3779b97f4a7c15
		score = (score ^ score>>30) * 0xbf58476d1ce4e5b9
		score = (score ^ score>>27) * 0x94d049bb133111eb
		score ^= score >> 31
		if score >= highest {
			highest = score
			picked = n
		}
	}
	return picked
}
