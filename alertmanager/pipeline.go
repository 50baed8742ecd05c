package alertmanager

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/alertmanager/eventrecorder"
	"github.com/prometheus/alertmanager/inhibit"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/sleep"
)

// The steps of one notification, and what a crash after each one leaves:
//
//  1. The dispatcher flushes a group into Exec, which leaves out the alerts that lapsed in an
//     outage. The library drops muted alerts and compares the others with the log.
//  2. guard.Notify stores the alerts and an intent. A restart notifies the group's
//     state, whatever that is by then.
//  3. It confirms that this node leads, and calls the receiver. A restart sends the
//     notification a second time.
//  4. The journal replaces the intent by the log entry. A restart finds nothing to send.
//  5. Exec removes the resolved alerts that all their groups have delivered.

// groupSweepInterval is how often the dispatcher frees empty groups.
const groupSweepInterval = 30 * time.Second

// pipeline groups and sends a tenant's alerts by one configuration.
type pipeline struct {
	session    *session
	routing    *routing
	alerts     *alertStore
	route      *dispatch.Route
	inhibitor  *inhibit.Inhibitor
	dispatcher *dispatch.Dispatcher
	stages     notify.Stage
	running    sync.WaitGroup // inhibitor, dispatcher and flushes

	mu      sync.Mutex
	stopped bool
}

func startPipeline(t *tenantState, r *routing) *pipeline {
	p := &pipeline{routing: r, alerts: t.alerts, route: dispatch.NewRoute(r.file.Route, nil), session: t.session}
	// Receivers such as PagerDuty merge incidents by the group's key, so it names the tenant.
	p.route.Walk(func(route *dispatch.Route) {
		for name := range t.alerts.labels {
			groupAlsoBy(route, name)
		}
		if t.session.options.leaderless {
			adaptToLeaderless(route)
		}
	})
	receivers := map[string][]notify.Integration{}
	for name, integrations := range r.receivers {
		receivers[name] = make([]notify.Integration, len(integrations))
		for i := range integrations {
			receivers[name][i] = guarded(t, name, &integrations[i], r.pauses[name])
		}
	}
	p.inhibitor = inhibit.NewInhibitor(t.alerts, r.file.InhibitRules, t.log, eventrecorder.NopRecorder())
	noWait := func() time.Duration { return 0 }
	p.stages = t.session.metrics.stages.New(receivers, noWait, p.inhibitor, t.silencer, r.intervals, t.notified, nil)
	timeout := func(groupInterval time.Duration) time.Duration { return max(groupInterval, notify.MinTimeout) }
	p.dispatcher = dispatch.NewDispatcher(t.alerts, p.route, p, r.intervals, timeout, groupSweepInterval, nil,
		t.log, eventrecorder.NopRecorder(), t.dispatcherMetrics, r.templates)

	// The inhibitor must know all alerts before the first flush.
	p.running.Go(p.inhibitor.Run)
	p.inhibitor.WaitForLoading()
	p.running.Go(func() { p.dispatcher.Run(time.Now()) })
	p.dispatcher.WaitForLoading()
	return p
}

// groupAlsoBy adds a label to a route's group_by, which the route may share with its parent.
func groupAlsoBy(route *dispatch.Route, name model.LabelName) {
	route.RouteOpts.GroupBy = maps.Clone(route.RouteOpts.GroupBy)
	route.RouteOpts.GroupBy[name] = struct{}{}
}

// Exec implements notify.Stage for one flush of a group.
func (p *pipeline) Exec(ctx context.Context, log *slog.Logger, alerts ...*alert.Alert) (context.Context, []*alert.Alert, error) {
	if !p.beginFlush() {
		return ctx, nil, ErrInactive
	}
	defer p.running.Done()
	if p.session.step() != 0 { // The next session flushes the group again.
		sleep.Wake(p.session.wake)
		return ctx, nil, nil
	}
	if alerts = p.alerts.withoutLapsed(ctx, alerts); len(alerts) == 0 {
		return ctx, nil, nil
	}
	resolved := slices.DeleteFunc(slices.Clone(alerts), func(a *alert.Alert) bool { return !a.Resolved() })
	for _, a := range resolved {
		if err := p.alerts.markEnded(a); err != nil {
			return ctx, nil, err
		}
	}
	receiver, _ := notify.ReceiverName(ctx)
	group, _ := notify.GroupKey(ctx)
	ctx, sent, err := p.stages.Exec(ctx, log, markLacks(p.alerts.markUnconfirmed(alerts), p.session.options.lacks)...)
	if err == nil && len(resolved) > 0 {
		p.alerts.journal.trySync()
		for _, a := range resolved {
			p.alerts.markDelivered(a, receiver+group, p.countGroups(a))
		}
	}
	return ctx, sent, err
}

func (p *pipeline) beginFlush() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		p.running.Add(1)
	}
	return !p.stopped
}

// countGroups returns how many groups hold an alert. Routes with the same matchers and
// receiver count once.
func (p *pipeline) countGroups(a *alert.Alert) int {
	distinct := map[string]bool{}
	for _, route := range p.route.Match(a.Labels) {
		distinct[route.RouteOpts.Receiver+route.Key()] = true
	}
	return len(distinct)
}

// stop returns when no flush is under way. The dispatcher does not wait for them.
func (p *pipeline) stop() {
	p.dispatcher.Stop()
	p.inhibitor.Stop()
	p.mu.Lock()
	p.stopped = true
	p.mu.Unlock()
	p.running.Wait()
	p.alerts.detach()
}
