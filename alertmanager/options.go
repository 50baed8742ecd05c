package alertmanager

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/notify/delivery"
	"github.com/varve-db/varve/series"
)

// Options tune a Service. The zero value works.
type Options struct {
	// ExternalURL is the base of the links in notifications.
	ExternalURL *url.URL
	// Retention is how long expired silences and log entries stay; default 5 days.
	Retention time.Duration
	// AlertsMax and SilencesMax bound each tenant; defaults 50,000 and 10,000.
	AlertsMax, SilencesMax int
	// Memory is charged for the alerts, and bounds them too. It may be nil.
	Memory *memory.Use

	// TenantLabel is set to TenantName in the alerts of all tenants but the default one.
	// The defaults are "tenant" and the tenant's number.
	TenantLabel model.LabelName
	TenantName  func(series.TenantID) string

	// Group says while this node notifies. The default is always.
	Group lead.Group
	// Confirm is called before each attempt to notify. After an error the attempt waits.
	Confirm func(ctx context.Context) error

	// Losses gets what is not notified. It may be nil.
	Losses *delivery.Losses

	// HTTP changes the clients of receivers, for example how they dial.
	HTTP       []commonconfig.HTTPClientOption
	Log        *slog.Logger
	Registerer prometheus.Registerer

	// deputy says that the ends of firing alerts include heldFor.
	deputy bool
	// leaderless says that the Service belongs to a Leaderless.
	leaderless bool
	// lacks returns a note for each notification about state that is missing. It may be nil.
	lacks func() string
	// gained is gainedSince, unless a test steps the clock.
	gained func(time.Time) time.Duration
}

func (o Options) withDefaults() Options {
	if o.gained == nil {
		o.gained = gainedSince
	}
	o.ExternalURL = cmp.Or(o.ExternalURL, &url.URL{})
	o.Retention = cmp.Or(o.Retention, 5*24*time.Hour)
	o.AlertsMax, o.SilencesMax = cmp.Or(o.AlertsMax, 50_000), cmp.Or(o.SilencesMax, 10_000)
	o.TenantLabel = cmp.Or(o.TenantLabel, "tenant")
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.TenantName == nil {
		o.TenantName = func(id series.TenantID) string { return fmt.Sprint(uint32(id)) }
	}
	if o.Group == nil {
		o.Group = lead.Alone
	}
	if o.Confirm == nil {
		o.Confirm = func(context.Context) error { return nil }
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	return o
}
