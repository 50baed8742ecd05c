package report

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

// rulesLagMax is the lag of a group with catch_up that a restart does not explain.
const rulesLagMax = 10 * time.Minute

// firingAlert is an alert of the server's rules, or one that its Alertmanager holds.
type firingAlert struct {
	Labels      model.LabelSet
	Annotations struct{ Summary string }
	State       string                 // of a rule's alert
	Status      struct{ State string } // of the Alertmanager's
}

func (a firingAlert) severity() health.Severity {
	switch label := a.Labels["severity"]; {
	case label == "none", label == "" && a.Labels[model.AlertNameLabel] == "Watchdog": // It always fires.
		return health.OK
	case label == "info", label == "warning":
		return health.Warning
	}
	return health.Problem
}

// listedRules is what the report reads of /api/v1/rules.
type listedRules struct {
	SourceErrors []sourceError
	Groups       []struct {
		Name, Waiting string
		Lag, Interval float64
		Rules         []struct {
			Name, Type, Health, LastError string
			Series                        int
			Alerts                        []firingAlert
		}
	}
}

// sourceError is a broken rule file. If it is Partial, its other rules run.
type sourceError struct {
	File, Error string
	Partial     bool
}

func (l *line) alerts(ctx context.Context) {
	var data listedRules
	if !l.read(ctx, "the rules", "rules", &data) {
		return
	}
	var own, held []firingAlert
	var failing, behind []string
	rules, pending, waiting := 0, 0, 0
	unevaluated := health.OK
	for _, group := range data.Groups {
		if group.Lag > rulesLagMax.Seconds() {
			why := cmp.Or(group.Waiting, "it is catching up")
			behind = append(behind, fmt.Sprintf("group %s lags by %.0f min: %s", group.Name, group.Lag/60, why))
		}
		for _, rule := range group.Rules {
			if rule.Type == "alerting" {
				rules++
			}
			if rule.Name == silentTargets && rule.Series > 0 {
				l.saySilent(rule.Series)
			}
			if rule.Health == "err" {
				failing = append(failing, "rule "+rule.Name+": "+rule.LastError)
			} else if rule.Health == "unknown" && rule.Type == "alerting" {
				waiting++
				if group.Interval <= awaitedMax.Seconds() {
					unevaluated = health.Unknown
				}
			}
			firing := slices.DeleteFunc(slices.Clone(rule.Alerts), func(a firingAlert) bool { return a.State != "firing" })
			if rule.Name == disappearedHosts {
				l.sayDisappeared(firing)
			}
			own = append(own, firing...)
			pending += len(rule.Alerts) - len(firing)
		}
	}
	err := l.get(ctx, "/alertmanager/api/v2/alerts", &held)
	l.sayFiring(mergeAlerts(own, held), rules)
	if pending > 0 {
		l.fine("%s pending", readable.Count(pending))
	}
	if waiting > 0 {
		l.say(unevaluated, "too-early", "%s not evaluated yet", readable.Counted(waiting, "rule")).Figure = "None known"
	}
	if len(failing) > 0 {
		l.say(health.Warning, "rules-fail", "%s cannot be evaluated", readable.Counted(len(failing), "rule")).Details = details(failing...)
	}
	if len(behind) > 0 {
		l.say(health.Warning, "rules-lag", "%s far behind", readable.Counted(len(behind), "rule group")).Details = details(behind...)
	}
	failure := "cannot be loaded"
	if slices.ContainsFunc(data.SourceErrors, func(e sourceError) bool { return e.Partial }) {
		failure += " in full"
	}
	for _, broken := range data.SourceErrors {
		f := l.say(health.Warning, "rules-fail", "%s %s", readable.Counted(len(data.SourceErrors), "rule file"), failure)
		f.Details = details(broken.File + ": " + broken.Error)
		f.Link = "#/rules"
	}
	if err != nil && !errors.Is(err, ErrNoRoute) {
		l.fail("the Alertmanager", err)
	}
}

