package otlp

// Len returns how many series are being added up.
func (x *Deltas) Len() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.streams)
}
