package server

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/notify"
	"github.com/varve-db/varve/region/samples"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/series"
	"github.com/varve-db/varve/server/part"
	"github.com/varve-db/varve/shard/outage"
	"github.com/varve-db/varve/tenant"
)

// newWatch returns what knows which shards are away, and nil on a single node.
func newWatch(b *base) *outage.Watch {
	c := b.common
	if c == nil {
		return nil
	}
	return outage.New(outage.Options{Directory: c.directory(), Group: b.group, Heard: c.Heard, Now: b.node.options.Now, Log: b.node.log})
}

// watchPart has rules and notifications go on without a shard.
func watchPart(b *base, outages *outage.Watch, keeper *gaps.Keeper, ruler *ruling, peers *samples.Service) part.Part {
	p, c := part.Part{Name: "absent shards"}, b.common
	if c == nil {
		return p
	}
	alerts := ruler.alerts
	c.Shards().AddHints(func(h *cluster.Hints) {
		h.MissesFirst = outages.MissesFirst()
		h.Deputy = alerts.deputy.Owes()
		h.RulesStopped = outages.RulesStopped()
		h.OwesGaps = keeper.Owes()
	})
	recorded := func(shard placement.Number, since time.Time) []gap.Gap {
		names, offset := ruler.RecordedBy(shard)
		return gaps.OfEvaluator(int(shard), names, since.Add(-offset), b.node.options.Now())
	}
	duties := outage.Duties{
		Alert: alerts.sendBuiltIn, Evaluates: ruler.Evaluates,
		Alone: func(since time.Time) {
			keeper.Assume(peers.Undelivered(since))
			if err := keeper.Pledge(recorded(c.Shards().Shard(), since)); err != nil {
				b.node.log.Warn("the names that rules record without shard 1 are not stored yet", "err", err)
			}
		},
		Back: func(since time.Time, gone []placement.Number) {
			for _, shard := range gone {
				for _, g := range recorded(shard, since) {
					keeper.Lose(g)
				}
			}
			keeper.Returned()
		},
	}
	p.Jobs = []part.Job{{Name: p.Name, Run: func(ctx context.Context) error { return outages.Run(ctx, duties) }}}
	p.EarlyJobs = []part.Job{noLeaderJob(b, alerts, outages, keeper)}
	p.Findings = func(context.Context) []health.Finding {
		return append(outages.Findings(c.InFirstShard() || ruler.Evaluates(), alerts.deputy != nil), alerts.deputy.Findings()...)
	}
	return p
}

// sendBuiltIn sends an alert of the first shard's leader, or of the deputy.
func (a *alerting) sendBuiltIn(alert *notifier.Alert) {
	outage.AddRunbook(alert, a.node.externalURL().String())
	sent := a.relabel(series.DefaultTenant, "", []*notifier.Alert{alert})
	a.outside.Send(sent)
	a.put(series.DefaultTenant, sent)
	if a.deputy.Acts() {
		a.deputy.Take(tenant.Default, notify.ModelAlerts(sent))
	}
}

// postToDeputy implements rules.Shards.Deputy.
func (a *alerting) postToDeputy(ctx context.Context, id series.TenantID, name string, alerts []*notifier.Alert) error {
	if a.deputy == nil {
		return nil
	}
	return a.deputy.Post(ctx, name, notify.ModelAlerts(a.relabel(id, name, alerts)))
}
