package outage

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	lookEvery = time.Second
	// heardFor is how long the heartbeat of a leader counts. It outlasts an election.
	heardFor = 6 * time.Second
	// handOverMax is how long after an absence Duties.Back may take to list the gaps of a shard without a leader.
	handOverMax = 20 * time.Second
)

// Options connect a Watch to its node.
type Options struct {
	Directory *directory.Directory
	Group     lead.Group // of the samples
	Heard     func() []cluster.Member
	Now       func() time.Time
	Log       *slog.Logger
}

// Watch is one node's knowledge of the absent shards.
type Watch struct {
	o       Options
	owed    atomic.Bool // see GapsOwed
	stopped atomic.Bool // see RulesStopped

	mu     sync.Mutex
	shards map[placement.Number]*shard // the serving ones
	// missed is when the first unanswered call began. It is zero after an answer.
	missed time.Time
	// since is when this node has last heard of the first shard. It is zero unless that shard is away.
	since time.Time
	// lastAway is the last look at which the first shard was away.
	lastAway time.Time
	// serving is since when this node leads a first shard that serves, or zero.
	serving time.Time
	deputy  bool
	// succeeds says that this node has seen the present absence without being the deputy.
	succeeds bool
	leftOut  []placement.Number
	changed  chan struct{} // is closed when Working may have changed
}

// shard is what a node has heard of one shard. The times begin when the node learns of the shard.
type shard struct {
	led     time.Time // the last heartbeat of its leader
	misses  bool      // by that heartbeat
	owes    bool      // gaps, by that heartbeat
	stopped bool      // its rule groups, by that heartbeat
	// called is its last call to this node. Until this node leads the first shard, it is led.
	called time.Time
	// met says that this node has had a call or a heartbeat of its leader.
	met bool
	// wentOn says that it has taken part in the present or last absence of the first shard.
	wentOn bool
}

// Duties are what a Watch has its node do. Run calls them one at a time.
type Duties struct {
	// Alone is called at each look while the first shard is away, and first before reads and rules learn of that.
	Alone func(since time.Time)
	// Back is called once the first shard answers again. Gone are the shards that went on without it, and have no
	// leader now. Only one leader is told of them.
	Back func(since time.Time, gone []placement.Number)
	// Evaluates reports whether this node runs its rule groups. It may be nil.
	Evaluates func() bool
	// Alert must not block.
	Alert func(Alert)
}

// New returns a Watch that misses no shard. Run must follow.
func New(o Options) *Watch {
	return &Watch{o: o, shards: map[placement.Number]*shard{}, changed: make(chan struct{})}
}

// Run watches until ctx ends. It rests while the cluster has one shard.
func (w *Watch) Run(ctx context.Context, duties Duties) error {
	d := w.o.Directory
	alarms := alarms{send: duties.Alert, firing: map[subject]*alarm{}}
	var began time.Time // of the absence that Duties.Back has yet to end
	for ctx.Err() == nil {
		changed := d.Changed()
		w.listen()
		if d.InFirstShard() {
			w.leaveOut()
		} else {
			began = w.agree(ctx, duties, began)
		}
		w.sound(&alarms)
		if d.SeveralShards() {
			sleep.OnFor(ctx, changed, lookEvery)
		} else {
			sleep.On(ctx, changed)
		}
		if sleep.Ended(changed) {
			w.mu.Lock()
			w.announceLocked()
			w.mu.Unlock()
		}
	}
	return nil
}

// listen takes in the heartbeats.
func (w *Watch) listen() {
	serving := w.o.Directory.Newest().Serving()
	heard := w.o.Heard()
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.o.Now()
	for n := range w.shards {
		if !slices.Contains(serving, n) {
			delete(w.shards, n)
		}
	}
	for _, n := range serving {
		if w.shards[n] == nil {
			w.shards[n] = &shard{led: now, called: now}
		}
	}
	for _, h := range heard {
		if s := w.shards[placement.Number(h.Place.Number())]; s != nil && h.Hints.Leads && !h.Heard.Before(s.led) {
			s.led = h.Heard
			s.met = true
			s.misses = h.Hints.MissesFirst
			s.owes = h.Hints.OwesGaps
			s.stopped = h.Hints.RulesStopped
		}
	}
	if !w.since.IsZero() {
		w.lastAway = now
	}
	w.owed.Store(len(serving) > 1 && slices.ContainsFunc(serving, func(n placement.Number) bool {
		return w.shards[n].owes && (w.ledLocked(n) || now.Sub(w.lastAway) < handOverMax)
	}))
}

// GapsOwed reports whether the first shard may lack gaps of the values that rules have recorded without it.
func (w *Watch) GapsOwed() bool { return w.owed.Load() }

func (w *Watch) owns(n placement.Number) bool {
	s := w.o.Directory.Newest().Shard(n)
	return s != nil && !s.Slots.Empty()
}

func (w *Watch) ledLocked(n placement.Number) bool {
	return w.shards[n] != nil && w.o.Now().Sub(w.shards[n].led) < heardFor
}

func (w *Watch) announceLocked() {
	close(w.changed)
	w.changed = make(chan struct{})
}
