package server

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/notify"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/outage"
)

// Only the leader of a cluster stores scrapes and evaluates rules. So no alerting rule can report that the leader is
// missing. This file connects the parts that tell the user instead:
//
//   - During the outage, the nodes send the alert VarveNoLeader themselves. It goes to the built-in Alertmanager, and to
//     the "outside" Alertmanagers, which are those that the user runs separately.
//   - After the outage, the new leader records a gap, which is a listed period in which samples may be missing.

// leaderlessSendFor is how long a node that is not the leader may call outside Alertmanagers after it has queued
// VarveNoLeader.
const leaderlessSendFor = 30 * time.Second

// noLeaderJob returns the background job that sends VarveNoLeader and records the gap.
func noLeaderJob(b *base, alerts *alerting, outages *outage.Watch, keeper *gaps.Keeper) part.Job {
	n, c := b.node, b.common
	alarm := outage.NoLeader{
		Lacks: func() bool {
			// Only a node that votes in elections sends the alert. It stays quiet if it hears of another node that can
			// report the outage.
			votes := slices.Contains(c.Voters(), c.Name())
			return votes && !c.KnowsLeader() && !outages.HearsSender(c.Name())
		},
		Begin: func() {
			n.log.Error("this node cannot reach a majority of the nodes, and has had no leader for a minute")
			if alerts.leaderless != nil {
				alerts.leaderless.Begin()
			}
		},
		Send: alerts.sendWithoutLeader, Node: c.Name(), Now: n.options.Now,
		ExternalURL: func() string { return n.externalURL().String() },
	}
	return part.Job{Name: "no leader", Run: func(ctx context.Context) error {
		// alarm.Run may start the temporary Alertmanager in alerts.leaderless. So that one gets a context of its own,
		// which ends only after alarm.Run has returned.
		notifying, stop := context.WithCancel(context.WithoutCancel(ctx))
		var running sync.WaitGroup
		if alerts.leaderless != nil {
			running.Go(func() { alerts.leaderless.Run(notifying) })
		}
		running.Go(func() { recordVacancies(ctx, b, keeper) })
		alarm.Run(ctx)
		stop()
		running.Wait()
		return nil
	}}
}

// recordVacancies checks each second whether this node leads after a period without a leader. It records that
// period as a gap. Without scrape jobs it records nothing, because clients that push samples send them again.
func recordVacancies(ctx context.Context, b *base, keeper *gaps.Keeper) {
	for sleep.For(ctx, time.Second) {
		from, to, ok := b.common.TakeVacancy()
		if ok && (len(b.node.Config().Scrape.Jobs.JobNames()) > 0 || b.config.Monitors.Enabled) {
			keeper.NoLeader(from, to)
		}
	}
}

// sendWithoutLeader relabels an alert, and hands it to the outside Alertmanagers and to the built-in one.
func (a *alerting) sendWithoutLeader(alert *notifier.Alert) {
	sent := a.relabel(series.DefaultTenant, "", []*notifier.Alert{alert})
	a.sentWithoutLeader.Store(new(a.node.options.Now()))
	a.outside.Send(sent)
	if a.leaderless != nil {
		a.leaderless.Put(notify.ModelAlerts(sent))
	}
}

// confirmOutside returns the check that runs before each request to an outside Alertmanager. It normally calls the
// argument, which fails unless this node is the leader. So a former leader sends no outdated alerts. The check is skipped
// just after the node has queued VarveNoLeader. By then the queues hold no more alerts from the node's rules.
func (a *alerting) confirmOutside(leads func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if sent := a.sentWithoutLeader.Load(); sent != nil && a.node.options.Now().Sub(*sent) < leaderlessSendFor {
			return nil
		}
		return leads(ctx)
	}
}
