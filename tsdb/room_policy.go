package tsdb

import (
	"time"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/series"
)

// The thresholds of the memory policy, in percent of the limit and in rising order. Each comment
// names what is compared with the threshold, and what happens from there on. "Lasting" is what the
// series hold without their epochs, and "held" is all that they hold. Whoever matters less waits first.
const (
	crowdedPercent  = 2                    // the open epoch: it is worth an early flush
	largePercent    = 5                    // lasting: each flush spares recent series
	yieldPercent    = 5                    // young series: they make way for a query or a scrape
	headroomPercent = 10                   // free beside that request: it is for the series that arrive meanwhile
	sweptPercent    = 42                   // lasting: a sweep of steady series goes down to here
	youngPercent    = 45                   // lasting: young series are swept
	steadyPercent   = 48                   // lasting: steady series are swept
	tightPercent    = 53                   // held: makeRoom begins
	shortPercent    = 55                   // Pressure.Weight: a metric that grows fast is named
	importPercent   = 55                   // held: imports wait
	newPercent      = 57                   // held: new series wait
	fewPercent      = 59                   // held: the first fewSeries new ones of a write wait too
	knownPercent    = memory.SeriesPercent // held, 60: all writes wait
)

// crowdedAgeMin is the age from which a small epoch ends for the writes that wait.
const crowdedAgeMin = 3 * time.Second

// usage is one reading of the memory, in bytes. Each decision of the policy is a pure function of
// it. A decision to free memory returns its reason for the log, or "" for no.
type usage struct {
	limit         int64 // in force
	seriesMax     int64 // what requests leave to the series
	held, lasting int64
	stalled       bool // writes wait for room
	yielding      bool // see mustYield
}

func (u usage) part(percent int64) int64 { return u.limit / 100 * percent }

// large reports whether there are so many series that epochs may end between two scrapes.
func (u usage) large(epochBytesMax int64) bool {
	return u.lasting >= min(u.part(largePercent), epochBytesMax)
}

// sweepReason says why makeRoom has work.
func (u usage) sweepReason() string {
	switch {
	case u.held >= min(u.part(tightPercent), u.seriesMax):
		return "series fill their share"
	case u.lasting >= u.part(youngPercent):
		return "the index leaves too little for samples"
	case u.yielding:
		return "a request needs the memory"
	}
	return ""
}

// flushReason says why the open epoch ends early. The epoch holds samples, and has brought series into the index.
func (u usage) flushReason(samples, index int64, age time.Duration) string {
	small := samples+index < u.part(crowdedPercent)
	smallButOld := small && age >= crowdedAgeMin
	blocksSweep := !small && u.sweepReason() != ""
	switch {
	case u.stalled && (smallButOld || blocksSweep):
		// Even a small epoch keeps its series from a sweep.
		return "writes wait"
	case u.yielding && index >= u.part(yieldPercent):
		return "a request needs the memory"
	case !small && samples+index >= u.part(knownPercent)-u.lasting-samples:
		// The next epoch needs as much while this one is flushed.
		return "the epoch holds half of the free memory"
	}
	return ""
}

// excess returns how many bytes of steady series have to go. What the epochs in memory have
// brought does not count: a flood must not drive out the others.
func (u usage) excess(brought int64) int64 {
	if settled := u.lasting - brought; settled >= u.part(steadyPercent) {
		return settled - u.part(sweptPercent)
	}
	return 0
}

// mustYield reports whether young series make way for a request that wants so many bytes. Otherwise
// a flood would keep the whole share of the series, although nobody writes to its series again.
// Requests follow the node's own limit, also beside a smaller replica.
func (u usage) mustYield(wanted, young, ownLimit int64) bool {
	free := ownLimit/100*(memory.PoolPercent-memory.CachesPercent-headroomPercent) - u.held
	return wanted > max(free, 0) && young >= u.part(yieldPercent)
}

// mark returns the held bytes from which on a write waits. Postponed says that its series are new.
func (u usage) mark(source series.Source, postponed bool) int64 {
	switch {
	case source&series.History != 0:
		return min(u.part(importPercent), u.seriesMax)
	case postponed:
		return min(u.part(newPercent), u.seriesMax)
	}
	return u.part(knownPercent)
}
