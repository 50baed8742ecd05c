package pebblekv

// SetBounds implements kv.Rebounder. The iterator keeps the tables and blocks that it has open.
func (i *iterator) SetBounds(lower, upper []byte) {
	i.cursor.SetBounds(lower, upper)
	i.start.set(lower)
	i.upper, i.beyond, i.err = append(i.bound[:0], upper...), false, nil
}
