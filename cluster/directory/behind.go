package directory

import (
	"context"
	"errors"
	"time"

	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

// A node that starts may have a store of the past: one that was restored, reset, copied back or only away.
// It serves neither samples nor keys until it has caught up with the other shards. Package member drives that.

// ErrOldFolders means that the first shard's logs have lost maps, and still have their id.
var ErrOldFolders = errors.New("the folders of shard 1 are older than the map of the other shards: " +
	"stop its nodes, run varve cluster reset on the newest folder, and start the other nodes empty")

// lag is why a node has not caught up.
type lag struct {
	why error
	led func() bool
}

// Withhold has this node serve nothing for a reason, while led reports a leader of its shard. A minority
// serves stale reads all the same. Led must not block. A nil reason ends that.
func (d *Directory) Withhold(why error, led func() bool) {
	if why != nil {
		d.lag.Store(&lag{why, led})
	} else if d.lag.Swap(nil) != nil {
		d.wake()
	}
}

// Behind returns the reason of Withhold while it counts, or nil. Changed is closed when that ends.
func (d *Directory) Behind() error {
	if l := d.lag.Load(); l != nil && l.led() {
		return l.why
	}
	return nil
}

// behindWait is how long a request waits for a node that catches up. Most take a few round trips.
const behindWait = time.Second

// AwaitOpen is Closed, after a short wait for a node that is Behind.
func (d *Directory) AwaitOpen(ctx context.Context) error {
	if d.Behind() == nil {
		return d.Closed()
	}
	ctx, cancel := context.WithTimeout(ctx, behindWait)
	defer cancel()
	for changed := d.Changed(); d.Behind() != nil && ctx.Err() == nil; changed = d.Changed() {
		sleep.On(ctx, changed)
	}
	return d.Closed()
}

// Withheld returns the error of Lapsed or Behind. Each request for keys has to ask.
func (d *Directory) Withheld() error {
	if err := d.Lapsed(); err != nil {
		return err
	}
	return d.Behind()
}

// Unlisted reports whether the logged map was made for other logs of this shard: they were reset or restored since.
func (d *Directory) Unlisted() bool {
	s := d.Logged().Shard(d.Shard())
	return s != nil && d.options.ID != "" && s.ID != d.options.ID && (s.ID != "" || s.Restore != "")
}

// Returning reports whether this node's store may be of the past.
func (d *Directory) Returning() bool { return d.lag.Load() != nil || d.Unlisted() }

// RepeatLate says whether Options.Repeat precedes each map although this node serves.
func (d *Directory) RepeatLate(late bool) { d.late.Store(late) }

// take logs a map that others have decided. A store that returns first repeats the deletions of keyspaces
// that it lacks. So the logged map says which ones are done, also after a crash.
func (d *Directory) take(ctx context.Context, m *placement.Map) error {
	if d.options.Repeat == nil || !d.Returning() && !d.late.Load() {
		return d.propose(ctx, m)
	}
	select {
	case d.logging <- struct{}{}: // No second call repeats a deletion after the first has let the shard serve.
		defer func() { <-d.logging }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if m.Revision <= d.Logged().Revision {
		return ErrOvertaken
	}
	if err := d.options.Repeat(ctx, d.Logged(), m); err != nil {
		return err
	}
	return d.propose(ctx, m)
}

func (d *Directory) wake() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.changed)
	d.changed = make(chan struct{})
}
