package member

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/directory"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/replica/join"
)

// Each node of a cluster with shards takes these steps at its start, and serves afterwards. So it makes no
// difference whether its store was restored, reset, copied back or only away.
//
//  1. It asks for the newest map and deletion: the first shard asks all others, and a further shard asks the first one.
//     If that is silent, any other shard gives it the map.
//  2. Its shard repeats the deletions of keyspaces, and logs that map. That hides the series which it has given away.
//  3. It waits until it has carried out the deletions of series that it lacked.
//  4. Its shard makes its rows of keys say what the map says.
//
// A store whose logs the map lists does without an answer, since a sound shard outlives the others. It takes the steps
// again when the first shard answers. It may have newer keys by then, so it quarantines what it would have removed.

const (
	// standingWait is how long a node whose logs the map lists waits for the other shards.
	standingWait = 2 * time.Second
	// returnLook lies between two tries of a step.
	returnLook = 50 * time.Millisecond
	// returnRest is the longest pause between two tries.
	returnRest = time.Second
	// restoredFor is how long after its first start a restored store may still be on its way back, through restarts.
	restoredFor = time.Hour
)

// Keys is what the keys of a shard do when its store returns. All methods may be called again.
type Keys interface {
	// Repeat deletes the keyspaces that were deleted between two maps. It quarantines those that may have sound keys.
	Repeat(ctx context.Context, present, next *placement.Map) error
	// SetUnchecked has a further shard log whether it serves without an answer of the first one.
	SetUnchecked(ctx context.Context, is bool) error
	// Align returns nil once this node's rows of keys agree with its map.
	Align(ctx context.Context) error
}

// ReturnKeys names the shard's keys. It comes before Run.
func (s *Shards) ReturnKeys(k Keys) { s.keys = k }

// withholdAtStart closes a store that other shards may be ahead of.
func (m *Member) withholdAtStart(d *directory.Directory) {
	logged := d.Logged()
	several := len(logged.Serving()) > 1 || len(d.Newest().Serving()) > 1
	if s := logged.Shard(d.Shard()); s != nil && s.State != placement.Forming && several && !d.Unsure() {
		d.Withhold(fmt.Errorf("this node of shard %d has yet to compare its store with the other shards", d.Shard()), m.hadLeader)
	}
}

// led reports whether a log of this shard has a leader. It does not block.
func (m *Member) led() bool {
	return slices.ContainsFunc(m.leading.groups[:], func(g *group) bool { return g.View().Err == nil })
}

// hadLeader is led, and stays true after a barrier: that may pass before this node shows the leader.
func (m *Member) hadLeader() bool {
	return m.led() || slices.ContainsFunc(m.leading.groups[:], func(g *group) bool { return !g.lastConfirmed().IsZero() })
}

// comeBack takes the steps. At the first shard it then watches for maps that the shard has lost, until ctx ends.
func (m *Member) comeBack(ctx context.Context) {
	d := m.shards.Directory
	var goal standing
	if d.Returning() && !d.Unsure() { // Else see regain.
		m.persist(ctx, func() (err error) {
			goal, err = m.goal(ctx)
			return err
		})
		m.persist(ctx, func() error { return m.reach(ctx, goal) })
	}
	if ctx.Err() == nil {
		d.RepeatLate(goal.unchecked)
		d.Withhold(nil, nil)
	}
	if goal.unchecked {
		m.catchUpLate(ctx)
	}
	for m.InFirstShard() && ctx.Err() == nil {
		changed := d.Changed()
		if m.hasOldFolders(ctx) {
			m.persist(ctx, func() error { return directory.ErrOldFolders })
		}
		sleep.On(ctx, changed)
	}
}

// catchUpLate takes the steps again, for a store that has begun to serve without an answer of the first shard.
func (m *Member) catchUpLate(ctx context.Context) {
	for sleep.For(ctx, returnRest) {
		if goal, err := m.goal(ctx); err == nil && goal.revision > 0 && m.reach(ctx, goal) == nil && !goal.unchecked {
			m.shards.RepeatLate(false)
			return
		}
	}
}

// persist repeats a step until it succeeds or ctx ends. Requests get its error meanwhile.
func (m *Member) persist(ctx context.Context, step func() error) {
	for pause := returnLook; ctx.Err() == nil; pause = min(2*pause, returnRest) {
		err := step()
		if err == nil {
			return
		}
		m.shards.Withhold(fmt.Errorf("shard %d is being brought up to the map: %w", m.shards.Shard(), err), m.hadLeader)
		sleep.For(ctx, pause)
	}
}

