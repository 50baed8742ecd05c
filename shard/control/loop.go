package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// roundEvery is the longest pause between two rounds of the loop.
	roundEvery = 2 * time.Second
	// returnAfter is how long a shard on a detour has to be sound until its slots return.
	returnAfter = 5 * time.Minute
	// restFor is how long all nodes of an ended shard have to be away until the setting may form it again.
	restFor = time.Minute
	// settleFor is how long the spares have to stay the same until the setting forms shards of them.
	// Several new shards then come in one change, and history moves once.
	settleFor = 10 * time.Second
	// reportLateMax is how long the end of a drain waits for a report of the shard's leader.
	reportLateMax = 10 * time.Second
	// bringEvery is how often a shard gets a map that it should have already. A reset may have taken it.
	bringEvery = time.Minute
)

// round is what the loop found once. It does not change.
type round struct {
	status *Status
	jobs   jobs
	// advanced is when each holder's move last got on.
	advanced map[placement.Number]time.Time
}

// loop is what one leader remembers. The next one starts without it.
type loop struct {
	*Control
	// states has the state of each thing that the loop times, and since when it has been so.
	states map[timed]state
	// waiting says why a step could not be taken in this round.
	waiting map[placement.Number]string
	// growthRefused is why the setting formed no shard at its last try.
	growthRefused string
	// down has since when each node counts as down, by name.
	down map[string]time.Time
	// spared has the nodes that count as down and that some node reaches, by name.
	spared map[string]spared
	// tenants are those that each shard reported when it last had a leader.
	tenants map[placement.Number][]placement.TenantUsage
}

type timed struct {
	what  string
	shard placement.Number
}

type state struct {
	value string
	since time.Time
}

// Run runs the job loop whenever this node leads the first shard, until ctx ends.
func (c *Control) Run(ctx context.Context) error {
	if c.options.Shard != placement.First {
		<-ctx.Done()
		return nil
	}
	lead.While(ctx, c.options.Group, func(ctx context.Context) {
		defer c.last.Store(nil)
		var bringing sync.WaitGroup
		defer bringing.Wait()
		bringing.Go(func() { c.bringAll(ctx) })
		l := &loop{Control: c, states: map[timed]state{}, spared: map[string]spared{}}
		l.tenants = map[placement.Number][]placement.TenantUsage{}
		for ctx.Err() == nil {
			changed := c.options.Maps.Changed()
			l.round(ctx)
			sleep.OnFor(ctx, changed, roundEvery)
		}
	})
	return nil
}

// bringAll supplies each further shard by itself, so that one that is away holds up no other.
func (c *Control) bringAll(ctx context.Context) {
	var all sync.WaitGroup
	defer all.Wait()
	for supplied := placement.First; ctx.Err() == nil; {
		changed := c.options.Maps.Changed()
		for int(supplied) < len(c.options.Maps.Logged().Shards) {
			supplied++
			n := supplied
			all.Go(func() { c.supply(ctx, n) })
		}
		sleep.OnFor(ctx, changed, bringEvery)
	}
}

// supply brings each map to a shard while it serves.
func (c *Control) supply(ctx context.Context, n placement.Number) {
	for ctx.Err() == nil {
		changed := c.options.Maps.Changed()
		var err error
		if slices.Contains(c.options.Maps.Logged().Serving(), n) {
			limited, cancel := context.WithTimeout(ctx, 2*changeWait)
			err = c.options.Calls.Bring(limited, n)
			cancel()
		}
		if err != nil {
			sleep.For(ctx, time.Second)
			continue
		}
		sleep.OnFor(ctx, changed, bringEvery)
	}
}

// round takes the steps that are due. A cluster that has never grown asks no node while all are up.
func (l *loop) round(ctx context.Context) {
	m := l.options.Maps.Logged()
	l.waiting = map[placement.Number]string{}
	found := &round{jobs: jobs{Waiting: l.waiting}}
	if m.Revision > 0 {
		s := l.survey(ctx, m, false)
		if ctx.Err() != nil {
			return
		}
		for i := range m.Shards {
			l.wait(m.Shards[i].Number, l.tend(ctx, &m.Shards[i], s))
		}
		l.giveBack(ctx, m, s)
		l.give(ctx, m)
		found.jobs.Replacements = l.replace(ctx, m, s)
		found.jobs.Progress = l.progress(ctx, m)
		found.status = l.describe(m, s, &found.jobs)
		found.advanced = l.advanced(m, found.jobs.Progress)
	} else {
		s := survey{}
		if l.options.Settings().ReplaceAfter > 0 && slices.ContainsFunc(l.options.Roster(), placement.Presence.Absent) {
			s = l.survey(ctx, m, false)
		}
		found.jobs.Replacements = l.replace(ctx, m, s)
	}
	if l.growByItself(ctx); l.growthRefused != "" {
		l.waiting[0] = l.growthRefused
	}
	l.last.Store(found)
}

