package twin

import (
	"context"
	"net/url"
	"sync"
	"time"

	"github.com/prometheus/alertmanager/alert"
	"github.com/prometheus/alertmanager/config"
	"github.com/prometheus/alertmanager/config/receiver"
	"github.com/prometheus/alertmanager/dispatch"
	"github.com/prometheus/alertmanager/eventrecorder"
	"github.com/prometheus/alertmanager/featurecontrol"
	"github.com/prometheus/alertmanager/inhibit"
	"github.com/prometheus/alertmanager/nflog"
	"github.com/prometheus/alertmanager/notify"
	"github.com/prometheus/alertmanager/provider/mem"
	"github.com/prometheus/alertmanager/silence"
	"github.com/prometheus/alertmanager/template"
	"github.com/prometheus/alertmanager/timeinterval"
	client "github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"
)

// alertmanager gets Prometheus's alerts. It is wired as its program wires it, without a cluster.
type alertmanager struct {
	w        *twins
	alerts   *mem.Alerts
	silencer *silence.Silencer
	notified *nflog.Log
	outages  outages

	// Of the configuration in force; dispatcher is nil while it is stopped.
	sockets    sockets
	inhibitor  *inhibit.Inhibitor
	dispatcher *dispatch.Dispatcher
	running    sync.WaitGroup
}

func (w *twins) newAlertmanager() *alertmanager {
	const retention = 120 * time.Hour
	a, log, events := &alertmanager{w: w}, w.logger("alertmanager"), eventrecorder.NopRecorder()
	silences, err := silence.New(silence.Options{Retention: retention, Logger: log, Metrics: client.NewRegistry(), EventRecorder: events})
	w.must(err)
	a.silencer = silence.NewSilencer(silences, log, events)
	a.notified, err = nflog.New(nflog.Options{Retention: retention, Logger: log, Metrics: client.NewRegistry()})
	w.must(err)
	return a
}

func (a *alertmanager) put(alerts []model.Alert) {
	for _, one := range alerts {
		if delivered, err := a.alerts.Get(one.Fingerprint()); err == nil && !a.outages.has(one.Fingerprint()) {
			delivered.StartsAt = delivered.EndsAt // as if it had been collected: nothing merges with it
		}
		if err := a.alerts.Put(context.Background(), alert.New(one, time.Now(), false)); err != nil {
			a.w.t.Error(err)
		}
		merged, err := a.alerts.Get(one.Fingerprint())
		if err != nil {
			a.w.t.Error(err)
			continue
		}
		a.outages.keep(merged)
	}
}

// resume starts it with the alerts from before suspend.
func (a *alertmanager) resume() {
	_, err := a.notified.GC() // as when it loads the log from its file
	a.w.must(err)
	a.alerts, err = mem.NewAlerts(context.Background(), 30*time.Minute, 0, nil, a.w.logger("alertmanager"),
		eventrecorder.NopRecorder(), client.NewRegistry(), featurecontrol.NoopFlags{})
	a.w.must(err)
	a.w.must(a.alerts.Put(context.Background(), a.outages.restore()...))
	a.start()
}

func (a *alertmanager) suspend() {
	if a.dispatcher != nil {
		a.stop()
		a.alerts.Close()
	}
}

// start puts alertmanager.yml in force.
func (a *alertmanager) start() {
	w, log, events, registry := a.w, a.w.logger("alertmanager"), eventrecorder.NopRecorder(), client.NewRegistry()
	a.sockets = newSockets(w.prometheus.outside.network.Host("alertmanager", "127.0.0.2"))
	c, err := config.LoadFile("alertmanager.yml")
	w.must(err)
	templates, err := template.FromGlobs(c.Templates)
	w.must(err)
	templates.ExternalURL, err = url.Parse(externalURL + "/alertmanager")
	w.must(err)
	receivers := map[string][]notify.Integration{}
	for _, r := range c.Receivers {
		receivers[r.Name], err = receiver.BuildReceiverIntegrations(r, templates, log, commonconfig.WithDialContextFunc(dialer(a.sockets)))
		w.must(err)
	}
	intervals := timeinterval.NewIntervener(nil)
	inhibitor := inhibit.NewInhibitor(a.alerts, c.InhibitRules, log, events)
	stages := notify.NewPipelineBuilder(registry, featurecontrol.NoopFlags{}, events).
		New(receivers, func() time.Duration { return 0 }, inhibitor, a.silencer, intervals, a.notified, nil)
	timeout := func(d time.Duration) time.Duration { return max(d, notify.MinTimeout) }
	dispatcher := dispatch.NewDispatcher(a.alerts, dispatch.NewRoute(c.Route, nil), a.outages.before(stages), intervals, timeout, 30*time.Second, nil,
		log, events, dispatch.NewDispatcherMetrics(false, registry, featurecontrol.NoopFlags{}), templates)
	a.inhibitor, a.dispatcher = inhibitor, dispatcher
	a.running.Go(inhibitor.Run)
	inhibitor.WaitForLoading()
	a.running.Go(func() { dispatcher.Run(time.Now()) })
	dispatcher.WaitForLoading()
}

func (a *alertmanager) stop() {
	a.inhibitor.Stop()
	a.dispatcher.Stop()
	a.running.Wait()
	a.sockets.end()
	a.dispatcher = nil
}
