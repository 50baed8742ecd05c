package pebblekv

// FullRefusals counts the writes that the store has refused for lack of space. A large write is refused before
// Room changes.
func (s *Store) FullRefusals() uint64 { return s.space.refused.Load() + s.space.fullEvents.Load() }
