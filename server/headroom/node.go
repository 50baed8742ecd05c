package headroom

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/varve-db/varve/archive"
	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb"
)

const (
	// Live writes keep half of the reserve on top of it, up to liveBytesMax.
	liveBytesMax = 512 << 20
	// Due days below one in worthShare of that space are not worth any haste.
	worthShare = 4
	lookEvery  = 15 * time.Second
	// stepWait lets a step without work end before the reply.
	stepWait = 500 * time.Millisecond
	// On a slow node such a step takes longer. Its repetition counts as work once it changes the disk, or after repeatMax.
	repeatMax = 30 * time.Second
)

// Disk is a node's disk at one moment. Footprint.Old counts the days that are due for the archive.
type Disk struct {
	tsdb.Footprint
	// Spare is the free space above the Reserve, and LeastSpare that of the shard's fullest node.
	Spare, LeastSpare, Reserve int64
	SizeLimit                  uint64 // retention.size
}

func (d Disk) forLiveWrites() int64 { return min(d.Reserve/2, liveBytesMax) }

// margin returns the spare bytes that an import has to leave.
func (d Disk) margin() int64 {
	// Where uploads can free space, the import stays above twice the reserve, below which the status warns.
	margin := d.Pending + max(d.forLiveWrites(), min(d.Old, d.Reserve))
	if withinReach := d.SizeLimit/2 < uint64(max(d.Stored+d.Spare, 0)); d.SizeLimit > 0 && withinReach {
		margin += int64(retention.TightBelow(d.SizeLimit))
	}
	return margin
}

func (d Disk) crowded() bool {
	return d.Old > max(d.LeastSpare-d.margin(), d.forLiveWrites()/worthShare)
}

// Options connect a Node to its server.
type Options struct {
	Measure func() (Disk, error)
	// Compact compacts all history that the shard has confirmed.
	Compact func(context.Context) error
	// Move and Waiting are those of archive.Mover. Move is nil if no day leaves the disk.
	Move    func(context.Context, *archive.Haste) error
	Waiting func() []archive.WaitingDay
	// Awaited is for archive.Haste.
	Awaited func(tenant string, start, end int64) error
	// Correcting reports whether a correction runs. It needs several times a day's size, so it may ask for space before
	// a shortage. It may be nil.
	Correcting func() bool
	Log        *slog.Logger
}

// Node frees the disk of one node.
type Node struct {
	o    Options
	wake chan struct{}

	mu         sync.Mutex
	stepped    chan struct{} // closed when the step that an import has asked for ends; nil: none is asked for
	leaderDone bool
	moving     bool
	began      time.Time      // that step
	found      tsdb.Footprint // by the last step that has ended, before its work
	// The failures of the last compaction, and of the last uploads from a crowded disk.
	compactErr, moveErr error
	asked               time.Time // by an import
}

// NewNode returns a Node that frees nothing before Run.
func NewNode(o Options) *Node { return &Node{o: o, wake: make(chan struct{}, 1)} }

// Run takes steps 2 and 3 until ctx ends.
func (n *Node) Run(ctx context.Context) error {
	var looks <-chan time.Time
	if n.o.Move != nil {
		ticker := time.NewTicker(lookEvery)
		defer ticker.Stop()
		looks = ticker.C
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-looks:
			n.move(ctx, question{})
		case <-n.wake:
			n.step(ctx)
		}
	}
}

func (n *Node) step(ctx context.Context) {
	n.mu.Lock()
	q := question{Free: true, LeaderDone: n.leaderDone}
	failing := n.compactErr != nil
	n.mu.Unlock()
	before, _ := n.o.Measure() // The reply has the error.
	err := n.o.Compact(ctx)
	if err != nil && !failing && ctx.Err() == nil {
		n.o.Log.Warn("compaction for a paused import failed", "error", err)
	}
	if n.o.Move != nil {
		n.move(ctx, q)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	close(n.stepped)
	n.compactErr, n.found, n.stepped = err, before.Footprint, nil
}

func (n *Node) move(ctx context.Context, q question) {
	n.mu.Lock()
	n.moving = true
	n.mu.Unlock()
	var failure error
	forCorrection := q.Free && n.correcting()
	if d, err := n.o.Measure(); err == nil && d.crowded() || forCorrection {
		failure = n.o.Move(ctx, &archive.Haste{Awaited: n.o.Awaited, LeaderDone: q.LeaderDone})
	} else if q.Free {
		// A follower has to drop what its leader has uploaded, before more samples come. The mover reports a failure.
		_ = n.o.Move(ctx, nil)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.moving, n.moveErr = false, failure
}

func (n *Node) correcting() bool { return n.o.Correcting != nil && n.o.Correcting() }

// request begins a step unless one is under way, and returns what tells its end.
func (n *Node) request(q question) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.stepped == nil {
		n.stepped, n.leaderDone, n.began = make(chan struct{}), q.LeaderDone, time.Now()
		sleep.Wake(n.wake)
	}
	return n.stepped
}

func (n *Node) answer(ctx context.Context, q question) (Space, error) {
	if q.Free {
		sleep.OnFor(ctx, n.request(q), stepWait)
	}
	d, err := n.o.Measure()
	if err != nil {
		return Space{}, err
	}
	s := Space{AllowedBytes: min(max(d.Spare-d.margin(), 0), allowedBytesMax) / allowedUnit * allowedUnit}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.asked = time.Now()
	switch repeats := d.Footprint == n.found && time.Since(n.began) < repeatMax; {
	case n.stepped == nil, repeats:
	case n.moving:
		s.Working = "uploading " + readable.Counted(max(len(n.o.Waiting()), 1), "day") + " to the archive"
	default:
		s.Working = "compacting"
	}
	s.Obstacle, s.Failing = n.obstacleLocked(d), n.moveErr != nil || n.compactErr != nil
	return s, nil
}

// obstacleLocked names no bucket and no tenant, because any writer may read it.
func (n *Node) obstacleLocked(d Disk) string {
	switch {
	case errors.Is(n.moveErr, bucket.ErrAway):
		return "the archive is unreachable or refuses requests, so old days cannot be uploaded; varve status has the error"
	case n.moveErr != nil:
		return "uploads to the archive fail; varve status has the error"
	case n.compactErr != nil:
		return "compaction fails; the server's log has the error"
	case d.crowded() && len(n.o.Waiting()) > 0:
		return "old days wait for their upload; varve archive list says why"
	case d.crowded():
		return "the imported days have too many small pieces in the archive: import a month at a time, with --start and --end"
	}
	advice := "enlarge the disk, or import less"
	if n.o.Move != nil {
		advice = "the days on the disk are not due for the archive, so enlarge the disk or lower archive.after"
	}
	if d.SizeLimit > 0 && uint64(d.Stored) > d.SizeLimit {
		advice += ". The data may also exceed retention.size: varve status says whether old days will be dropped"
	}
	return fmt.Sprintf("live writes and compaction need the last %s above storage.disk-reserve: %s",
		readable.Bytes.Format(float64(d.margin())), advice)
}
