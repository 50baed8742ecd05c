package tsdb

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/chunks/column"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/lifetime"
	"github.com/varve-db/varve/tsdb/read"
	"github.com/varve-db/varve/tsdb/view"
)

// eraseShare is the part of a partition's series that must have expired before it is
// rewritten without them, one in so many. Until then they are not read, and take space.
const eraseShare = 10

// eraser is the state of EraseExpired.
type eraser struct {
	eraseMu sync.Mutex // one EraseExpired at a time
	// counted are the lifetimes that the shares were counted for.
	counted *[]Lifetime
	shares  map[block.ID]lifetimeShares
	// erasable is how many partitions the last search found to be worth a rewrite.
	erasable atomic.Int64
}

// lifetimeShares is how many of a generation's series have each rule's lifetime.
type lifetimeShares struct {
	flushes int // that were counted
	series  []uint64
	damaged bool
}

// EraseExpired rewrites one partition without the series that have expired, if there
// is one that ended before and in which they have a share worth it. It returns false
// if there is none. Nothing is lost when it is interrupted: until its end the
// partition is as it was.
func (u *upkeep) EraseExpired(ctx context.Context) (bool, error) {
	now, believed := u.lifetimes.Believed()
	if !believed || u.store.Disk().Room() >= kv.Reserved {
		return false, nil // a rewrite needs room until its inputs go
	}
	u.eraseMu.Lock()
	defer u.eraseMu.Unlock()
	v, err := u.current.Acquire()
	if err != nil {
		return false, err
	}
	worth, err := u.findExpired(ctx, v, now)
	u.current.Release(v) // before rests waits for a deletion, which has to free files
	worth = slices.DeleteFunc(worth, func(s expiredShare) bool { return u.rests(s.Partition, u.now()) })
	u.erasable.Store(int64(len(worth)))
	if err != nil || len(worth) == 0 {
		return false, err
	}
	found := worth[0]
	r, err := u.sealPartition(ctx, sealPlan{Partition: found.Partition, all: true, again: true, level: column.Balanced, due: true})
	if errors.Is(err, errUnsettled) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if r.Inputs == 0 { // retention was faster
		return true, nil
	}
	u.erasable.Add(-1)
	freed := int64(r.BytesIn) - int64(r.BytesOut)
	u.metrics.expired.Add(float64(max(freed, 0)))
	u.log.Info("partition rewritten without what has expired", "tenant", r.Tenant, "start", formatTime(r.Start), "series", found.expired, "series_all", found.all,
		"bytes_freed", freed, "partitions_left", u.erasable.Load(), "seconds", r.Took.Seconds())
	return true, nil
}

// expiredShare is how many series of a partition have expired with all that they have
// in it, and how many there are, each once for every generation that has it.
type expiredShare struct {
	view.Partition
	expired, all uint64
	damaged      bool
}

// worth reports whether that is a share worth a rewrite.
func (s *expiredShare) worth() bool {
	return s.expired > 0 && s.expired*eraseShare >= s.all && !s.damaged // else the rewrite would fail
}

// findExpired finds the partitions of the view that are worth a rewrite. It keeps
// its counts, so that the next search is quick.
func (u *upkeep) findExpired(ctx context.Context, v *view.View, now time.Time) (found []expiredShare, err error) {
	list := u.lifetimes.Rules()
	before := u.shares
	if u.counted != list {
		before = nil
	}
	u.counted, u.shares = list, map[block.ID]lifetimeShares{}
	var share expiredShare
	for i, g := range v.Generations {
		if err := ctx.Err(); err != nil {
			return found, err
		}
		e := u.lifetimes.RemovableAt(g.ID.Tenant, g.ID.Resolution, now)
		if g.ID.Resolution != block.Raw || e.Uniform() || g.End() > e.Last {
			continue
		}
		s, known := before[g.ID]
		if !known || s.flushes != len(g.Flushes) || !s.damaged && len(s.series) != len(e.Cutoffs) {
			if s, err = u.countShares(g, &e); err != nil {
				return found, err
			}
		}
		u.shares[g.ID] = s
		if i == 0 || g.Partition() != share.Partition {
			share = expiredShare{Partition: g.Partition()}
		}
		s.addTo(&share, g, &e)
		last := i+1 == len(v.Generations) || v.Generations[i+1].ID.Resolution != block.Raw || v.Generations[i+1].Partition() != share.Partition
		if !last || !share.worth() {
			continue
		}
		if u.awaitsWindows(v, share.Partition, now) {
			v.Day(share.Partition, g.End()).AwaitMerge() // Only then do the windows get the late samples.
		} else {
			found = append(found, share)
		}
	}
	return found, nil
}

// countShares counts the series of a generation by rule.
func (u *upkeep) countShares(g *view.Generation, e *lifetime.Expiry) (lifetimeShares, error) {
	s := lifetimeShares{flushes: len(g.Flushes)}
	sets, err := read.SplitSeries(e, block.NewReader(u.store, g.Generation))
	if block.IsDamage(err) {
		u.damages.Note(read.Damage{ID: g.ID, Flush: read.DamagedIndex}, err)
		s.damaged = true
		return s, nil
	}
	for _, set := range sets {
		s.series = append(s.series, set.GetCardinality())
	}
	return s, err
}

// addTo adds what a generation has.
func (s *lifetimeShares) addTo(share *expiredShare, g *view.Generation, e *lifetime.Expiry) {
	share.damaged = share.damaged || s.damaged
	for i, n := range s.series {
		share.all += n
		if e.Cutoffs[i].Oldest >= g.End() {
			share.expired += n
		}
	}
}