// silentTargets is a recording of rules/definition/targets.yml. The list of targets has only those that the server scrapes.
const silentTargets = "builtin:target_silent"

func (l *line) saySilent(targets int) {
	f := l.say(health.Problem, "targets-down", "Agents have stopped sending the samples of %s", readable.Counted(targets, "target"))
	f.Part, f.Link = "targets", "#/views?builtin=services"
	f.Figure, f.Advice = readable.Count(targets)+" silent", adviceSilent
}

// disappearedHosts is an alert of rules/definition/targets.yml.
const disappearedHosts = "HostDisappeared"

// sayDisappeared names each host, where the list of firing alerts would only count them.
func (l *line) sayDisappeared(firing []firingAlert) {
	var names []string
	for _, a := range firing {
		if a.Labels["builtin"] != "hosts" { // A user's own alert may have the same name.
			continue
		}
		name := string(a.Labels[model.InstanceLabel])
		if host := string(a.Labels["host"]); host != "" && host != name {
			name += " (" + host + ")"
		}
		names = append(names, fmt.Sprintf("%s of the agent %s", name, a.Labels["agent"]))
	}
	if len(names) == 0 {
		return
	}
	slices.Sort(names)
	f := l.say(health.Warning, "hosts-disappeared", "%s stopped sending under an agent's name that goes on: "+
		"either removed, or dead while other senders share that name", readable.Counted(len(names), "host"))
	f.Part, f.Link = "targets", search("alerts?", disappearedHosts)
	f.Figure, f.Details = readable.Count(len(names))+" disappeared", details(names...)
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
func (l *line) sayFiring(all []firingAlert, rules int) {
	active := slices.DeleteFunc(slices.Clone(all), func(a firingAlert) bool { return a.Status.State == "suppressed" })
	slices.SortFunc(active, func(a, b firingAlert) int {
		return cmp.Or(cmp.Compare(b.severity(), a.severity()), cmp.Compare(title(a), title(b)))
	})
	switch {
	case len(active) > 0:
		f := l.say(active[0].severity(), "firing", "%s firing", readable.Counted(len(active), "alert"))
		f.Figure = readable.Count(len(active)) + " firing"
		f.Details = listAlerts(active)
	case len(all) > 0:
		f := l.say(health.Warning, "firing", "%s firing, all silenced or inhibited", readable.Counted(len(all), "alert"))
		f.Figure = readable.Count(len(all)) + " firing"
		f.Advice = adviceSilenced
		return
	case rules == 0:
		l.off("No rules", l.owner()+" has no alerting rules")
	default:
		l.fine("No alert firing, of %s", readable.Counted(rules, "rule")).Figure = "None firing"
	}
	if muted := len(all) - len(active); muted > 0 {
		l.fine("%s more silenced or inhibited", readable.Count(muted))
	}
}

func title(a firingAlert) string {
	return strings.TrimSuffix(string(a.Labels[model.AlertNameLabel]+", "+a.Labels["severity"]), ", ")
}

// listAlerts returns a detail for each run of alerts with one title.
func listAlerts(active []firingAlert) (list []health.Detail) {
	for len(active) > 0 {
		n := 1
		for n < len(active) && title(active[n]) == title(active[0]) {
			n++
		}
		where := string(cmp.Or(active[0].Labels[model.InstanceLabel], active[0].Labels[model.JobLabel]))
		if n > 1 {
			where = readable.Counted(n, "alert")
		}
		text := strings.TrimSuffix(title(active[0])+": "+where, ": ")
		if summary := active[0].Annotations.Summary; summary != "" {
			text += fmt.Sprintf(" (%.200s)", summary)
		}
		list = append(list, health.Detail{Text: text, Link: search("alerts?", string(active[0].Labels[model.AlertNameLabel]))})
		active = active[n:]
	}
	return list
}
