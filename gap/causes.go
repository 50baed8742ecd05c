package gap

// The causes that lie in a running server itself.
const (
	Full Cause = "full" // A store has refused samples for lack of space. The gap is lost, and grows with each refusal.
	Lag  Cause = "lag"  // A rule group with catch_up is behind. The gap is pending, and never stored.
)
