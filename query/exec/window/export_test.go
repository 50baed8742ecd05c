package window

// Steps returns the number of steps.
func (b *Bounds) Steps() int { return len(b.From) }