// since returns how long something has had a value.
func (l *loop) since(what string, shard placement.Number, value any) time.Duration {
	now := l.options.Now()
	key := timed{what, shard}
	if s, known := l.states[key]; !known || s.value != fmt.Sprint(value) {
		l.states[key] = state{fmt.Sprint(value), now}
	}
	return now.Sub(l.states[key].since)
}

// wait records why a shard's step was not taken, and logs a new reason.
func (l *loop) wait(n placement.Number, err error) {
	if err == nil || errors.Is(err, errDone) {
		return
	}
	l.waiting[n] = err.Error()
	if last := l.last.Load(); last == nil || last.jobs.Waiting[n] == "" {
		l.options.Log.Warn("a step for a shard has to wait", "shard", n, "reason", err)
	}
}

// step changes the map, if a shard is still in the state in which the loop saw it.
func (l *loop) step(ctx context.Context, event string, seen *placement.Shard, edit func(next *placement.Map) error) error {
	err := l.change(ctx, func(next *placement.Map) error {
		if s := next.Shard(seen.Number); s.ID != seen.ID || s.State != seen.State || (s.Detour == nil) != (seen.Detour == nil) {
			return errDone
		}
		return edit(next)
	})
	if err == nil {
		l.options.Log.Info(event, "shard", seen.Number)
	}
	return err
}

// tend takes the step that is due for one shard.
func (l *loop) tend(ctx context.Context, s *placement.Shard, found survey) error {
	n := s.Number
	sound := found[n].sound()
	if found[n].leader() != nil {
		l.tenants[n] = found[n].usage().Tenants
	}
	lasted := l.since("soundness", n, []any{s.ID, sound, s.Detour != nil})
	after := l.options.Settings().DetourAfter
	switch {
	case s.State == placement.Ended && s.Resting:
		return l.wake(ctx, s)
	case s.State == placement.Draining && len(l.options.Maps.Logged().Gives(n)) == 0 && l.options.Maps.Logged().FreeOfKeys(n):
		switch leader := found[n].leader(); {
		case leader == nil && lasted < reportLateMax:
			return nil
		case leader != nil && leader.Unended > 0:
			return fmt.Errorf("it has yet to write the stale markers of %d former targets, which takes up to four scrape intervals", leader.Unended)
		}
		if forwarded := l.options.Forwarded; forwarded != nil {
			if err := forwarded(ctx, n); err != nil {
				return err
			}
		}
		return l.step(ctx, "drained shard ended", s, func(next *placement.Map) error {
			if len(next.Gives(n)) > 0 || !next.FreeOfKeys(n) { // The drain was cancelled, and has begun again.
				return errDone
			}
			next.End(n)
			return nil
		})
	case s.Restore != "":
		return fmt.Errorf("it is being restored from the backup %s", s.Restore)
	case len(s.Nodes) == 0 && s.State != placement.Ended && n != placement.First:
		return errors.New("it awaits varve cluster restore")
	case s.Detour != nil && sound && lasted >= returnAfter:
		if err := l.deleted(found, n); err != nil {
			return err
		}
		return l.step(ctx, "slots returned from a detour", s, func(next *placement.Map) error { return next.Return(n) })
	case s.Slots.Empty() || sound || after == 0 || lasted < after:
		return nil
	case n == placement.First && !found[n].full(): // This node leads it, so its report was only late.
		return nil
	}
	err := l.step(ctx, "slots of a shard that accepts no samples lent to the others", s, func(next *placement.Map) error {
		p := l.planner(found)
		if found[n].leader() == nil {
			p.Usage[n] = placement.Usage{Tenants: l.tenants[n]}
		}
		return p.Detour(next, n)
	})
	if err != nil {
		return fmt.Errorf("no detour: %w", err)
	}
	return nil
}

// wake lets the setting form an ended shard again, once its nodes have left. Until then it would undo the drain.
func (l *loop) wake(ctx context.Context, s *placement.Shard) error {
	there := slices.ContainsFunc(l.options.Calls.Replicas(s.Number), func(r call.Replica) bool { return !r.Silent }) ||
		slices.ContainsFunc(l.options.Spares(), func(spare Spare) bool { return lists(s, spare.Name) })
	if lasted := l.since("rest", s.Number, []any{s.ID, there}); there || lasted < restFor {
		return nil
	}
	return l.step(ctx, "nodes of an ended shard left", s, func(next *placement.Map) error {
		next.Shard(s.Number).Resting = false
		return nil
	})
}

