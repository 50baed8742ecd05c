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

// leaderlessSendFor is how long after each VarveNoLeader a node that does not lead may call outside Alertmanagers.
const leaderlessSendFor = 30 * time.Second

// noLeaderJob sends VarveNoLeader while a voter has no leader. At the next leader it records that time as a gap.
func noLeaderJob(b *base, alerts *alerting, outages *outage.Watch, keeper *gaps.Keeper) part.Job {
	n, c := b.node, b.common
	alarm := outage.NoLeader{
		Lacks: func() bool {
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
		// The Alertmanager ends after the alarm, which starts it.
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

// recordVacancies has a newly elected leader record the time before its election as a gap, if the cluster scrapes.
func recordVacancies(ctx context.Context, b *base, keeper *gaps.Keeper) {
	for sleep.For(ctx, time.Second) {
		if from, to, ok := b.common.TakeVacancy(); ok && len(b.node.Config().Scrape.Jobs.JobNames()) > 0 {
			keeper.NoLeader(from, to)
		}
	}
}

// sendWithoutLeader sends an alert from a node that does not lead.
func (a *alerting) sendWithoutLeader(alert *notifier.Alert) {
	sent := a.relabel(series.DefaultTenant, "", []*notifier.Alert{alert})
	a.sentWithoutLeader.Store(new(a.node.options.Now()))
	a.outside.Send(sent)
	if a.leaderless != nil {
		a.leaderless.Put(notify.ModelAlerts(sent))
	}
}

// confirmOutside returns the check before each request to an outside Alertmanager. The node must lead, unless it has
// just sent VarveNoLeader. By then the queues have no alerts of its rules.
func (a *alerting) confirmOutside(leads func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if sent := a.sentWithoutLeader.Load(); sent != nil && a.node.options.Now().Sub(*sent) < leaderlessSendFor {
			return nil
		}
		return leads(ctx)
	}
}
