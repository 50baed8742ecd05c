package rules

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/varve-db/varve/internal/regexlimit"
	"github.com/varve-db/varve/series"
)

// The errors of RetireHost.
var (
	ErrBadHost = errors.New("name a host, or give a selector")
	ErrNoHost  = errors.New("the built-in alerts know no such host of an agent")
)

// These read the recordings of definition/targets.yml.
const (
	removedTargets = "builtin:target_removed"
	agentsTargets  = `max_over_time(builtin:target_last_sample[1h]) unless last_over_time(varve_scraped_target[1h]) == 2
		or max_over_time(builtin:target_silent[1h]) or max_over_time(builtin:target_disappeared[1h])`
	pagingTargets = `builtin:host_silent unless max_over_time(builtin:target_removed[2h]) >= builtin:host_silent`
)

const (
	agentLabel = "agent"
	// silentAfter is the age of a last sample from which the recordings miss its target.
	silentAfter = 140 * time.Second
)

// endedByRetiring are the recordings that keep the alerts of a silent target firing.
var endedByRetiring = []string{"builtin:target_missing", "builtin:host_silent", "builtin:target_silent", "builtin:target_disappeared"}

// RetiredTarget is a target that pages no more for the samples that it has sent so far.
type RetiredTarget struct {
	Labels labels.Labels `json:"labels"`
	// Silent is false for a target that may still be sending.
	Silent bool `json:"silent"`
}

// RetireHost ends the silence of the targets that a name or a selector picks. It stores a sample that the rules only
// read, so no evaluation can undo it. A target that sends again is watched again.
func RetireHost(ctx context.Context, b Backend, tenant series.TenantID, host string, now time.Time) ([]RetiredTarget, error) {
	picks, err := hostPicker(host)
	if err != nil {
		return nil, err
	}
	var known, paging promql.Vector
	for query, result := range map[string]*promql.Vector{agentsTargets: &known, pagingTargets: &paging} {
		if *result, _, _, err = b.Query(ctx, tenant, query, now); err != nil {
			return nil, fmt.Errorf("read the targets of agents: %w", err)
		}
	}
	// A dead agent's other targets go with its last host. Else one of them would page in its place.
	ends := map[string]bool{}
	for _, s := range paging {
		agent := s.Metric.Get(agentLabel)
		soFar, seen := ends[agent]
		ends[agent] = agent != "" && picks(s.Metric) && (soFar || !seen)
	}
	batch := &series.Batch{OfRule: true}
	var retired []RetiredTarget
	for _, s := range known {
		if !picks(s.Metric) && !ends[s.Metric.Get(agentLabel)] {
			continue
		}
		if err := addRetirement(batch, s, now); err != nil {
			return nil, err
		}
		retired = append(retired, RetiredTarget{Labels: s.Metric, Silent: s.F < float64(now.Add(-silentAfter).Unix())})
	}
	if len(retired) == 0 {
		return nil, fmt.Errorf("%w: %s. If this server scrapes the host, remove it from its job", ErrNoHost, host)
	}
	outcome, err := b.Append(ctx, tenant, batch)
	if err != nil {
		return nil, fmt.Errorf("store %s: %w", removedTargets, err)
	}
	if !outcome.Refused.Empty() {
		return nil, fmt.Errorf("store %s: %s", removedTargets, outcome.Refused)
	}
	slices.SortFunc(retired, func(a, b RetiredTarget) int { return labels.Compare(a.Labels, b.Labels) })
	return retired, nil
}

// addRetirement also ends the target's recordings. After a restart or a change of leader, no rule would end them.
func addRetirement(batch *series.Batch, lastSample promql.Sample, now time.Time) error {
	// The agent's clock may be ahead. The time of the last sample itself would read as the rules' own guess of a removal.
	values := map[string]float64{removedTargets: max(float64(now.UnixMilli())/1000, lastSample.F+0.001)}
	for _, name := range endedByRetiring {
		values[name] = math.Float64frombits(value.StaleNaN)
	}
	for name, v := range values {
		if reason, detail := batch.AddSeries(labels.NewBuilder(lastSample.Metric).Set(model.MetricNameLabel, name).Labels()); reason != "" {
			return fmt.Errorf("retire %s: %s", lastSample.Metric, detail)
		}
		batch.AddSample(now.UnixMilli(), 0, v)
	}
	return nil
}

// hostPicker takes a selector in braces, or any name that the summary of an alert gives its host.
func hostPicker(host string) (func(labels.Labels) bool, error) {
	if host == "" {
		return nil, ErrBadHost
	}
	if !strings.HasPrefix(host, "{") {
		return func(l labels.Labels) bool {
			instance := l.Get(model.InstanceLabel)
			machine, _, _ := net.SplitHostPort(instance) // It is empty without a port.
			return slices.Contains([]string{l.Get(agentLabel), l.Get("host"), instance, machine}, host)
		}, nil
	}
	if err := regexlimit.CheckQuery(host); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadHost, err)
	}
	matchers, err := parser.NewParser(parser.Options{}).ParseMetricSelector(host)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrBadHost, err)
	}
	if labels.Selector(matchers).Matches(labels.EmptyLabels()) {
		return nil, fmt.Errorf("%w: %s needs a matcher that does not match the empty value", ErrBadHost, host)
	}
	return labels.Selector(matchers).Matches, nil
}
