package transfer

import (
	"context"
	"fmt"
	"net/url"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/readable"
)

// A correction reads and writes archived days like all others. Three things differ:
//
//   - The deletion takes the steps of varve archive delete. It is not atomic within a day: see rename.halfDeleted.
//   - The written samples lie on the disks, and free no space there. A rename's gap moves on, so the server uploads the
//     finished days, and the next turn may wait for that. A replacement's gap keeps all its days on the disks.
//   - Only local samples are counted before and after a comparison. No day of the gap is uploaded, so an arrival is local.

// archivedDays is the server's api.ArchiveExtent. It is zero for a deletion that meets none.
type archivedDays struct {
	From                       int64
	Days                       int
	Bytes, DayBytes, WorkBytes int64
	Uploads                    bool
	Uncounted                  string

	before int64 // the end of the newest day
}

// within returns the archived part of some times.
func (a archivedDays) within(times reach) reach {
	if a.Days == 0 || !times.meets(reach{a.From, a.before - 1}) {
		return nowhere
	}
	return reach{max(times.min, a.From), min(times.max, a.before-1)}
}

// archivedError means that a deletion meets archived days which the server cannot correct.
type archivedError struct {
	end int64 // of the newest
	why string
}

func (e archivedError) Error() string {
	return "the series lie in archived days before " + gap.TimeText(e.end) + ", and " + e.why
}

// check fails unless the server can correct the days.
func (a archivedDays) check() error {
	switch {
	case a.Days == 0:
		return archivedError{a.before, "the server needs an upgrade to correct them"}
	case !a.Uploads:
		return archivedError{a.before, "with archive.after=never the server would not upload the corrected samples"}
	}
	return nil
}

// uploadNote tells in a preview what the bucket has to take.
func (a archivedDays) uploadNote() string {
	return "the server uploads up to " + readable.Plural(a.Days, "archived day") + " again, with " + readable.Bytes.Format(float64(a.Bytes))
}

const (
	// dayTurnsMax is about how often a correction may upload one archived day. The bucket keeps each of these objects.
	dayTurnsMax = 8
	// A compacted random value takes one in compactedShare of writtenSampleBytes.
	compactedShare = 3
)

// rewriteBytes returns the free space that a turn leaves for the rewrite of a day, whose temporary store has log files too.
func (a archivedDays) rewriteBytes() int64 {
	if a.Days == 0 {
		return 0
	}
	return a.WorkBytes + engineLogBytes
}

// archiveNeeds returns the further free space that the archived days need.
func (c *corrector) archiveNeeds() int64 {
	if c.archived.Days == 0 {
		return 0
	}
	days := map[int64]int64{}
	var all, heaviest int64
	for start, bytes := range c.load {
		if c.archived.within(reach{start, start + shortestTurn - 1}) != nowhere {
			days[startOfDay(start)] += bytes
			heaviest = max(heaviest, days[startOfDay(start)])
			all += bytes
		}
	}
	held := min(heaviest/compactedShare, c.archived.DayBytes)
	if c.holdsAll {
		held = min(all/compactedShare, c.archived.Bytes)
	}
	// The store's own log files grow with the writes, however small its local days are.
	return c.archived.rewriteBytes() + engineLogBytes + held + heaviest/dayTurnsMax
}

// hurryUploads has all nodes compact and upload what earlier turns have written, as for a paused import.
func (c *corrector) hurryUploads(ctx context.Context) (server headroom) {
	if c.copiesWait {
		server, _ = c.server.askSpace(ctx, spaceFree) // The free space decides, also without a reply.
	}
	return server
}

// withUploads adds to a lack of space that the finished days may be its cause.
func (c *corrector) withUploads(lack error) error {
	if !c.copiesWait {
		return lack
	}
	return fmt.Errorf("%w. If corrected days wait for their upload, varve archive list says why", lack)
}

// deleteArchived returns how many samples it has deleted from the disks.
func (c *corrector) deleteArchived(ctx context.Context, form url.Values) (samples int, _ error) {
	var pending error
	err := c.server.deleteInSteps(ctx, form, func(step ArchiveStep) {
		samples += step.LocalSamples
		if step.Pending {
			pending = errPending
		}
		c.warn(step.Warnings...)
		if step.Days > 0 {
			c.warn("the bucket keeps the old objects of the corrected days: once varve archive list shows no waiting day, " +
				"make a backup, and remove the objects that varve archive list --replaced prints")
		}
	})
	if err != nil {
		return samples, err
	}
	return samples, pending
}
