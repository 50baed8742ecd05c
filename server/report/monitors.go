package report

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

// monitor is an object of /api/v1/targets/monitors.
type monitor struct {
	Kind, Namespace, Name, Refusal string
	LastGoodInUse                  bool
	Rules                          int
	Jobs                           []struct {
		ScrapePool, Reason string
		Targets            int
	}
}

// monitors lists the ServiceMonitors, PodMonitors and PrometheusRules, and returns the names of their jobs.
// A monitor without targets is no fault, since workloads scale to zero.
func (l *line) monitors(ctx context.Context) (jobs map[string]bool) {
	var response struct {
		Data struct {
			Watches []struct{ Kind, State string }
			Objects []monitor
		}
	}
	// During a rolling upgrade the leader may lack the route.
	if err := l.get(ctx, "/api/v1/targets/monitors", &response); err != nil && !errors.Is(err, ErrNoRoute) {
		l.fail("the monitors", err)
	}
	data := response.Data
	if len(data.Watches) == 0 {
		return nil
	}
	jobs = map[string]bool{}
	var refused, lacking, working []health.Detail
	for _, o := range data.Objects {
		detail, lacks := o.describe()
		switch {
		case o.Refusal != "":
			refused = append(refused, detail)
		case lacks:
			lacking = append(lacking, detail)
		default:
			working = append(working, detail)
		}
		for _, job := range o.Jobs {
			jobs[job.ScrapePool] = true
		}
	}
	if len(refused) > 0 {
		l.say(health.Warning, "monitors-refused", "%s of Kubernetes refused", readable.Counted(len(refused), "object")).Details = refused
	}
	text := readable.Counted(len(lacking)+len(working), "object") + " of Kubernetes in force"
	if len(lacking) > 0 {
		text += ", " + readable.Count(len(lacking)) + " with missing targets"
	}
	l.fine("%s", text).Details = slices.Concat(lacking, working)
	var absent []string
	for _, w := range data.Watches {
		if w.State == "absent" {
			absent = append(absent, w.Kind)
		}
	}
	if len(absent) > 0 {
		l.fine("The cluster has no CRD for %s", strings.Join(absent, ", "))
	}
	return jobs
}

// describe says what an object gives, or why it does not. It reports whether an endpoint lacks targets.
func (o monitor) describe() (detail health.Detail, lacks bool) {
	var facts []string
	targets := 0
	for _, job := range o.Jobs {
		targets += job.Targets
		if job.Reason != "" && !slices.Contains(facts, job.Reason) {
			facts = append(facts, job.Reason)
		}
	}
	lacks = len(facts) > 0
	switch {
	case o.LastGoodInUse:
		facts = []string{"refused: " + o.Refusal, "its last good version stays"}
	case o.Refusal != "":
		facts = []string{"refused: " + o.Refusal}
	case o.Kind == "PrometheusRule":
		facts = []string{readable.Counted(o.Rules, "rule")}
	case targets > 0 || !lacks:
		facts = slices.Insert(facts, 0, readable.Counted(targets, "target"))
	}
	detail.Text = o.Kind + " " + o.Namespace + "/" + o.Name + ": " + strings.Join(facts, "; ")
	if len(o.Jobs) == 1 {
		detail.Link = "#/targets?job=" + url.QueryEscape(o.Jobs[0].ScrapePool)
	}
	return detail, lacks
}