// goal takes step 1. Its Deletions is 0 if the store has missed none. Its revision is 0 if no shard has answered.
func (m *Member) goal(ctx context.Context) (goal standing, err error) {
	if err := m.Barrier(ctx, join.GroupSamples); err != nil {
		return goal, err
	}
	d := m.shards.Directory
	asked, unlisted, logged := []placement.Number{placement.First}, d.Unlisted(), m.samples.Deletions().Logged
	if d.Shard() == placement.First {
		asked = d.Newest().Serving()[1:]
	}
	answers, err := m.standingsOf(ctx, asked)
	if err != nil && unlisted {
		return goal, fmt.Errorf("it was reset or restored, and waits for the map and the deletions of shard 1: %w", err)
	}
	if err != nil && !m.InFirstShard() {
		own := func(shard placement.Number) bool { return shard == d.Shard() }
		answers, _ = m.standingsOf(ctx, slices.DeleteFunc(slices.Clone(d.Newest().Serving()[1:]), own))
		goal.unchecked = true
		logged = math.MaxUint64 // Only the first shard delivers deletions of series.
	}
	for _, one := range answers {
		goal.revision = max(goal.revision, one.revision)
		if one.Deletions > logged || unlisted {
			goal.Deletions = max(goal.Deletions, one.Deletions)
		}
	}
	return goal, nil
}

// standingsOf asks some shards at once. The standing of a silent one is empty.
func (m *Member) standingsOf(ctx context.Context, shards []placement.Number) ([]standing, error) {
	ctx, cancel := context.WithTimeout(ctx, standingWait)
	defer cancel()
	return call.Replies(call.Each(ctx, shards, func(ctx context.Context, shard placement.Number) (standing, error) {
		s, err := m.standingOf(ctx, shard)
		if err == nil && m.InFirstShard() && s.revision <= m.shards.Logged().Revision {
			_ = m.shards.Client.Bring(ctx, shard) // An older folder stops serving deleted keys before this node relays to it.
			_ = m.adoptTenants(s.Tenants)         // Only the leader can, and it takes this step too.
			_ = m.adoptArchive(ctx, shard, s)     // likewise
		}
		return s, err
	}))
}

// reach takes the steps 2 to 4, or returns what it waits for.
func (m *Member) reach(ctx context.Context, goal standing) error {
	d := m.shards.Directory
	own := d.Shard()
	if !slices.Contains(d.Newest().Serving(), own) {
		return fmt.Errorf("shard %d has ended", own)
	}
	if m.hasOldFolders(ctx) {
		return directory.ErrOldFolders
	}
	if d.Logged().Revision < goal.revision {
		if err := m.shards.Client.Bring(ctx, own); err != nil {
			return err
		}
	}
	if err := m.Barrier(ctx, join.GroupSamples); err != nil {
		return err
	}
	if d.Logged().Revision < goal.revision {
		return errors.New("it lacks the newest map")
	}
	waiting, cancel := context.WithTimeout(ctx, returnRest)
	defer cancel()
	if done := m.samples.AwaitDeletion(waiting, goal.Deletions).Done; done < goal.Deletions {
		return fmt.Errorf("it has yet to repeat %d deletions of series, of which the other shards keep the last 1000", goal.Deletions-done)
	}
	if m.shards.keys == nil {
		return nil
	}
	if err := m.shards.keys.Align(ctx); err != nil || m.InFirstShard() {
		return err
	}
	return m.shards.keys.SetUnchecked(ctx, goal.unchecked)
}

// hasOldFolders reports whether this node is of a first shard that another one has a newer map of.
func (m *Member) hasOldFolders(ctx context.Context) bool {
	d := m.shards.Directory
	heard := d.Newest()
	lacks := func() bool {
		return d.Shard() == placement.First && !d.Unsure() && d.Logged().Revision < heard.Revision
	}
	return lacks() && d.Foreign(heard) == nil && m.Barrier(ctx, join.GroupSamples) == nil && lacks()
}

// setBack reports whether this store is known to be at an earlier state. A disk snapshot keeps the logs that the map lists.
func (m *Member) setBack() bool {
	return m.shards.Unlisted() || m.options.Restored != nil && m.options.Now().Sub(m.options.Restored()) < restoredFor
}

// repeat implements directory.Options.Repeat. It also names what the store may lack for good.
func (m *Member) repeat(ctx context.Context, present, next *placement.Map) error {
	own := m.shards.Shard()
	if !slices.Contains(next.Serving(), own) {
		return nil
	}
	if m.shards.keys != nil {
		if err := m.shards.keys.Repeat(ctx, present, next); err != nil {
			return err
		}
	}
	adopted := next.Adopted(present, own)
	if s := present.Shard(own); s != nil && !m.setBack() { // A shard that was only away has adopted nothing else.
		if !next.MissedSplit(present, own) {
			adopted = adopted.Without(s.Slots)
		}
		for _, h := range next.Holds { // Slots that it got while it was away have their history elsewhere.
			if h.Shard != own {
				adopted = adopted.Without(h.Slots)
			}
		}
	}
	if adopted.Empty() {
		return nil
	}
	m.options.Log.Error("history may be lost: other shards have given it to this one after the time of its store",
		"shard", own, "slots", adopted.Len())
	var b kv.Batch
	gaps.Write(&b, gaps.OfMovedHistory(own, next, m.options.Now()), m.options.Now())
	return m.WriteRows(&b)
}
