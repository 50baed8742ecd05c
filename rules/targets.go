package rules

import (
	"context"
	"fmt"
	"slices"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	promrules "github.com/prometheus/prometheus/rules"
)

// The built-in alerts for hosts and services follow the state of their targets (ADR 0157).
//
//  1. A target that reports nothing has not recovered. Its firing alerts go on, with their last values and annotations.
//  2. Queries find an agent's last samples for minutes. They start no alert, because a host that shuts down stops its
//     exporters one by one, and HostDown is about to report it.
//
// PromQL cannot do this: no join matches an alert with whichever labels its target has.

// targetState is a value of targetStates.
type targetState int

const (
	targetReports targetState = iota
	targetFails               // its scrapes
	targetSilent              // Its agent sends nothing.
	targetFrozen              // It is silent, and its last samples must start no alert.
)

// awaitedTargets reads the recordings of definition/targets.yml. An overdue target has five minutes of evaluations to return.
const awaitedTargets = `(builtin:target_overdue
  unless (count_over_time(builtin:target_overdue[10m]) > 10 and changes(builtin:target_overdue[5m]) == 0)
  unless (max_over_time(builtin:target_removed[2h]) >= builtin:target_overdue unless builtin:target_last_sample))`

// troubledTargets freezes no agent that always sends in bursts. It is overdue again and again, and could never alert.
const troubledTargets = `3 * group without () (` + awaitedTargets + ` and changes(builtin:target_overdue[10m]) == 0 unless builtin:host_silent)
or 2 * group without () (` + awaitedTargets + ` or builtin:target_silent) or group without () (up == 0)`

// targetStates adds the healthy targets that could be mistaken for a troubled one.
const targetStates = troubledTargets + ` or 0 * group without () (up) and on (job, instance) (` + troubledTargets + `)`

// followsTargets is also true for a changed copy of a built-in alert, which keeps the label.
// HostDisappeared is left out: it reports a target that has stopped, and must end when that target sends anything.
func (r *rule) followsTargets() bool {
	kind := r.labels.Get("builtin")
	return (kind == "hosts" || kind == "services") && r.name != "HostDisappeared"
}

// followTargets applies both points to a result that has the labels of its alerts. It adds to annotations.
func (r *rule) followTargets(ctx context.Context, h holding, result promql.Vector, annotations map[uint64]labels.Labels) promql.Vector {
	var ending []*promrules.Alert
	continued := map[uint64]bool{}
	r.alerting.each(func(alert *promrules.Alert, _ sending) {
		if alert.State != promrules.StateFiring {
			return
		}
		hash := alert.Labels.Hash()
		if _, returned := annotations[hash]; returned {
			continued[hash] = true
		} else {
			ending = append(ending, alert)
		}
	})
	if len(ending) == 0 && len(continued) == len(result) {
		return result
	}
	answer, err := h.group.tenant.query(ctx, targetStates, h.at.Add(-h.group.offset), 0)
	if err != nil { // The rule's own result is still worth sending.
		r.warn([]string{fmt.Sprintf("alerts may resolve while their targets are down, because reading the targets failed: %v", err)})
		return result
	}
	targets := indexTargets(answer.Vector, r.labels)
	// A longer wait cannot pass on the last samples alone, and must not begin again after each pause of an agent.
	quick := r.alerting.machine.HoldDuration() <= inputLookback
	result = slices.DeleteFunc(result, func(s promql.Sample) bool {
		hash := s.Metric.Hash()
		frozen := quick && !continued[hash] && targets.stateOf(s.Metric) == targetFrozen
		if frozen {
			delete(annotations, hash)
		}
		return frozen
	})
	keptFrom := targetFails
	if r.name == "HostDown" || r.name == "TargetDown" { // They see a failed scrape, and have left the target out on purpose.
		keptFrom = targetSilent
	}
	for _, alert := range ending {
		if targets.stateOf(alert.Labels) >= keptFrom {
			result = append(result, promql.Sample{Metric: alert.Labels, F: alert.Value})
			annotations[alert.Labels.Hash()] = alert.Annotations
		}
	}
	return result
}

// targetIndex has the samples of targetStates by job and instance.
type targetIndex map[[2]string][]promql.Sample

func jobAndInstance(l labels.Labels) [2]string {
	return [2]string{l.Get(model.JobLabel), l.Get(model.InstanceLabel)}
}

// indexTargets leaves out the labels that a rule overwrites.
func indexTargets(states promql.Vector, overwritten labels.Labels) targetIndex {
	index := targetIndex{}
	for _, s := range states {
		kept := labels.NewBuilder(s.Metric)
		overwritten.Range(func(l labels.Label) { kept.Del(l.Name) })
		s.Metric = kept.Labels()
		key := jobAndInstance(s.Metric)
		index[key] = append(index[key], s)
	}
	return index
}

// stateOf returns the state of an alert's target. Many agents may scrape localhost, so the alert must have all labels of
// the target, and the target with the most labels wins.
func (index targetIndex) stateOf(alert labels.Labels) targetState {
	state, most := targetReports, 0
	for _, target := range index[jobAndInstance(alert)] {
		fits := target.Metric.Len() > most
		target.Metric.Range(func(l labels.Label) { fits = fits && alert.Get(l.Name) == l.Value })
		if fits {
			state, most = targetState(target.F), target.Metric.Len()
		}
	}
	return state
}
