package delivery

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/internal/terminal"
	"github.com/varve-db/varve/tenant"
)

const (
	// problemAfter is how long a destination may only fail before that is a problem.
	problemAfter = 5 * time.Minute
	// A failure that no attempt follows stays a warning for so long. A test can end that of a receiver.
	receiverWarningMax = 24 * time.Hour
	externalWarningMax = time.Hour
)

// Findings judges the part notifications. Only a leader notifies, so other nodes have only their losses.
func (b *Board) Findings(context.Context) []health.Finding {
	if b.Group.View().OwnTerm() == 0 {
		return b.Losses.Findings()
	}
	var all []health.Finding
	if b.Embedded != nil {
		all = judgeReceivers(b.Embedded.Receivers())
	} else if b.Deputy != nil {
		if receivers := b.Deputy(); len(receivers) > 0 {
			all = judgeReceivers(receivers)
		}
	}
	alerting := slices.Sorted(maps.Keys(b.Alerting()))
	if external := b.External(); external.Configured {
		all = append(all, judgeExternal(external, alerting)...)
	} else if b.Embedded == nil && b.Deputy == nil {
		if b.Unheard() && !slices.Contains(alerting, tenant.Default) {
			alerting = append(alerting, tenant.Default)
		}
		for _, name := range alerting {
			all = append(all, health.Finding{
				Kind: "no-alertmanager", Severity: health.Warning, Tenant: name, Figure: "No Alertmanager",
				Text:   "Alerting rules" + ofTenant(name) + " notify nobody, because no Alertmanager is configured.",
				Advice: "Set alertmanager.config.file, or name an Alertmanager in the section alerting.",
			})
		}
	}
	for i := range all {
		all[i].Part = "notifications"
		all[i].Link = "#/alerts"
	}
	return append(all, b.Losses.Findings()...)
}

func ofTenant(name string) string {
	if name == tenant.Default {
		return ""
	}
	return " of the tenant " + name
}

func judgeReceivers(byTenant map[string][]Receiver) (all []health.Finding) {
	if len(byTenant) == 0 {
		return []health.Finding{{
			Kind: "alertmanager-stopped", Severity: health.Unknown, Text: "The embedded Alertmanager has not started.",
			Advice: "If that lasts, look for the cause in the leader's log.",
		}}
	}
	for _, name := range slices.Sorted(maps.Keys(byTenant)) {
		for _, r := range byTenant[name] {
			f := judge("Receiver "+r.Name+ofTenant(name), r.Integrations, r.Interval, receiverWarningMax)
			if f.Severity == health.OK {
				continue
			}
			f.Kind = "receiver-fails"
			f.Tenant = name
			f.Advice = "Check the receiver and its settings, then run varve status --test-receiver=" + terminal.ShellWord(r.Name) + "."
			all = append(all, f)
		}
	}
	if len(all) > 0 {
		return all
	}
	return []health.Finding{{Kind: "receivers", Severity: health.OK, Figure: "None failing", Text: "No failing receivers."}}
}

// judgeExternal tells the tenants with alerting rules of a problem too, without the addresses.
func judgeExternal(e External, alerting []string) []health.Finding {
	var ways []Integration
	for _, a := range e.Found {
		if u, err := url.Parse(a.URL); err == nil {
			ways = append(ways, Integration{u.Host, a.State})
		}
	}
	f := judge("Delivery to external Alertmanagers", ways, 0, externalWarningMax)
	switch {
	case len(ways) == 0:
		f = health.Finding{
			Kind: "alertmanager-not-found", Severity: health.Warning, Figure: "No Alertmanager", Since: e.Waiting,
			Text: "Discovery finds no external Alertmanager.", Advice: "Check the section alerting and /api/v1/alertmanagers.",
		}
		if !e.Waiting.IsZero() && time.Since(e.Waiting).Abs() >= problemAfter {
			f.Severity = health.Problem
		}
	case f.Severity == health.OK:
		f.Kind = "alertmanagers"
		f.Figure = readable.Counted(len(ways), "Alertmanager")
		f.Text = "Alerts go to " + readable.Counted(len(ways), "external Alertmanager") + "."
	default:
		f.Kind = "alertmanager-fails"
		f.Advice = "Check that the Alertmanagers run, and that the section alerting has their addresses and credentials."
	}
	all := []health.Finding{f}
	for _, name := range alerting {
		if f.Severity == health.Problem && name != tenant.Default {
			all = append(all, health.Finding{
				Kind: f.Kind, Severity: f.Severity, Tenant: name, Since: f.Since, Figure: f.Figure, Advice: f.Advice,
				Text: "Alerts" + ofTenant(name) + " reach no external Alertmanager.",
			})
		}
	}
	return all
}

// judge grades the ways to one destination. It is a problem only if all of them keep failing.
func judge(subject string, ways []Integration, interval, warningMax time.Duration) health.Finding {
	failed := slices.DeleteFunc(slices.Clone(ways), func(w Integration) bool { return !w.failedWithin(interval + warningMax) })
	if len(failed) == 0 {
		return health.Finding{Severity: health.OK}
	}
	last := slices.MaxFunc(failed, func(a, b Integration) int { return a.FailingSince.Compare(b.FailingSince) })
	f := health.Finding{Severity: health.Warning, Since: last.FailingSince, Figure: "Failing"}
	how := "fails"
	switch age := time.Since(f.Since); {
	case !slices.ContainsFunc(failed, func(w Integration) bool { return w.failing(interval) }):
		how = "failed at the last attempt"
	case len(failed) < len(ways):
		how = "fails in part"
	case age >= problemAfter:
		f.Severity = health.Problem
		how = "has failed for " + readable.Age(age.Seconds())
	}
	f.Text = fmt.Sprintf("%s %s: %s.", subject, how, last.Error)
	if len(ways) > 1 {
		for _, w := range failed {
			f.Details = append(f.Details, health.Detail{Text: w.Name + ": " + w.Error})
		}
	}
	return f
}
