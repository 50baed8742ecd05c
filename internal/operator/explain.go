package operator

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/scrape"
)

// Explain returns the first step after which the job has no target left, as a sentence. It returns "" if the job
// has a target. groups is all that the job's discoveries found, with the groups that have no targets.
func (j *Job) Explain(groups []*targetgroup.Group) string {
	var (
		builder = labels.NewBuilder(labels.EmptyLabels())
		admit   = j.Guard(groups)
		// last is the latest step that dropped a target, and dropped has the targets that got so far.
		last    = -1
		dropped []labels.Labels
		// faults are the errors of the targets that passed all steps.
		faults []string
	)
	for _, group := range groups {
		if group == nil {
			continue
		}
		for _, own := range group.Targets {
			scrape.PopulateDiscoveredLabels(builder, j.Config, own, group.Labels)
			discovered := builder.Labels()
			at := slices.IndexFunc(j.steps, func(s step) bool { return !relabel.ProcessBuilder(builder, s.rule) })
			switch {
			case at < 0:
				target, err := scrape.PopulateLabels(builder, j.Config, own, group.Labels)
				if err == nil {
					err = admit(target)
				}
				if err == nil {
					return ""
				}
				faults = append(faults, err.Error())
			case at > last:
				last = at
				dropped = []labels.Labels{discovered}
			case at == last:
				dropped = append(dropped, discovered)
			}
		}
	}
	if len(faults) > 0 {
		return slices.Min(faults) // The order of groups changes, and the sentence should not.
	}
	if last >= 0 && !j.steps[last].selects {
		return j.steps[last].why(dropped)
	}
	return j.explainSelection(groups, last)
}

// explainSelection explains a job whose selector keeps no target. last is the latest step that dropped one, or -1.
func (j *Job) explainSelection(groups []*targetgroup.Group, last int) string {
	builder := labels.NewBuilder(labels.EmptyLabels())
	var idle []string
	for _, group := range groups {
		if group == nil || len(group.Targets) > 0 || group.Labels[metaService] == "" {
			continue
		}
		scrape.PopulateDiscoveredLabels(builder, j.Config, model.LabelSet{}, group.Labels)
		at := slices.IndexFunc(j.steps, func(s step) bool { return s.selects && !relabel.ProcessBuilder(builder, s.rule) })
		if at < 0 {
			idle = append(idle, string(group.Labels[metaService]))
		}
		last = max(last, at)
	}
	if len(idle) > 0 {
		return fmt.Sprintf("the Service %s has no pods", quote(slices.Min(idle)))
	}
	if first := j.steps[max(last, 0)]; first.selects {
		return first.why(nil)
	}
	return noneSelected(j.Discoveries, nil)
}

// noneSelected says that nothing matches all terms of a selector.
func noneSelected(discoveries []Discovery, terms []string) string {
	// Discovery tells nothing about a pod that has no IP address yet.
	subject := "running pod"
	if discoveries[0].Role == roleSlice {
		subject = "Service"
	}
	var namespaces []string
	for _, d := range discoveries {
		namespaces = append(namespaces, d.Namespace)
	}
	place := cmp.Or(listNames(namespaces), "any namespace")
	switch {
	case len(terms) == 0:
		return fmt.Sprintf("there is no %s in %s", subject, place)
	case len(terms) == 1 && strings.Contains(terms[0], "="):
		return fmt.Sprintf("no %s in %s has the label %s", subject, place, quote(terms[0]))
	}
	return fmt.Sprintf("no %s in %s matches %s", subject, place, quote(strings.Join(terms, ",")))
}

// lacksPort returns the sentence for a port that no target has in the label source. It describes one Service or pod.
func lacksPort(source, port string) func([]labels.Labels) string {
	return func(dropped []labels.Labels) string {
		owner, sentence := metaPod, "the pod %s has no port %s; "
		if source == metaServicePort {
			owner, sentence = metaService, "the Service %s has no port %s; "
		} else if dropped[0].Has(metaService) {
			owner, sentence = metaService, "the pods of the Service %s declare no port %s; "
		}
		first := slices.MinFunc(dropped, func(a, b labels.Labels) int { return cmp.Compare(a.Get(owner), b.Get(owner)) })
		name := first.Get(owner)
		var ports []string
		for _, target := range dropped {
			if target.Get(owner) == name {
				ports = append(ports, target.Get(source))
			}
		}
		has := "it has "
		if owner == metaService && source != metaServicePort {
			has = "they have "
		}
		none := "no port with a name"
		if source == metaPodPortNumber {
			none = "none"
		}
		return fmt.Sprintf(sentence, quote(name), quote(port)) + has + cmp.Or(listNames(ports), none)
	}
}

func allFinished([]labels.Labels) string { return "all selected pods have finished" }

// droppedByOwnRule returns the sentence for rule i of relabelings.
func droppedByOwnRule(i int) func([]labels.Labels) string {
	return func(dropped []labels.Labels) string {
		if len(dropped) == 1 {
			return fmt.Sprintf("`relabelings` rule %d drops the only target", i+1)
		}
		return fmt.Sprintf("`relabelings` rule %d drops all %d targets", i+1, len(dropped))
	}
}

// listedMax bounds the names in a sentence.
const listedMax = 10

// listNames quotes the different names that are not empty, in order.
func listNames(names []string) string {
	var quoted []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name != "" {
			quoted = append(quoted, quote(name))
		}
	}
	if len(quoted) > listedMax {
		return fmt.Sprintf("%s and %d more", strings.Join(quoted[:listedMax], ", "), len(quoted)-listedMax)
	}
	return strings.Join(quoted, ", ")
}
