package transfer

// fineTimes has, for each float sample of a batch, the nanoseconds that its timestamp has lost.
// They tell two points within one millisecond from one point that a file repeats.
// Zeros at the end are left out, and nil has only zeros.
type fineTimes struct{ nanos []int32 }

// set gives nanos to the samples in [from, to), which are the last of the batch.
func (f *fineTimes) set(from, to int, nanos int32) {
	if f == nil || nanos == 0 {
		return
	}
	for len(f.nanos) < from {
		f.nanos = append(f.nanos, 0)
	}
	for len(f.nanos) < to {
		f.nanos = append(f.nanos, nanos)
	}
}

func (f *fineTimes) at(sample int) int32 {
	if f == nil || sample >= len(f.nanos) {
		return 0
	}
	return f.nanos[sample]
}

func (f *fineTimes) reset() {
	if f != nil {
		f.nanos = f.nanos[:0]
	}
}
