package server

import (
	"context"
	"log/slog"
	"time"

	kvapi "github.com/varve-db/varve/door/keys"
)

// sweep removes expired rows of the keyspaces: they are not returned any more, but take
// space.
type sweep struct {
	spaces *kvapi.Handler
	now    func() time.Time // that retention believed last: a clock that is ahead removes nothing
	log    *slog.Logger

	last, seen time.Time // what now returned, and since when
}

// believed goes on from the time that retention believed, which it looks at rarely.
func (s *sweep) believed() time.Time {
	if now := s.now(); !now.Equal(s.last) || s.seen.IsZero() {
		s.last, s.seen = now, time.Now()
	}
	return s.last.Add(time.Since(s.seen))
}

const (
	sweepEvery   = time.Second
	sweepDueRows = 2000 // in one step

	// All rows are looked through as well, slowly: older versions wrote some that are
	// not found by when they expire.
	sweepAllEvery = 10 * time.Second
	sweepAllRows  = 100_000

	trimEvery = 2 * time.Second // the changes of watched keyspaces

	// sweepRests is how many times as long as a step took the next one waits, where there
	// is more to do at once: a quarter of a core is enough to remove what others write.
	sweepRests = 3
)

// run sweeps until ctx ends. Only the leader can.
func (s *sweep) run(ctx context.Context) {
	var due, all sweeper
	due = sweeper{every: sweepEvery, step: func() (bool, error) {
		did, err := s.spaces.SweepDue(ctx, s.believed(), sweepDueRows)
		return !did.Round, err
	}}
	all = sweeper{every: sweepAllEvery, step: func() (bool, error) {
		did, err := s.spaces.Sweep(ctx, s.believed(), sweepAllRows)
		return did.Removed > 0, err
	}}
	trim := sweeper{every: trimEvery, step: func() (bool, error) {
		return false, s.spaces.Records().TrimChanges(ctx, s.believed())
	}}
	for {
		for _, one := range []*sweeper{&due, &all, &trim} {
			if err := one.run(); err != nil && ctx.Err() == nil {
				s.log.Warn("sweep of expired keys failed", "err", err)
			}
		}
		next := time.NewTimer(time.Until(earlier(due.next, all.next)))
		select {
		case <-ctx.Done():
			next.Stop()
			return
		case <-next.C:
		}
	}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// sweeper takes one kind of step at a time, and knows when the next one is due.
type sweeper struct {
	every time.Duration
	step  func() (more bool, err error)
	next  time.Time
}

func (s *sweeper) run() error {
	begin := time.Now()
	if begin.Before(s.next) {
		return nil
	}
	more, err := s.step()
	s.next = time.Now().Add(s.every)
	if more && err == nil {
		s.next = time.Now().Add(min(sweepRests*time.Since(begin), s.every))
	}
	return err
}