func lists(s *placement.Shard, node string) bool {
	return slices.ContainsFunc(s.Nodes, func(n placement.Node) bool { return n.Name == node })
}

// awaiting returns the shards that await slots, and whether all of them are founded.
func awaiting(m *placement.Map) (numbers []placement.Number, founded bool) {
	founded = true
	for i := range m.Shards {
		if s := &m.Shards[i]; s.History != "" {
			numbers = append(numbers, s.Number)
			founded = founded && s.State == placement.Active
		}
	}
	return numbers, founded
}

// give gives all new shards their slots in one change, once they are founded.
func (l *loop) give(ctx context.Context, m *placement.Map) {
	numbers, founded := awaiting(m)
	if len(numbers) == 0 || !founded {
		return
	}
	f := facts{survey: l.survey(ctx, m, true)}
	err := f.majorities(m)
	if err == nil {
		err = cmp.Or(l.deleted(f.survey, numbers...), l.mayReturn(f.survey, m.Returning()))
	}
	if err == nil {
		err = l.step(ctx, "new shards got their slots", m.Shard(numbers[0]), func(next *placement.Map) error {
			if still, founded := awaiting(next); !founded || !slices.Equal(still, numbers) {
				return errDone
			}
			_, err := l.planner(f.survey).Grow(next)
			return err
		})
	}
	for _, n := range numbers {
		l.wait(n, err)
	}
}

// growByItself runs grow for the setting.
func (l *loop) growByItself(ctx context.Context) {
	if !l.options.Settings().GrowAuto {
		l.growthRefused = ""
		return
	}
	m := l.options.Maps.Logged()
	var open []placement.Spare
	var names []string
	for _, spare := range l.options.Spares() {
		resting := func(s placement.Shard) bool { return s.Resting && lists(&s, spare.Name) }
		if m.ShardOf(spare.Name) == nil && !slices.ContainsFunc(m.Shards, resting) {
			open = append(open, spare.Spare)
			names = append(names, spare.Name)
		}
	}
	slices.Sort(names)
	if l.since("spares", 0, names) < settleFor {
		return
	}
	delete(l.states, timed{what: "spares"}) // The next try waits again.
	l.growthRefused = ""
	if _, err := m.Next(func(next *placement.Map) error {
		_, err := next.Form(open, replicasUsual, placement.HistoryAuto)
		return err
	}); err != nil {
		return
	}
	command := Command{Verb: Grow, History: placement.HistoryAuto, Replicas: replicasUsual, Spares: names}
	if _, err := l.obey(ctx, order{Command: command, After: m.Command, ID: l.options.Random() | 1}); err != nil {
		l.growthRefused = err.Error()
	}
}

// progress returns the mover's figures by holder. It returns none if the mover does not tell.
func (l *loop) progress(ctx context.Context, m *placement.Map) map[placement.Number]Progress {
	if moving(m) == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reportWait)
	defer cancel()
	pairs, err := l.options.Moves(ctx)
	if err != nil {
		return nil
	}
	sums := map[placement.Number]Progress{}
	for _, pair := range pairs {
		sum := sums[pair.From]
		if pair.Days-pair.DaysDone > sum.Days-sum.DaysDone || sum.Days == 0 { // The pairs move the same days.
			sum.Days = pair.Days
			sum.DaysDone = pair.DaysDone
		}
		sum.Bytes += pair.Bytes
		sum.BytesDone += pair.BytesDone
		if pair.To != 0 || pair.Waiting != "" && m.Shard(pair.From) != nil && m.Shard(pair.From).Erasing.Empty() {
			sum.Waiting = cmp.Or(sum.Waiting, pair.Waiting) // An erasure holds up no move.
		}
		sums[pair.From] = sum
	}
	return sums
}

// advanced returns when each holder that has work last got on with it.
func (l *loop) advanced(m *placement.Map, progress map[placement.Number]Progress) map[placement.Number]time.Time {
	times := map[placement.Number]time.Time{}
	for _, n := range m.Serving() {
		var bounds []int64
		for _, h := range m.Gives(n) {
			if h.Moves() {
				bounds = append(bounds, h.Before)
			}
		}
		erasing := m.Shard(n).Erasing.Len()
		idle := l.since("move", n, []any{m.Paused, bounds, erasing, progress[n].DaysDone, progress[n].BytesDone})
		if !m.Paused && len(bounds)+erasing > 0 {
			times[n] = l.options.Now().Add(-idle)
		}
	}
	return times
}
