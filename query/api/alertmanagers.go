package api

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	rulestatus "github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// Alertmanagers says where alerts go.
type Alertmanagers struct {
	// Active are the URLs that get alerts, Dropped those that relabelling dropped.
	Active, Dropped []string
	// Embedded reports whether the server's own Alertmanager gets them too.
	Embedded bool
	// Relabel returns the labels with which a tenant's alert is sent, or none if it is dropped. It may be nil.
	Relabel func(series.TenantID, labels.Labels) labels.Labels
}

func (a *API) listAlertmanagers(_ context.Context, c *call) (answer, error) {
	var found Alertmanagers
	if a.deps.Alertmanagers != nil {
		found = a.deps.Alertmanagers()
	}
	if c.from.Tenant != series.DefaultTenant {
		found.Active, found.Dropped = nil, nil // addresses are the operator's, as targets are
	}
	return answer{data: text(func(dst []byte) []byte {
		o := openObject(dst)
		o.name("activeAlertmanagers")
		o.dst = appendList(o.dst, found.Active, appendAlertmanager)
		o.name("droppedAlertmanagers")
		o.dst = appendList(o.dst, found.Dropped, appendAlertmanager)
		if found.Embedded {
			o.name("embedded")
			o.dst = append(o.dst, "true"...)
		}
		return o.close()
	})}, nil
}

func appendAlertmanager(dst []byte, url *string) []byte {
	o := openObject(dst)
	o.text("url", *url)
	return o.close()
}

// addSentLabels sets the SentLabels of all alerts. It replaces the alerts of a rule by copies.
func (a *API) addSentLabels(tenant series.TenantID, groups []rulestatus.Group) {
	if a.deps.Alertmanagers == nil {
		return
	}
	relabel := a.deps.Alertmanagers().Relabel
	for _, g := range groups {
		for i, r := range g.Rules {
			if r.Alerting == nil || relabel == nil {
				continue
			}
			own := *r.Alerting
			own.Alerts = slices.Clone(own.Alerts)
			for k, alert := range own.Alerts {
				own.Alerts[k].SentLabels = new(relabel(tenant, alert.Labels))
			}
			g.Rules[i].Alerting = &own
		}
	}
}
