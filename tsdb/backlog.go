package tsdb

import "github.com/varve-db/varve/tsdb/compact"

// Compactions lets a caller that manages disk space see the pending flushes, seals and downsamplings, and hasten them.
type Compactions struct{ db *DB }

// Compactions returns those of the database.
func (db *DB) Compactions() Compactions { return Compactions{db} }

// Backlog is what the database flushes, seals and downsamples by itself soon after an import has ended.
type Backlog struct {
	Epochs, Partitions, Downsamplings int
	EpochBytes                        int64 // in memory
	WindowBytes                       int64 // a generous estimate of the windows that flushed days lack
}

// Backlog leaves out the work that waits for the clock, such as the seal of a few late samples. It waits for no seal.
func (c Compactions) Backlog() (b Backlog, _ error) {
	db := c.db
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
		soon := db.stateOf(e.OpenEpoch, now)
		soon.age = max(soon.age, aheadMax[len(aheadMax)-1].clock)
		if frozen := i < len(v.Epochs)-1; frozen || soon.due(db.options.EpochAgeMax, db.room.epochBytesMax()) {
			b.Epochs++
			b.EpochBytes += soon.bytes
		}
	}
	for raw := range v.Partitions() {
		s, _ := db.sealStateOf(v, raw, now)
		if s.Ended {
			s.Quiet = compact.SealQuiet
		}
		if s.Need() != compact.NeedNothing {
			b.Partitions++
		}
	}
	b.Downsamplings = len(db.windows.Plan(v, now))
	for _, d := range v.StoredDays(db.Width().Milliseconds()) {
		if missing := db.windows.Awaited(d, db.lifetimes.Now()); d.End <= now.UnixMilli() {
			// This is far above windowShare: each width repeats the labels, and windows may compress worse than their samples.
			b.WindowBytes += int64(windowValues*len(missing)) * int64(totalWeight(d.Raw))
		}
	}
	return b, nil
}
