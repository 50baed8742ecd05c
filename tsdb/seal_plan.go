package tsdb

import (
	"fmt"
	"maps"
	"time"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/compact"
	"github.com/varve-db/varve/tsdb/view"
)

// sealPlan is a partition that is due.
type sealPlan struct {
	view.Partition
	all   bool // merge the sealed generations too
	level column.Level
	due   bool // by itself, so that queries go first
	early bool // leave the results of other early seals alone
	again bool // even if there is nothing to merge
	// keptFrom makes it a seal of late samples: it takes the sealed generations below this compact.Size.
	keptFrom uint64
}

// takes reports whether a generation is an input of the seal.
func (p sealPlan) takes(g *view.Generation) bool {
	return g.Partition() == p.Partition && (p.all || g.Flushes[0].Sealed == nil || p.takesSealed(g))
}

func (p sealPlan) takesSealed(g *view.Generation) bool {
	if p.keptFrom > 0 {
		return compact.Size(g) < p.keptFrom
	}
	return g.Early && !p.early
}

// planSeals decides which partitions are due.
func (u *upkeep) planSeals() ([]sealPlan, error) {
	u.sealMu.Lock() // before the view, which would keep the files that a running deletion has to free
	defer u.sealMu.Unlock()
	v, err := u.current.Acquire()
	if err != nil {
		return nil, err
	}
	defer u.current.Release(v)
	now := u.now()
	over := func(_ view.Partition, r retryPause) bool { return !now.Before(r.until) }
	maps.DeleteFunc(u.sealRests, over)
	u.metrics.failing.seals.Set(float64(len(u.sealRests)))
	maps.DeleteFunc(u.downsampleRests, over)
	seals := make(map[view.Partition]time.Time, len(u.lastSeal)) // of partitions that are left
	defer func() { u.lastSeal = seals }()
	var plans []sealPlan
	soon := u.sealsSoon.Swap(nil)
	flushed := !u.epochs.recovering() && u.current.Frozen() <= 0
	for raw := range v.Partitions() {
		p := raw[0].Partition()
		last, known := u.lastSeal[p]
		if !known {
			last = now
		}
		seals[p] = last
		s, keptFrom := u.sealStateOf(v, raw, now)
		s.Since, s.Wanted = now.Sub(last), soon != nil && (*soon)[p]
		// Wait until the replayed log is flushed too: one seal takes both.
		s.Restarted = s.Restarted && flushed
		if _, rests := u.sealRests[p]; rests {
			continue
		}
		switch s.Need() {
		case compact.NeedUnsealed:
			plans = append(plans, sealPlan{Partition: p, level: column.Fast, due: true})
		case compact.NeedEarly:
			plans = append(plans, sealPlan{Partition: p, level: column.Fast, due: true, early: true})
		case compact.NeedLate:
			plans = append(plans, sealPlan{Partition: p, keptFrom: keptFrom, level: column.Balanced, due: true})
		case compact.NeedAll:
			plans = append(plans, sealPlan{Partition: p, all: true, level: column.Balanced, due: true})
		}
	}
	return plans, nil
}

// sealStateOf returns what a view tells of a partition with the generations raw, and the keptFrom of its plan.
func (u *upkeep) sealStateOf(v *view.View, raw []*view.Generation, now time.Time) (s compact.State, keptFrom uint64) {
	p := raw[0].Partition()
	end := p.Start + u.width.Milliseconds()
	s = compact.State{Ended: now.UnixMilli() >= end+compact.SealGrace.Milliseconds(), Quiet: compact.SealQuiet}
	for _, g := range raw {
		countIn(&s, g, now)
	}
	if !s.Ended || len(raw) == 1 {
		return s, 0
	}
	day := v.Day(p, end)
	s.Awaited = day.AwaitsMerge()
	s.Expired = end <= u.lifetimes.ExpiryAt(p.Tenant, block.Raw, u.lifetimes.Now()).First && u.awaitsWindows(v, p, u.lifetimes.Now())
	if kept := compact.Kept(day); len(kept) > 0 {
		s.Kept, keptFrom = len(kept), compact.Size(kept[len(kept)-1])
	}
	return s, keptFrom
}

// countIn counts a generation in.
func countIn(s *compact.State, g *view.Generation, now time.Time) {
	if g.Flushes[0].Sealed != nil {
		s.Sealed++
		if g.Early {
			s.Early++
		}
	} else {
		s.Open++
		s.RowsRead += g.RowsRead.Load()
		s.Gathered += g.Gathered
		if g.Flushed.IsZero() {
			s.Restarted = true
		} else {
			s.Quiet = min(s.Quiet, now.Sub(g.Flushed))
		}
	}
	for _, f := range g.Flushes {
		if f.Sealed != nil {
			s.SealedSamples += f.Samples
		} else {
			s.Flushes++
			s.OpenSeries += uint64(f.NewSeries)
			s.OpenSamples += f.Samples
		}
	}
}

// rests reports whether a seal of the partition has failed a short time ago.
func (s *sealing) rests(p view.Partition, now time.Time) bool {
	s.sealMu.Lock()
	defer s.sealMu.Unlock()
	return now.Before(s.sealRests[p].until)
}

// retryPause keeps a job from a partition or a month until a time.
type retryPause struct {
	until time.Time
	cause error // nil: the work has not failed
}

// restingError returns the latest failure in sealRests or downsampleRests, or nil.
func (u *upkeep) restingError(rests map[view.Partition]retryPause) (err error) {
	u.sealMu.Lock()
	defer u.sealMu.Unlock()
	var latest time.Time
	for p, r := range rests {
		if r.until.After(latest) {
			latest = r.until
			err = fmt.Errorf("partition %s, next attempt at %s: %w", formatTime(p.Start), formatTime(r.until.UnixMilli()), r.cause)
		}
	}
	return err
}
