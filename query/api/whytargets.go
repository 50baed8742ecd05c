package api

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/varve-db/varve/query/why"
)

const (
	// namedTargetsTimeout leaves an explanation the time to go on without the targets.
	namedTargetsTimeout = 2 * time.Second
	// droppedTriedMax bounds the dropped targets that are relabelled for one job and one value of a selector.
	droppedTriedMax = 200
)

// namedTargets describes the targets that a selector names. In a cluster only the leaders know them.
func (a *API) namedTargets(ctx context.Context, selector string) (all why.Targets, warnings annotations.Annotations) {
	ctx, cancel := context.WithTimeout(ctx, namedTargetsTimeout)
	defer cancel()
	var shares []share
	var err error
	if a.deps.Leaders == nil {
		all, err = a.ownNamedTargets(ctx, selector)
	} else {
		shares, warnings, err = a.gather(ctx, shareRequest{Named: selector})
	}
	if err != nil {
		warnings.Add(fmt.Errorf("the targets were not checked: %w", err))
	}
	for _, s := range shares {
		if s.Named != nil {
			all.Merge(*s.Named)
		}
	}
	if len(warnings) > 0 && all.Down == 0 { // The missing leader may scrape the target.
		return why.Targets{}, warnings
	}
	return all, warnings
}

// requestInError is the start of an HTTP client's error. Its URL may have a secret.
var requestInError = regexp.MustCompile(`Get "(?:[^"\\]|\\.)*": `)

func (a *API) ownNamedTargets(ctx context.Context, selector string) (all why.Targets, err error) {
	ms, err := a.targetMatchers(familyFilter{Target: selector})
	if err != nil {
		return all, err
	}
	hasTargets := map[string]bool{}
	for _, t := range a.deps.Scraping.Active() {
		hasTargets[t.Pool] = true
		switch n := naming(ms, t.Labels); {
		case ctx.Err() != nil:
			return why.Targets{}, ctx.Err()
		case n == 0:
		case t.Health == "down":
			reason := requestInError.ReplaceAllString(t.LastError, "")
			all.Merge(why.Targets{Matchers: n, Down: 1, Job: t.Pool, Instance: t.Labels.Get(model.InstanceLabel), Error: reason})
		default:
			all.Merge(why.Targets{Matchers: n, Up: 1})
		}
	}
	for _, job := range a.deps.Scraping.Jobs() {
		if all.Matchers > 0 || all.Rule > 0 {
			break
		}
		all.Merge(namedDropped(ctx, job, ms))
		// With shards, another leader may have all targets of a job.
		if !a.sharded() && !hasTargets[job.Name] && job.Dropped == 0 && naming(ms, labels.FromStrings(model.JobLabel, job.Name)) > 0 {
			all.Merge(why.Targets{Job: job.Name})
		}
	}
	return all, ctx.Err()
}

// naming counts the matchers that demand a label of a target. It is 0 if a matcher rejects the target.
// A label that the target lacks may come from its series.
func naming(ms []*labels.Matcher, target labels.Labels) (n int) {
	for _, m := range ms {
		switch value := target.Get(m.Name); {
		case value == "":
		case !m.Matches(value):
			return 0
		case !m.Matches(""):
			n++
		}
	}
	return n
}

// namedDropped returns a dropped target of a job that the matchers would name if it were kept.
func namedDropped(ctx context.Context, job Job, ms []*labels.Matcher) why.Targets {
	searches := [][]string{nil}
	for _, m := range ms {
		if m.Type == labels.MatchEqual && job.Kept > droppedTriedMax && len(searches) < searchWordsMax {
			searches = append(searches, []string{m.Value})
		}
	}
	for _, words := range searches {
		if job.Kept == 0 || ctx.Err() != nil {
			break
		}
		found, _ := job.Find(words, 0, droppedTriedMax)
		for _, discovered := range found {
			if set := labelsIfKept(job.Rules, discovered); naming(ms, set) > 0 {
				return droppedBy(job, discovered, set.Get(model.InstanceLabel))
			}
		}
	}
	return why.Targets{}
}

// labelsIfKept relabels a target, and goes on after a rule that drops it.
func labelsIfKept(rules []*relabel.Config, discovered labels.Labels) labels.Labels {
	builder := labels.NewBuilder(discovered)
	for _, rule := range rules {
		relabel.ProcessBuilder(builder, rule)
	}
	if builder.Get(model.InstanceLabel) == "" {
		builder.Set(model.InstanceLabel, builder.Get(model.AddressLabel))
	}
	return builder.Labels()
}

// droppedBy describes the rule that drops a target which Job.Find has returned.
func droppedBy(job Job, discovered labels.Labels, instance string) why.Targets {
	d := describeDropped(job.Rules, discovered)
	rule := job.Rules[d.Rule-1]
	t := why.Targets{Job: job.Name, Instance: instance, Rule: d.Rule, Action: string(rule.Action)}
	maybeSecret := func(name model.LabelName) bool { return strings.HasPrefix(string(name), model.ParamLabelPrefix) }
	if len(rule.SourceLabels) == 0 || slices.ContainsFunc(rule.SourceLabels, maybeSecret) {
		return t
	}
	if rule.Action == relabel.Keep || rule.Action == relabel.Drop {
		t.Action += fmt.Sprintf(" %q", rule.Regex.String())
	} else {
		t.Action += " " + rule.TargetLabel
	}
	t.Input = fmt.Sprintf("%s=%q", rule.SourceLabels, d.Value)
	return t
}
