package tsdb

import "github.com/varve-db/varve/tsdb/compact"

// Backlog is what the database flushes and seals by itself soon after an import has ended.
type Backlog struct {
	Epochs, Partitions int
	EpochBytes         int64 // in memory
}

// BacklogOf leaves out the work that waits for the clock, such as the seal of a few late samples. It waits for no seal.
func BacklogOf(db *DB) (b Backlog, _ error) {
	v, err := db.current.Acquire()
	if err != nil {
		return b, err
	}
	defer db.current.Release(v)
	now := db.options.Now()
	for i, e := range v.Epochs {
		if _, late := lateWrite(e.OpenEpoch, now); e.Flushed || !late {
			continue
		}
		soon := stateOf(e.OpenEpoch, now)
		soon.age = max(soon.age, aheadMax[len(aheadMax)-1].clock)
		if frozen := i < len(v.Epochs)-1; frozen || soon.due(db.options.EpochAgeMax, db.room.epochBytesMax()) {
			b.Epochs++
			b.EpochBytes += soon.bytes
		}
	}
	for raw := range v.Partitions() {
		s, _ := sealStateOf(&db.upkeep, v, raw, now)
		if s.Ended {
			s.Quiet = compact.SealQuiet
		}
		if s.Need() != compact.NeedNothing {
			b.Partitions++
		}
	}
	return b, nil
}
