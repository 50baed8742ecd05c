package alertmanager

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/nflog"
	"github.com/prometheus/alertmanager/nflog/nflogpb"
	"github.com/prometheus/alertmanager/notify"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/varve-db/varve/notify/delivery"
)

// drainMax is how long a reload or a stop waits for a receiver's answer.
const drainMax = 3 * time.Second

// slowAfter is when an attempt without a response counts as failed. It may last a whole group_interval.
const slowAfter = 30 * time.Second

// guard stands before each attempt to call a receiver.
type guard struct {
	receiver *notify.Integration
	name     *nflogpb.Receiver
	tenant   *tenantState
	pause    time.Duration // the longest between two attempts
}

func guarded(t *tenantState, receiver string, inner *notify.Integration, pause time.Duration) notify.Integration {
	return notify.NewIntegration(guard{inner, logName(receiver, inner), t, pause}, inner, inner.Name(), inner.Index(), receiver)
}

// Notify implements notify.Notifier.
func (g guard) Notify(ctx context.Context, alerts ...*alert.Alert) notify.NotifyVerdict {
	g.saveIntent(ctx)
	g.tenant.session.journal.trySync()
	if err := errors.Join(g.tenant.session.confirm(ctx), ctx.Err()); err != nil {
		return notify.Retry(0, err, notify.DefaultReason)
	}
	// A request that is cut off has to be sent again, so it may outlast ctx by drainMax.
	request, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(drainMax, cancel) })()
	if deadline, ok := ctx.Deadline(); ok {
		var release context.CancelFunc
		request, release = context.WithDeadline(request, deadline)
		defer release()
	}
	return g.attempt(request, alerts)
}

// attempt calls the receiver, and records the outcome unless a reload or a stop cuts the call off.
func (g guard) attempt(ctx context.Context, alerts []*alert.Alert) notify.NotifyVerdict {
	record := func(reason string) {
		var told []uint64
		group, _ := notify.GroupKey(ctx)
		if last, err := g.tenant.notified.Query(nflog.QGroupKey(group), nflog.QReceiver(g.name)); err == nil && reason != "" {
			told = slices.Sorted(slices.Values(last[0].FiringAlerts))
		}
		g.tenant.alerts.recordAttempt(integrationID{g.name.GroupName, g.receiver.String()}, g.pause, reason, alerts, told)
	}
	ended := make(chan notify.NotifyVerdict)
	go func() { ended <- g.receiver.Notify(ctx, alerts...) }()
	for {
		select {
		case <-time.After(slowAfter):
			record(delivery.NoResponse)
		case verdict := <-ended:
			if verdict.Err() == nil || !errors.Is(ctx.Err(), context.Canceled) {
				record(delivery.Reason(verdict.Err()))
			}
			return verdict
		}
	}
}

// saveIntent replaces the group's stored log entry until the receiver has answered. After a
// crash nobody knows what the receiver got. The intent names one firing alert that does not
// exist, so every state of the group differs from it and is notified.
func (g guard) saveIntent(ctx context.Context) {
	group, _ := notify.GroupKey(ctx)
	repeat, _ := notify.RepeatInterval(ctx)
	intent := &nflogpb.MeshEntry{
		Entry:     &nflogpb.Entry{Receiver: g.name, GroupKey: []byte(group), FiringAlerts: []uint64{0}},
		ExpiresAt: timestamppb.New(time.Now().Add(2 * min(repeat, g.tenant.session.options.Retention/2))),
	}
	if last, err := g.tenant.notified.Query(nflog.QGroupKey(group), nflog.QReceiver(g.name)); err == nil && len(last[0].FiringAlerts) > 0 {
		intent.Entry.ReceiverData = last[0].ReceiverData // such as the thread of a chat
	}
	var value bytes.Buffer
	if _, err := protodelim.MarshalTo(&value, intent); err != nil {
		g.tenant.log.Error("state of the Alertmanager not stored", "err", err)
		return
	}
	g.tenant.save(kindNotified, value.Bytes())
}
