package main

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/transfer/keys"
)

// firingAlert is an alert of the server's rules, or one that its Alertmanager holds.
type firingAlert struct {
	Labels model.LabelSet
	State  string                 // of a rule's alert
	Status struct{ State string } // of the Alertmanager's
}

func (a firingAlert) health() health {
	switch a.Labels["severity"] {
	case "none": // such as Watchdog, which always fires
		return healthOK
	case "info", "warning":
		return healthWarning
	}
	return healthProblem
}

func (f *fact) alerts(ctx context.Context) {
	var data struct {
		Groups []struct {
			Rules []struct {
				Name, Type, Health, LastError string
				Alerts                        []firingAlert
			}
		}
	}
	if !f.read(ctx, "the rules", "rules", &data) {
		return
	}
	var own, held []firingAlert
	var failing []string
	rules, pending, waiting := 0, 0, 0
	for _, group := range data.Groups {
		for _, rule := range group.Rules {
			if rule.Type == "alerting" {
				rules++
			}
			if rule.Health == "err" {
				failing = append(failing, "rule "+rule.Name+": "+rule.LastError)
			} else if rule.Health == "unknown" && rule.Type == "alerting" {
				waiting++
			}
			firing := slices.DeleteFunc(slices.Clone(rule.Alerts), func(a firingAlert) bool { return a.State != "firing" })
			own = append(own, firing...)
			pending += len(rule.Alerts) - len(firing)
		}
	}
	err := f.client.Call(ctx, http.MethodGet, "/alertmanager/api/v2/alerts", nil, &held)
	f.sayFiring(mergeAlerts(own, held), rules)
	if pending > 0 {
		f.add(healthOK, "%s pending", readable.Count(pending))
	}
	if waiting > 0 {
		f.add(healthUnknown, "%s not evaluated yet", readable.Counted(waiting, "rule"))
	}
	if len(failing) > 0 {
		f.add(healthWarning, "%s cannot be evaluated", readable.Counted(len(failing), "rule"))
		f.Details = append(f.Details, failing...)
	}
	if refusal, ok := errors.AsType[*keys.Refusal](err); err != nil && (!ok || refusal.Status != http.StatusNotFound) {
		f.fail("the Alertmanager", err)
	}
}

// mergeAlerts returns what the Alertmanager holds, and the alerts of rules that it lacks.
// Its copy of an alert may have external labels too.
func mergeAlerts(own, held []firingAlert) []firingAlert {
	shapes := map[string][]model.LabelName{}
	for _, a := range own {
		var shape strings.Builder
		names := slices.Sorted(maps.Keys(a.Labels))
		for _, name := range names {
			shape.WriteString(string(name) + "\x00")
		}
		shapes[shape.String()] = names
	}
	sent := map[string]bool{}
	for _, a := range held {
		for _, names := range shapes {
			part := model.LabelSet{}
			for _, name := range names {
				part[name] = a.Labels[name]
			}
			sent[part.String()] = true
		}
	}
	return append(held, slices.DeleteFunc(own, func(a firingAlert) bool { return sent[a.Labels.String()] })...)
}

// sayFiring counts the alerts, and lists them by name with the worst first.
func (f *fact) sayFiring(all []firingAlert, rules int) {
	active := slices.DeleteFunc(slices.Clone(all), func(a firingAlert) bool { return a.Status.State == "suppressed" })
	title := func(a firingAlert) string {
		return strings.TrimSuffix(string(a.Labels[model.AlertNameLabel]+", "+a.Labels["severity"]), ", ")
	}
	slices.SortFunc(active, func(a, b firingAlert) int {
		return cmp.Or(cmp.Compare(b.health(), a.health()), cmp.Compare(title(a), title(b)))
	})
	switch {
	case len(active) > 0:
		f.add(active[0].health(), "%s firing", readable.Counted(len(active), "alert"))
	case len(all) > 0:
		f.add(healthWarning, "%s firing, all silenced or inhibited", readable.Counted(len(all), "alert"))
		return
	case rules == 0:
		f.add(healthOff, "The server has no alerting rules")
	default:
		f.add(healthOK, "No alert firing, of %s", readable.Counted(rules, "rule"))
	}
	if muted := len(all) - len(active); muted > 0 {
		f.add(healthOK, "%s more silenced or inhibited", readable.Count(muted))
	}
	for len(active) > 0 {
		n := 1
		for n < len(active) && title(active[n]) == title(active[0]) {
			n++
		}
		where := string(cmp.Or(active[0].Labels[model.InstanceLabel], active[0].Labels[model.JobLabel]))
		if n > 1 {
			where = readable.Counted(n, "alert")
		}
		f.Details = append(f.Details, strings.TrimSuffix(title(active[0])+": "+where, ": "))
		active = active[n:]
	}
}
