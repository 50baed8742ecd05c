package notify

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/notifier"

	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/tenant"
)

const (
	// QueueMax is the number of alerts that wait for one Alertmanager.
	QueueMax = 10_000
	// TenantLabel names the tenant in the alerts of all tenants but the default one.
	TenantLabel = "varve_tenant"
	// discoveryInterval is how long changes of the set of Alertmanagers are gathered.
	discoveryInterval = 250 * time.Millisecond
)

// Options tune a Notifier. The zero value works.
type Options struct {
	// ExternalLabels are added to alerts that lack them, until SetExternalLabels.
	ExternalLabels map[string]string
	// Confirm is called before each request, and an error cancels the request. A
	// cluster checks here that this node still leads.
	Confirm func(ctx context.Context) error
	// DiscoveryMetrics returns metrics that are shared with another user of Registerer.
	DiscoveryMetrics func() (*discovery.SDMetrics, error)

	// Losses gets what is not sent. It may be nil.
	Losses *delivery.Losses

	// Client replaces the clients that the configuration describes. It is for tests.
	Client *http.Client

	Log        *slog.Logger
	Registerer prometheus.Registerer
}

func (o Options) withDefaults() Options {
	if o.Confirm == nil {
		o.Confirm = func(context.Context) error { return nil }
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	if o.DiscoveryMetrics == nil {
		o.DiscoveryMetrics = func() (*discovery.SDMetrics, error) { return discovery.CreateAndRegisterSDMetrics(o.Registerer) }
	}
	return o
}

// Notifier sends alerts while Run runs.
type Notifier struct {
	options  Options
	config   atomic.Pointer[config.AlertingConfig]
	session  atomic.Pointer[session] // nil until a configuration names an Alertmanager
	external atomic.Pointer[map[string]string]
	wake     chan struct{}
	dropped  prometheus.Counter

	applyMu sync.Mutex // held while the session starts, changes or stops
	running bool

	mu           sync.Mutex
	waiting      []*notifier.Alert // not yet in the queues of the Alertmanagers
	waitingSince time.Time
}

// New returns a Notifier that starts with c.
func New(c config.AlertingConfig, o Options) *Notifier {
	n := &Notifier{options: o.withDefaults(), wake: make(chan struct{}, 1), dropped: prometheus.NewCounter(prometheus.CounterOpts{
		Name: "varve_notify_dropped_alerts_total", Help: "Alerts dropped while they waited for an Alertmanager to be discovered.",
	})}
	n.options.Registerer.MustRegister(n.dropped)
	n.config.Store(&c)
	n.SetExternalLabels(o.ExternalLabels)
	return n
}

// Run sends alerts until ctx ends, then gives the queues a moment to drain. It must be
// called once.
func (n *Notifier) Run(ctx context.Context) error {
	defer n.stop()
	if err := n.start(); err != nil {
		return err
	}
	var retry <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-n.wake:
		case <-retry:
		}
		if retry = nil; !n.forward() {
			retry = time.After(discoveryInterval)
		}
	}
	return nil
}

func (n *Notifier) start() error {
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	n.running = true
	return n.applyLocked(*n.config.Load())
}

func (n *Notifier) stop() {
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	n.running = false
	if s := n.session.Load(); s != nil {
		s.stop()
	}
}

// forward moves waiting alerts to the queues. It returns false while no Alertmanager
// is found.
func (n *Notifier) forward() bool {
	s := n.session.Load()
	if s == nil || n.configured() && len(s.sender.Alertmanagers()) == 0 {
		return false
	}
	n.mu.Lock()
	alerts := n.waiting
	n.waiting = nil
	n.waitingSince = time.Time{}
	n.mu.Unlock()
	s.sender.Send(alerts...)
	return true
}

func (n *Notifier) configured() bool { return len(n.config.Load().AlertmanagerConfigs) > 0 }

// Apply puts c in force. Sets of Alertmanagers that it does not change keep their queues.
func (n *Notifier) Apply(c config.AlertingConfig) error {
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	return n.applyLocked(c)
}

func (n *Notifier) applyLocked(c config.AlertingConfig) (err error) {
	s := n.session.Load()
	if n.running && s == nil && len(c.AlertmanagerConfigs) > 0 {
		if s, err = startSession(n.options); err != nil {
			return fmt.Errorf("start the discovery of Alertmanagers: %w", err)
		}
		n.session.Store(s)
	}
	if n.running && s != nil {
		if err := s.apply(c.AlertmanagerConfigs); err != nil {
			return fmt.Errorf("apply the section alerting: %w", err)
		}
	}
	n.config.Store(&c)
	return nil
}

// SetExternalLabels replaces the external labels. The caller must not change the map afterwards.
func (n *Notifier) SetExternalLabels(external map[string]string) { n.external.Store(&external) }

// Relabel returns copies of alerts as Alertmanagers get them. It adds the external
// labels, and TenantLabel unless tenant is empty. Then it applies alert_relabel_configs.
func (n *Notifier) Relabel(tenant string, alerts []*notifier.Alert) []*notifier.Alert {
	rules, external := n.config.Load().AlertRelabelConfigs, *n.external.Load()
	kept := make([]*notifier.Alert, 0, len(alerts))
	builder := labels.NewBuilder(labels.EmptyLabels())
	for _, alert := range alerts {
		builder.Reset(alert.Labels)
		for name, value := range external {
			if alert.Labels.Get(name) == "" {
				builder.Set(name, value)
			}
		}
		if tenant != "" {
			builder.Set(TenantLabel, tenant)
		}
		if relabel.ProcessBuilder(builder, rules...) {
			changed := *alert
			changed.Labels = builder.Labels()
			kept = append(kept, &changed)
		}
	}
	return kept
}

// Send queues alerts that Relabel returned.
func (n *Notifier) Send(alerts []*notifier.Alert) {
	if len(alerts) == 0 || !n.configured() {
		return
	}
	n.mu.Lock()
	if len(n.waiting) == 0 {
		n.waitingSince = time.Now().UTC()
	}
	n.waiting = append(n.waiting, alerts...)
	if over := len(n.waiting) - QueueMax; over > 0 {
		n.waiting = slices.Delete(n.waiting, 0, over)
		n.dropped.Add(float64(over))
		n.options.Losses.Note(tenant.Default, delivery.Dropped, over, "too many alerts waited for an external Alertmanager")
	}
	n.mu.Unlock()
	sleep.Wake(n.wake)
}

// Alertmanagers returns the sorted URLs that get alerts, and those that relabelling dropped.
func (n *Notifier) Alertmanagers() (active, dropped []string) {
	s := n.session.Load()
	if s == nil {
		return nil, nil
	}
	return sortedURLs(s.sender.Alertmanagers()), sortedURLs(s.sender.DroppedAlertmanagers())
}

// Failing reports whether a request has failed, and no Alertmanager has accepted one shortly before or since.
func (n *Notifier) Failing() bool {
	s := n.session.Load()
	return s != nil && time.Duration(s.failed.Load()-s.accepted.Load()) > failingAfter
}

func sortedURLs(urls []*url.URL) (list []string) {
	for _, u := range urls {
		list = append(list, u.String())
	}
	slices.Sort(list)
	return list
}
