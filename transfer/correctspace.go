package transfer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/series"
)

// A correction keeps its writes above the server's disk reserve, where they cost no other sender a write.
//
//  1. The plan estimates the bytes of its writes, and refuses unless the shortest turns fit up to the end.
//  2. Each turn asks for the free space, and takes as much of the range as fits.
//  3. The deletion of a turn frees the log. On a tight disk it also compacts the written samples (tsdb/delete_room.go).

const (
	// shortestTurn is in milliseconds, and divides a day.
	shortestTurn = 15 * 60_000
	// writtenSampleBytes is for a random value that is in the engine's log, in a table of the samples' log and in a flush.
	// Most samples take far less, which only makes the turns shorter than they could be.
	writtenSampleBytes = 24
	// engineLogBytes is for two further log files, which the engine allocates whole. A small store has smaller ones.
	engineLogBytes = 16 << 20
	// spaceWait is how long a turn waits for old files to leave the disk. A query may still read them.
	spaceWait = 3 * time.Minute
)

// diskSpace is the server's api.DiskSpace.
type diskSpace struct{ SpareBytes, PartitionBytes, SnapshotBytes int64 }

// plenty stands for a disk whose free space is not known.
var plenty = diskSpace{SpareBytes: math.MaxInt64}

// forWrites returns the bytes that are left beside the rewritten partitions.
func (d diskSpace) forWrites() int64 { return d.SpareBytes - max(d.PartitionBytes, d.SnapshotBytes) }

// lack describes a disk that has less than so many bytes.
func (d diskSpace) lack(needed int64) error {
	size := func(bytes int64) string { return readable.Bytes.Format(float64(max(bytes, 0))) }
	advice := "free some space, or enlarge the disk"
	if d.SnapshotBytes > 0 {
		advice = "a snapshot keeps the old files of all corrected days, so remove the snapshots or enlarge the disk"
	}
	return fmt.Errorf("%w: the command needs about %s above storage.disk-reserve, and the server has %s: %s",
		ErrNoSpace, size(needed), size(d.SpareBytes), advice)
}

// writeLoad has the estimated bytes of a correction's writes, by the start of each shortest turn.
type writeLoad map[int64]int64

func startOfDay(t int64) int64 { return t - mod(t, dayMilliseconds) }

// include adds a sample of a series. Known are the times of the series so far, as each day stores the labels again.
func (l writeLoad) include(ls series.Labels, known reach, p point) {
	bytes := int64(writtenSampleBytes)
	if p.histogram {
		bytes *= histogramWeight
	}
	if day := startOfDay(p.t); !known.meets(reach{day, day + dayMilliseconds - 1}) {
		bytes += int64(len(ls))
	}
	l[p.t-mod(p.t, shortestTurn)] += bytes
}

// newest returns the newest part of some times that writes up to limit bytes, and those bytes. The part begins with a
// day if it can, so that a partition is rewritten once. It exceeds the limit only if it is a shortest turn.
func (l writeLoad) newest(times reach, limit int64) (part reach, bytes int64) {
	for _, start := range slices.Backward(slices.Sorted(maps.Keys(l))) {
		if !times.meets(reach{start, start + shortestTurn - 1}) {
			continue
		}
		if bytes > 0 && bytes+l[start] > limit {
			if nextDay := startOfDay(start) + dayMilliseconds; nextDay <= times.max {
				return l.newest(reach{nextDay, times.max}, limit)
			}
			return reach{start + shortestTurn, times.max}, bytes
		}
		bytes += l[start]
	}
	return times, bytes
}

// needs returns the free space with which all turns fit.
func (l writeLoad) needs(d diskSpace) int64 {
	var all, heaviest int64
	for _, bytes := range l {
		all += bytes
		heaviest = max(heaviest, bytes)
	}
	atOnce := max(d.PartitionBytes, d.SnapshotBytes) + all
	// Earlier turns leave up to a quarter of the free space uncompacted, and a replacement also leaves its last writes.
	inTurns := d.SnapshotBytes + d.PartitionBytes + d.PartitionBytes/4 + 2*heaviest + min(d.PartitionBytes, engineLogBytes)
	return min(atOnce, inTurns)
}

// checkSpace takes step 1.
func (c *corrector) checkSpace(ctx context.Context) error {
	found, err := c.server.previewDeletion(ctx, c.deletions, c.preview.times)
	if c.edges.refuseArchived(err) {
		return cmp.Or(c.edges.refusal, err)
	}
	if err != nil {
		return err
	}
	if c.archived = found.archived; c.archived.Days > 0 && c.gap.stop == nil {
		c.preview.notes = append(c.preview.notes, c.archived.uploadNote())
	}
	// A file may have more samples than it replaces. Compacted, each takes about a byte.
	growth := int64(max(c.preview.written.weight()-c.preview.removed.weight(), 0))
	if needed := c.load.needs(found.space) + growth + c.archiveNeeds(); needed > found.space.SpareBytes {
		return fmt.Errorf("%w. Nothing was changed", found.space.lack(needed))
	}
	return nil
}

// fitTurn takes step 2. It returns the newest part of some times.
func (c *corrector) fitTurn(ctx context.Context, times reach) (reach, error) {
	const look = 2 * time.Second
	var idle time.Duration
	for waited := time.Duration(0); ; waited += look {
		server := c.hurryUploads(ctx)
		found, err := c.server.previewDeletion(ctx, c.deletions, times)
		if err != nil {
			return nowhere, err
		}
		c.archived = found.archived
		limit := found.space.forWrites() - c.archived.rewriteBytes()
		turn, bytes := c.load.newest(times, limit)
		// Each part of an archived day costs an upload, so a longer turn is worth a longer wait.
		patience := longPause
		if turn == times {
			patience = briefPause
		}
		switch fits := bytes <= limit; {
		case fits && (server.Working == "" || waited >= patience):
			c.copiesWait = c.copiesWait || c.archived.within(turn) != nowhere
			return turn, nil
		case !fits && (idle >= spaceWait || waited >= stallMax):
			return nowhere, c.withUploads(found.space.lack(found.space.SpareBytes + bytes - limit))
		case server.Working == "":
			idle += look
		}
		if c.archived.Days == 0 {
			times = turn // It may have smaller partitions.
		}
		c.show(strings.TrimSuffix("waiting for free disk space: "+server.Working, ": "))
		if err := c.server.pause(ctx, look); err != nil {
			return nowhere, err
		}
	}
}
