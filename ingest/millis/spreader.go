package millis

import (
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/ingest/timeunit"
	"github.com/varve-db/varve/series"
)

// ReasonCrowded refuses a point that finds no free millisecond.
const ReasonCrowded series.Reason = "same_millisecond"

const (
	// movedMax is by how many milliseconds a point may move.
	movedMax = 1000
	// coarseMin is from how many samples on a batch of whole milliseconds is taken for that of a coarse clock,
	// as Telegraf's is. It is not remembered, so it costs nothing and displaces no other points.
	coarseMin = 1000
	// queuedMax is how many points are placed together, so that their cache misses overlap.
	queuedMax = 128
)

// Spreader remembers which exact time has got each millisecond of a series, for at least the last slotsTaken points.
// It takes 8 MiB at most. The zero value works.
//
// A request that comes again after its points are forgotten still doubles none: its points then move as far
// as before, or less far, into milliseconds that other points have filled.
type Spreader struct {
	mu         sync.Mutex
	young, old slots // When young is full it replaces old.
}

// point is a float sample of a batch.
type point struct {
	series uint64 // a hash
	at     int    // in the batch's columns
	nanos  int32
}

// Spread moves the float samples of b, and counts those that it takes out in b.Refused. Nanos has what the
// timestamp of each sample has lost to become milliseconds, and may lack zeros at its end. Seed tells tenants apart.
func (s *Spreader) Spread(b *series.Batch, nanos []int32, seed uint64) {
	if len(b.Timestamps) >= coarseMin && !slices.ContainsFunc(nanos, func(n int32) bool { return n != 0 }) {
		return
	}
	queue := make([]point, 0, queuedMax)
	var crowded []int
	for r := range b.Rows {
		hash := xxh3.HashSeed(b.Labels(r), seed)
		for i := b.Rows[r].Samples.Start; i < b.Rows[r].Samples.End; i++ {
			p := point{series: hash, at: i}
			if i < len(nanos) {
				p.nanos = nanos[i]
			}
			queue = append(queue, p)
			if len(queue) == queuedMax {
				crowded = s.place(b, queue, crowded)
				queue = queue[:0]
			}
		}
	}
	crowded = s.place(b, queue, crowded)
	if len(crowded) > 0 {
		refuseCrowded(b, crowded)
	}
}

// place gives points their milliseconds, and appends to crowded the places of those that get none.
func (s *Spreader) place(b *series.Batch, points []point, crowded []int) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range points {
		key := slotKey(p.series, b.Timestamps[p.at])
		s.young.prefetch(key)
		s.old.prefetch(key)
	}
	for _, p := range points {
		t := b.Timestamps[p.at]
		if t >= 0 && t < timeunit.End { // Times in a mistaken unit crowd there, and timeunit.Refuse has the better words.
			continue
		}
		if free, found := s.millisecondLocked(p, t); found {
			b.Timestamps[p.at] = free
		} else {
			crowded = append(crowded, p.at)
		}
	}
	return crowded
}

// millisecondLocked returns the first millisecond from t on that is free or has the point's exact time.
func (s *Spreader) millisecondLocked(p point, t int64) (int64, bool) {
	const nanosPerMilli = 1_000_000
	for moved := range int32(movedMax + 1) {
		early := moved*nanosPerMilli - p.nanos
		if s.takeLocked(slotKey(p.series, t+int64(moved)), early) == early {
			return t + int64(moved), true
		}
	}
	return 0, false
}

// takeLocked gives a free millisecond to the point that lies early nanoseconds before it. It returns how early
// the millisecond's point lies.
func (s *Spreader) takeLocked(key uint64, early int32) int32 {
	if taken, found := s.young.get(key); found {
		return taken
	}
	if taken, found := s.old.get(key); found {
		early = taken
	}
	if s.young.count == slotsTaken {
		s.young, s.old = s.old, s.young
		s.young.reset()
	}
	s.young.put(key, early)
	return early
}

// refuseCrowded takes some samples out of their rows. Their places are in the order of the rows.
func refuseCrowded(b *series.Batch, crowded []int) {
	for r := range b.Rows {
		samples := &b.Rows[r].Samples
		kept := samples.Start
		for i := samples.Start; i < samples.End; i++ {
			if len(crowded) > 0 && crowded[0] == i {
				crowded = crowded[1:]
				b.Refused.Add(ReasonCrowded, 1, 0, 0, func() (string, string) {
					return b.Labels(r).String(), "a series keeps one point for each millisecond, and none is free within a second " +
						"after the point's time: add up events in the sender, or tell the points apart with a tag or label"
				})
				continue
			}
			b.Timestamps[kept], b.Values[kept] = b.Timestamps[i], b.Values[i]
			if len(b.Starts) > 0 {
				b.Starts[kept] = b.Starts[i]
			}
			kept++
		}
		samples.End = kept
	}
}
