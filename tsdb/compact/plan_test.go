package compact

import (
	"testing"
	"time"
)

func TestNeed(t *testing.T) {
	const m, h, long = time.Minute, time.Hour, 100 * time.Hour
	for _, c := range []struct {
		name string
		s    State
		want Need
	}{
		{"nothing", State{Quiet: long}, NeedNothing},
		{"live, young", State{Since: 110 * m, Open: 1, Flushes: 11, OpenSamples: 11, Gathered: 108 * m}, NeedNothing},
		{"live, two hours", State{Since: 2 * h, Open: 1, Flushes: 11, OpenSamples: 11, Gathered: 108 * m}, NeedUnsealed},
		{"live, twelve flushes", State{Since: 119 * m, Open: 1, Flushes: 12, OpenSamples: 12, Gathered: 118 * m}, NeedUnsealed},
		{"after a restart", State{Restarted: true, Open: 1, Flushes: 1, OpenSamples: 1, Sealed: 5, SealedSamples: 800}, NeedUnsealed},
		{"sealed already", State{Since: 5 * h, Sealed: 2, SealedSamples: 10}, NeedNothing},

		{"import into today", State{Since: m, Open: 1, Flushes: 1, OpenSamples: 100, Gathered: 6 * h}, NeedUnsealed},
		{"more of it", State{Since: m, Open: 1, Flushes: 1, OpenSamples: 100, Gathered: 2 * h, Sealed: 1, SealedSamples: 800}, NeedUnsealed},
		{"little more of it", State{Since: m, Open: 1, Flushes: 1, OpenSamples: 99, Gathered: 2 * h, Sealed: 1, SealedSamples: 800}, NeedNothing},
		{"little more in many flushes", State{Since: m, Open: 1, Flushes: 40, OpenSamples: 99, Gathered: 80 * h, Sealed: 1, SealedSamples: 800}, NeedNothing},
		{"the rest of it, perhaps not all", State{Since: m, Quiet: 29 * time.Second, Open: 1, Flushes: 1, OpenSamples: 100, Gathered: 31 * m, Sealed: 1, SealedSamples: 800}, NeedNothing},
		{"the rest of it", State{Since: m, Quiet: 30 * time.Second, Open: 1, Flushes: 1, OpenSamples: 100, Gathered: 31 * m, Sealed: 1, SealedSamples: 800}, NeedUnsealed},
		{"a small rest of it", State{Since: m, Quiet: 30 * time.Second, Open: 1, Flushes: 1, OpenSamples: 9, Gathered: 31 * m, Sealed: 3, SealedSamples: 800}, NeedUnsealed},
		{"one of many small rests", State{Since: m, Quiet: 30 * time.Second, Open: 1, Flushes: 1, OpenSamples: 9, Gathered: 31 * m, Sealed: 4, SealedSamples: 800}, NeedNothing},
		{"live in the meantime", State{Since: 100 * m, Quiet: 9 * m, Open: 1, Flushes: 10, OpenSamples: 100, Gathered: 120*m - 1, Sealed: 1, SealedSamples: 800}, NeedNothing},
		{"little more, hours later", State{Since: 2 * h, Open: 1, Flushes: 1, OpenSamples: 1, Gathered: m, Sealed: 1, SealedSamples: 800}, NeedUnsealed},

		{"day over", State{Ended: true, Quiet: 5 * m, Since: m, Open: 1, Flushes: 3, OpenSamples: 3, Sealed: 12, SealedSamples: 140}, NeedAll},
		{"day over, all sealed", State{Ended: true, Quiet: long, Since: m, Sealed: 12, SealedSamples: 140}, NeedAll},
		{"day over and merged", State{Ended: true, Quiet: long, Since: m, Sealed: 1, SealedSamples: 140}, NeedNothing},
		{"old day, import under way", State{Ended: true, Quiet: 29 * time.Second, Since: m, Open: 1, Flushes: 1, OpenSamples: 10, Gathered: h}, NeedNothing},
		{"old day, much came", State{Ended: true, Quiet: 5 * time.Second, Since: m, Open: 1, Flushes: 1, OpenSamples: 10, Gathered: 24 * h}, NeedNothing},
		{"old day, it does not end", State{Ended: true, Quiet: 5 * time.Second, Since: m, Open: 1, Flushes: 12, OpenSamples: 10, Gathered: 24 * h}, NeedUnsealed},
		{"old day, import over", State{Ended: true, Quiet: 30 * time.Second, Since: m, Open: 1, Flushes: 1, OpenSamples: 10, Gathered: h}, NeedAll},
		{"old day, pieces of an import", State{Ended: true, Quiet: 30 * time.Second, Since: m, Sealed: 3, SealedSamples: 300}, NeedAll},
		{"late, little", State{Ended: true, Quiet: long, Since: h, Open: 1, Flushes: 1, OpenSamples: 6, Gathered: 3 * h, Sealed: 1, SealedSamples: 100}, NeedNothing},
		{"late, more", State{Ended: true, Quiet: long, Since: h, Open: 1, Flushes: 1, OpenSamples: 7, Sealed: 1, SealedSamples: 100}, NeedAll},
		{"late, little and long ago", State{Ended: true, Quiet: long, Since: 24 * h, Open: 1, Flushes: 1, OpenSamples: 6, Sealed: 1, SealedSamples: 100}, NeedAll},

		{"beside a main generation", State{Ended: true, Quiet: long, Since: h, Open: 3, Flushes: 11, Sealed: 2, Kept: 1}, NeedNothing},
		{"beside it, hours later", State{Ended: true, Since: 2 * h, Open: 1, Flushes: 1, Sealed: 2, Kept: 1}, NeedLate},
		{"beside it, many flushes", State{Ended: true, Open: 1, Flushes: 12, Sealed: 1, Kept: 1}, NeedLate},
		{"beside it, many generations", State{Ended: true, Open: 4, Flushes: 4, Sealed: 1, Kept: 1}, NeedLate},
		{"beside it, after a restart", State{Ended: true, Restarted: true, Open: 1, Flushes: 1, Sealed: 1, Kept: 1}, NeedLate},
		{"beside it, two of a size", State{Ended: true, Sealed: 3, Kept: 1}, NeedLate},
		{"beside it for good", State{Ended: true, Quiet: long, Since: long, Sealed: 2, Kept: 1}, NeedNothing},
		{"beside it, expired", State{Ended: true, Expired: true, Quiet: long, Sealed: 2, Kept: 1}, NeedAll},
		{"awaited", State{Ended: true, Awaited: true, Quiet: long, Sealed: 2, Kept: 1}, NeedAll},
		{"awaited, just merged", State{Ended: true, Awaited: true, Quiet: m, Open: 1, Flushes: 1, Sealed: 1, SealedSamples: 100}, NeedNothing},
		{"awaited, after a restart", State{Ended: true, Awaited: true, Restarted: true, Quiet: m, Open: 1, Sealed: 1, SealedSamples: 100}, NeedAll},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := c.s.Need(); got != c.want {
				t.Errorf("%d, want %d", got, c.want)
			}
		})
	}
}
