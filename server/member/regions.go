package member

// SetProcess has the heartbeats carry the number by which other regions know this process.
func (m *Member) SetProcess(number uint64) { m.shards.process.Store(number) }

// Processes returns those numbers of all shards' nodes.
func (m *Member) Processes() (numbers []uint64) {
	for _, h := range m.Heard() {
		if h.Hints.Process != 0 {
			numbers = append(numbers, h.Hints.Process)
		}
	}
	return numbers
}
