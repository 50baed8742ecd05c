package status

// Schedule says when a group writes its metrics. Times are milliseconds.
type Schedule struct {
	// The times of the results leave Phase when divided by Every.
	Every   int64    `json:"every"`
	Phase   int64    `json:"phase"`
	Metrics []string `json:"metrics"`
	// Open is the earliest time at which the group may still write a result.
	Open int64 `json:"open"`
	// CatchUp says that the group has that key. With Owed it will write every round from Open on. Without Owed
	// it has yet to find its first round.
	CatchUp bool `json:"catchUp,omitempty"`
	Owed    bool `json:"owed,omitempty"`
	// Elsewhere says that another shard has the group. The schedule holds if the group moves here.
	Elsewhere bool `json:"elsewhere,omitempty"`
}
