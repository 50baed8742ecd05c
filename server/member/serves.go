package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/log"
	"github.com/varve-db/varve/internal/sleep"
)

const (
	// leaderlessAfter is how long a node may know no leader until it counts as cut off. An
	// election is over sooner.
	leaderlessAfter = 3 * time.Second
	// leaderlessMax is how long a node that starts waits for a leader.
	leaderlessMax = 10 * time.Second
	// behindEvery is how often a node that starts logs how far it is.
	behindEvery = 5 * time.Second
	appliedLook = 10 * time.Millisecond
	// confirmLook is how often a member looks whether its data is older than confirmAfter.
	confirmLook, confirmAfter = time.Second, 3 * time.Second
	// lingerAfterHandOver lets requests arrive that other nodes sent just before a handover.
	lingerAfterHandOver = 250 * time.Millisecond
)

// Serves returns why requests would not work on this node now, or nil. It does not block. The
// error wraps lead.ErrNoLeader, ErrBehind, ErrUnreached, ErrIncomplete or ErrDiverged.
func (m *Member) Serves() error {
	if err := m.diverged(); err != nil {
		return err
	}
	l := &m.leading
	starts := slices.ContainsFunc(l.groups[:], func(g *group) bool { return g.lastConfirmed().IsZero() })
	if err := l.behind(func(lag log.Lag) bool { return lag.Late || starts }); err != nil {
		return err
	}
	for _, g := range l.groups {
		if err := g.reachesLeader(); err != nil {
			return err
		}
	}
	if starts {
		return fmt.Errorf("%w: this node has not caught up with a majority since its start", lead.ErrNoLeader)
	}
	if err := m.forming(); err != nil {
		return err
	}
	if m.awaitsNodes() {
		return lead.ErrIncomplete
	}
	return nil
}

func (g *group) reachesLeader() error {
	opened := g.log.Load()
	if opened == nil {
		return nil // It has passed no barrier either.
	}
	if lag := opened.Lag(); lag.Leaderless >= leaderlessAfter {
		return fmt.Errorf("%w: the log of the %s has had no leader here for %s", noLeader(lag), g.name, lag.Leaderless.Round(time.Second))
	}
	return g.m.leading.reach.failure(g.View().Address)
}

// Leaderless reports whether a group has had no leader here for longer than an election takes, or none since the start.
func (m *Member) Leaderless(group uint16) bool {
	g := m.group(group)
	opened := g.log.Load()
	return opened == nil || opened.Lag().Leaderless >= leaderlessAfter || g.lastConfirmed().IsZero() && g.View().Err != nil
}

// Recovered returns once this node has caught up with the others, however long that takes. It
// also returns if it cannot catch up, without a majority or without disk space. Then Serves says so.
func (m *Member) Recovered(ctx context.Context) error {
	for _, g := range m.leading.groups {
		if err := replayed(ctx, g.log.Load()); err != nil {
			return err
		}
	}
	for _, g := range m.leading.groups {
		if caughtUp, err := g.catchUp(ctx); !caughtUp {
			return err
		}
	}
	m.askComplete(ctx)
	m.options.Clock.Compare(ctx, m.node) // The other nodes may have started after this one.
	return nil
}

// replayed returns once everything is applied that is known to be committed now.
func replayed(ctx context.Context, g *log.Group) error {
	for until := g.Status().Committed; ; {
		s := g.Status()
		if s.Err != nil {
			return fmt.Errorf("apply the log: %w", s.Err)
		}
		if s.Applied >= until {
			return nil
		}
		if !sleep.For(ctx, appliedLook) {
			return ctx.Err()
		}
	}
}

// catchUp repeats a barrier for as long as there is progress, or a leader that can help.
func (g *group) catchUp(ctx context.Context) (caughtUp bool, err error) {
	o, opened := &g.m.options, g.log.Load()
	applied := g.m.leading.applied()
	hoped := o.Now()
	var said time.Time
	for {
		failure := g.Barrier(ctx)
		s, now := opened.Status(), o.Now()
		switch {
		case failure == nil:
			return true, nil
		case s.Err != nil:
			return false, fmt.Errorf("apply the log: %w", s.Err)
		case !sleep.For(ctx, appliedLook):
			return false, ctx.Err()
		case g.m.leading.applied() > applied, s.Leader != 0 && !opened.OutOfSpace():
			hoped = now
		case now.Sub(hoped) >= leaderlessMax:
			o.Log.Warn("this node has not caught up with the cluster, and goes on trying", "log", g.name, "error", failure)
			return false, nil
		}
		applied = g.m.leading.applied()
		if errors.Is(failure, ErrBehind) && now.Sub(said) >= behindEvery {
			said = now
			o.Log.Info("this node is behind and catches up", "progress", failure)
		}
	}
}

// confirm passes a first barrier in each log, in case Recovered has given up. Afterwards it passes one whenever the reports
// of the members do not tell the age of the data.
func (m *Member) confirm(ctx context.Context) error {
	for _, g := range m.leading.groups {
		for g.lastConfirmed().IsZero() && sleep.For(ctx, time.Second/4) {
			_ = g.Barrier(ctx) // Serves tells what is in the way.
		}
	}
	for sleep.For(ctx, confirmLook-time.Duration(m.options.Now().UnixNano())%confirmLook) {
		for _, g := range m.leading.groups {
			if v := g.View(); (v.Here || v.Address != "") && m.options.Now().Sub(g.current()) > confirmAfter {
				_ = g.Barrier(ctx) // The age grows.
			}
		}
	}
	return nil
}

// Started tells the leaders that this node serves all routes, so that they may hand over to it.
func (m *Member) Started() { m.host.SetStarting(false) }

// Abstain makes this node leave the lead of both logs to others, until all its reasons are
// withdrawn. It hands over, is no heir, and lets others win elections. It still leads if no
// fitter node can, so that a cluster with damage on all nodes has a leader.
func (m *Member) Abstain(reason string) (withdraw func()) {
	m.options.Log.Warn("this node declines leadership", "reason", reason)
	m.leading.changeReasons(func(all []*string) []*string { return append(all, &reason) })
	return func() {
		m.leading.changeReasons(func(all []*string) []*string {
			return slices.DeleteFunc(all, func(r *string) bool { return r == &reason })
		})
	}
}

func (l *leading) changeReasons(edit func([]*string) []*string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reasons = edit(l.reasons)
	if l.host != nil {
		l.host.Abstain(len(l.reasons) > 0)
	}
}

// Abstains returns the reasons for which this node abstains.
func (m *Member) Abstains() (reasons []string) {
	m.leading.mu.Lock()
	defer m.leading.mu.Unlock()
	for _, r := range m.leading.reasons {
		reasons = append(reasons, *r)
	}
	return reasons
}

// HandOver has other nodes lead what this one leads, as far as there are some that can. It is
// for a node that stops: from now on this one leads only if no other can.
func (m *Member) HandOver(ctx context.Context) {
	m.host.Leave()
	handsOver := func(g *group) bool { return g.log.Load().HandsOver() }
	if !slices.ContainsFunc(m.leading.groups[:], handsOver) {
		return
	}
	for sleep.For(ctx, appliedLook) {
		if !slices.ContainsFunc(m.leading.groups[:], handsOver) {
			sleep.For(ctx, lingerAfterHandOver)
			return
		}
	}
}
