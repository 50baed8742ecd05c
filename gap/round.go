package gap

import "time"

// Round is what the recording rules of a group are about to read and write.
type Round struct {
	Tenant string
	// Due is when the round was due, and At is the time of its results.
	Due, At time.Time
	// Reads has the selections of each recorded metric.
	Reads map[string][]Selection
	// Readers returns some of these metrics with all recordings that read them, sorted.
	// The results of the round reach those recordings within lag.
	Readers func(names []string) (all []string, lag time.Duration)
}
