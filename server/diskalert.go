package server

import (
	"context"
	"errors"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/replica/gaps"
	"github.com/varve-db/varve/server/fulldisk"
	"github.com/varve-db/varve/server/part"
)

// diskAlertJob pages for the full or stalled disk of any node. The first shard's leader or its deputy sends the alerts.
func diskAlertJob(b *base, alerts *alerting, keeper *gaps.Keeper) part.Job {
	n := b.node
	refusals := b.store.FullRefusals()
	full := func() (instances []string) {
		before := refusals
		refusals = b.store.FullRefusals()
		if refusals > before || b.store.Room() >= kv.Reserved {
			instances = append(instances, b.instance())
		}
		if b.common == nil {
			return instances
		}
		for _, m := range b.common.Heard() {
			if m.Full && m.State != cluster.Down {
				instances = append(instances, m.Name)
			}
		}
		return instances
	}
	sends := func() bool {
		notifies := b.common == nil || b.common.InFirstShard() || alerts.deputy.Acts()
		enabled := n.Config().HasAlertmanager() && !b.config.Storage.ReadOnly
		return notifies && b.group.View().Here && enabled
	}
	ofFull := fulldisk.Alarm{
		Fault: fulldisk.Full, Faulty: full, Sends: sends, Send: alerts.sendBuiltIn, Now: n.options.Now,
		ExternalURL: func() string { return n.externalURL().String() },
	}
	watch := &stallWatch{b: b, alerts: alerts, gaps: keeper}
	ofStalled := ofFull
	ofStalled.Fault = fulldisk.Stalled
	ofStalled.Faulty = watch.look
	return part.Job{Name: "disk alert", Run: func(ctx context.Context) error {
		// Each alarm has a goroutine, because a stalled disk may not tell its free space.
		ended := make(chan error)
		go func() { ended <- ofStalled.Run(ctx) }()
		err := ofFull.Run(ctx)
		return errors.Join(err, <-ended)
	}}
}
