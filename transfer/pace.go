package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/varve-db/varve/series"
)

// An import must not take the disk space of live writes. So it
//
//  1. asks how many bytes it may write, and asks again after a part of them or a second,
//  2. pauses when none are left, while the server compacts and uploads (server/headroom),
//  3. and stops if that frees nothing.
//
// An estimate only says when to ask. The import stops by the free space that is left after compaction.

const (
	spaceShow, spaceFree = "show", "free"

	// unpacedBytes need no question, so the small import of a cron job works as long as live writes do.
	unpacedBytes = 1 << 20
	// One in allowedShare of the allowed bytes is written between two questions. Other imports get the same reply.
	allowedShare = 4
	// A pause ends after idleMax in which the server does nothing. That covers retries of an upload, a restart, and
	// queries that hold old files. It also ends after stallMax in which the server's reply stays the same, and after pauseMax.
	idleMax, stallMax, pauseMax = 3 * time.Minute, 6 * time.Hour, 24 * time.Hour
	// A source that is read by days goes on after briefPause if it may, because a server may be holding its response open.
	// Any other waits up to longPause for all uploads: its next samples could hold up each of those days.
	briefPause, longPause = 20 * time.Second, time.Hour
)

// headroom is the reply of /api/v1/import/fit with the parameter space.
type headroom struct {
	AllowedBytes      int64
	Working, Obstacle string
}

func (t *Target) askSpace(ctx context.Context, wanted string) (headroom, error) {
	ctx, cancel := context.WithTimeout(ctx, fitQuestionMax)
	defer cancel()
	h := headroom{AllowedBytes: math.MaxInt64} // A reply without the field sets no limit.
	err := t.ask(ctx, "import/fit?space="+wanted, nil, &h)
	return h, err
}

// pacer takes these steps. A nil pacer does nothing. The goroutine that reads calls its methods.
type pacer struct {
	to     *Target
	counts *counts
	show   func(pause string)
	drain  func() // waits for the requests under way

	untold      bool      // The credentials may not ask for the space.
	left, askAt int64     // of the allowed bytes
	next        time.Time // of the next question; zero before the first
}

func newPacer(r *run) *pacer {
	return &pacer{
		to: r.target, counts: r.counts, show: r.progress.showPause, drain: r.part.Wait,
		left: math.MaxInt64, askAt: math.MaxInt64 - unpacedBytes,
	}
}

// bytesOf estimates what a request takes on the disk before its compaction. Each day stores the labels again.
func bytesOf(b *series.Batch) int64 {
	bytes := writtenSampleBytes * (len(b.Timestamps) + histogramWeight*(len(b.Histograms)+len(b.Exemplars)))
	for i, row := range b.Rows {
		days := int64(1)
		if times := b.Timestamps[row.Samples.Start:row.Samples.End]; len(times) > 1 {
			span := times[len(times)-1]/dayMilliseconds - times[0]/dayMilliseconds
			days = min(max(span, -span)+1, int64(len(times)))
		}
		bytes += int(days) * len(b.Labels(i))
	}
	return int64(bytes)
}

// admit returns once a request may be sent. Current samples are those of a live sender, and never wait.
func (p *pacer) admit(ctx context.Context, b *series.Batch, byDays bool) error {
	if p == nil || p.untold || timesIn(b).min > time.Now().Add(-fitWaitsFrom).UnixMilli() {
		return nil
	}
	p.left -= bytesOf(b)
	if outdated := !p.next.IsZero() && time.Now().After(p.next); p.left > p.askAt && !outdated {
		return nil
	}
	began := time.Now()
	h, err := p.to.askSpace(ctx, spaceShow)
	p.next = time.Now().Add(max(fitEvery, fitRest*time.Since(began)))
	switch {
	case errors.As(err, new(closedError)):
		p.untold = true
		return nil
	case err != nil: // The last reply still holds.
		p.askAt = 0
	default:
		p.allow(h.AllowedBytes)
	}
	if p.left > 0 {
		return nil
	}
	return p.pause(ctx, byDays)
}

func (p *pacer) allow(bytes int64) { p.left, p.askAt = bytes, bytes-bytes/allowedShare }

// pause takes steps 2 and 3.
func (p *pacer) pause(ctx context.Context, byDays bool) error {
	p.drain()
	defer p.show("")
	defer func(began time.Time) { p.counts.paused(time.Since(began)) }(time.Now())
	patience := longPause
	if byDays {
		patience = briefPause
	}
	var last headroom
	var waited, idle, stalled time.Duration
	for {
		began := time.Now()
		h, err := p.to.askSpace(ctx, spaceFree)
		if err != nil {
			h = headroom{Obstacle: fmt.Sprintf("the server does not tell its free space: %v", err)}
		}
		givesUp := idle >= idleMax || stalled >= stallMax || waited >= pauseMax
		waitsForRest := h.Working != "" && waited < patience
		switch {
		case h.AllowedBytes > 0 && (!waitsForRest || givesUp):
			p.allow(h.AllowedBytes)
			return nil
		case givesUp && idle < idleMax && h.Working != "":
			return fullDiskError(fmt.Sprintf("the server is still %s after %s", h.Working, waited.Round(time.Minute)))
		case givesUp:
			return fullDiskError(h.Obstacle)
		}
		p.show(fmt.Sprintf("waiting for disk space (%s): %s", waited.Round(time.Second), cmp.Or(h.Working, h.Obstacle)))
		took := time.Since(began) + fitEvery
		if err := p.to.pause(ctx, fitEvery); err != nil {
			return err
		}
		waited += took
		if h.Working == "" {
			idle += took
		}
		if stalled += took; h.Working != last.Working || h.AllowedBytes != last.AllowedBytes {
			stalled = 0
		}
		last = h
	}
}

func fullDiskError(cause string) error {
	return fmt.Errorf("the import has stopped before it fills the server's disk: %s", cause)
}

func (c *counts) paused(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.r.Paused += d
}
