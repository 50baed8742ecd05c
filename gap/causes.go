package gap

// Cause says why samples may be missing.
type Cause string

// The causes. Their names are stored, and stand in answers and metrics.
const (
	Takeover  Cause = "takeover"  // Prometheus's folder is not copied, or not all of it.
	Import    Cause = "import"    // varve import has not sent all of its source.
	Cut       Cause = "cut"       // Another region does not deliver.
	Refill    Cause = "refill"    // This region copies what another one's queue no longer has.
	Refused   Cause = "refused"   // This region has refused samples of another one.
	Shard     Cause = "shard"     // A read is without a shard.
	Detour    Cause = "detour"    // A read is without a shard whose new samples the other shards receive.
	GivenUp   Cause = "lose-data" // The operator has given a shard up.
	Restore   Cause = "restore"   // A store is back at an earlier state.
	Repair    Cause = "repair"    // A repair or a start has removed damaged samples.
	HA        Cause = "ha"        // The buffer of an HA pair's standby is gone.
	Damage    Cause = "damage"    // Stored samples cannot be read.
	Recording Cause = "recording" // Rules have recorded results of incomplete input.
	Owed      Cause = "owed"      // Rules wait for their input, or have skipped rounds.
	Full      Cause = "full"      // A store has refused samples for lack of space. The gap is lost, and grows with each refusal.
	NoLeader  Cause = "no-leader" // A cluster that scrapes has had no leader.
	Lag       Cause = "lag"       // A rule group with catch_up is behind. The gap is pending, and never stored.
)

// Policy is what rules and readers do in the gaps of one cause. With the zero value they only name the gap.
// Recordings, Delay and Keep apply while a gap is pending. Keep also applies to a full disk, whose gap is always lost.
type Policy struct {
	Recordings Recordings
	Delay      Delay
	Keep       Keep
	// KeepPending says that Keep also applies to an alert that was pending when the gap opened.
	KeepPending bool
	// Copied says that Varve itself copies the samples while the gap is pending.
	Copied bool
	// FoundByReads says that only a read can tell if it meets the gap: another replica or link may serve the read.
	// The read then has a warning of its own.
	FoundByReads bool
	// Unreadable says that a read lacks samples which are stored. A command that meets the gap exits with 1.
	Unreadable bool
	// ShardAbsent says that a shard does not respond. A group with catch_up needs all shards, and waits without a bound.
	ShardAbsent bool
	// Repeatable says that the samples may still come after the gap is lost.
	Repeatable bool
}

// Recordings says what a recording does if its input meets a gap.
type Recordings uint8

// The values of Recordings.
const (
	Record            Recordings = iota // It records at once.
	Wait                                // It waits while the gap is filling, and then evaluates the rounds that it owes.
	WaitUnlessAlerted                   // It waits likewise. If an alert reads it, it records at once.
	Follow                              // It waits for the owed rounds of the recordings that it reads.
	FailUnlessAlerted                   // It fails. If an alert reads it, it records at once.
)

// Delay says how long a gap delays a new alert that can fire on a lack of samples.
type Delay uint8

// The values of Delay.
const (
	NoDelay      Delay = iota
	WarmUp             // at most rules.alert.warm-up
	WhileFilling       // also while the gap is filling, up to rules.alert.for-outage-tolerance
)

// Keep says which series count as missing. A firing alert is kept while one of its own series is missing.
type Keep uint8

// The values of Keep.
const (
	KeepNone   Keep = iota
	KeepAll         // all series that the gap allows
	KeepSilent      // the series whose samples have stopped with the gap
	KeepUnseen      // the series that the other shards do not have
)

// causes has a row for each cause. A test compares the rows with docs/reference/BEHAVIOUR.md.
var causes = map[Cause]Policy{
	Takeover: {Recordings: Wait, Delay: WhileFilling, Keep: KeepAll, KeepPending: true, Copied: true},
	// A recording that an alert reads owes rounds only to a takeover. So alerts treat both gaps alike.
	Owed:    {Recordings: Follow, Delay: WhileFilling, Keep: KeepAll, KeepPending: true},
	Import:  {Recordings: WaitUnlessAlerted, Repeatable: true},
	Cut:     {Delay: WarmUp, Keep: KeepSilent},
	Refill:  {Delay: WarmUp, Keep: KeepAll, Copied: true},
	Lag:     {Delay: WarmUp, Keep: KeepAll},
	Full:    {Keep: KeepSilent},
	Detour:  {FoundByReads: true, ShardAbsent: true},
	Damage:  {FoundByReads: true, Unreadable: true},
	Refused: {},
	GivenUp: {},
	Restore: {},
	Repair:  {},
	HA:      {},
	// Rules hold their alerts after such an outage by themselves, as they do after a restart.
	NoLeader: {},
	// The cause of the recording's input holds alerts in its place.
	Recording: {},
	Shard: {
		Recordings: FailUnlessAlerted, Delay: WarmUp, Keep: KeepUnseen, KeepPending: true,
		FoundByReads: true, Unreadable: true, ShardAbsent: true,
	},
}

// Policy returns the row of a cause. An unknown cause, such as that of a later release, holds alerts within the usual bounds.
func (c Cause) Policy() Policy {
	if p, known := causes[c]; known {
		return p
	}
	return Policy{Delay: WarmUp, Keep: KeepAll}
}
