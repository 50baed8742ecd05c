package series

// Usage is what one series takes of the storage within a range of time.
type Usage struct {
	// Samples is exact: a sample that is stored twice counts once. It is 0 for a series of
	// which only downsampled windows are left.
	Samples int64
	// SampleBytes estimates the encoded values and timestamps. DiskBytes estimates them after
	// the store's compression, plus the series's share of the index. Series share rows, so both
	// have fractions.
	SampleBytes, DiskBytes float64
	// First and Last are the times of the oldest and the newest sample, in milliseconds.
	First, Last int64
}

// DayUsage is the disk space of one tenant's samples of one UTC day.
type DayUsage struct {
	Start int64 // milliseconds
	Bytes int64
}
