package rules

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	promrules "github.com/prometheus/prometheus/rules"

	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
	"github.com/varve-db/varve/series"
)

// snapshot is what others may read of a group while it runs. It is never changed.
type snapshot struct {
	status.Group
	counts  counts
	written []seriesList // of each rule
	removed bool
	inputs  []definition.Inputs // of each rule

	fingerprints []uint64          // of each rule; 0 if it may lack series of this region
	claims       [][]uint64        // of each rule's alerts
	owed         map[int]time.Time // the oldest owed round, by the index of its rule

	// due is when the next round of a group with catch_up is due. resumed is the plan for which that is certain.
	due      time.Time
	resumed  *plan
	position position
}

// Status describes the group after its last round.
func (g *Group) Status() status.Group { return g.snapshot.Load().Group }

func (g *Group) publish() {
	if g.definition == nil {
		g.snapshot.Store(&snapshot{removed: true})
		return
	}
	c := g.counts
	s := &snapshot{counts: c, written: make([]seriesList, len(g.rules)), Group: status.Group{
		Name: g.id.Name, File: g.id.Source, Source: "file", Rules: make([]status.Rule, len(g.rules)),
		Interval: g.interval.Seconds(), QueryOffset: g.offset.Seconds(), Limit: g.definition.Limit,
		EvaluationTime: c.took.Seconds(), LastEvaluation: c.began, Late: c.late, Missed: c.roundsMissed, SlowestRule: g.slowest(),
	}}
	if g.definition.Stored {
		s.Source = "api"
	}
	_, phase := g.phase(g.id)
	s.Phase = float64(phase) / 1000
	s.inputs = g.definition.Inputs
	s.CatchUp = g.catchesUp()
	if q := g.sequence; q != nil {
		s.position = q.position()
		s.due = q.began
		if !q.Next.IsZero() {
			s.due = q.Next.Add(g.offset)
		}
		if q.starts != nil {
			s.resumed = g.plan
		}
		if q.obstacle != nil {
			s.Waiting = q.obstacle.Error()
		}
	}
	if g.problem != nil {
		s.LastError = g.problem.Error()
	}
	for i, r := range g.rules {
		s.Rules[i], s.written[i] = r.status(), r.written
		s.fingerprints = append(s.fingerprints, r.fingerprint)
		s.claims = append(s.claims, g.claims(r))
		if r.lacksOwn {
			s.fingerprints[i] = 0
		}
		if next, owes := g.rounds.Owes(i); owes {
			if s.owed == nil {
				s.owed = map[int]time.Time{}
			}
			s.owed[i] = next
		}
	}
	g.snapshot.Store(s)
}

func (r *rule) status() status.Rule {
	s := status.Rule{
		Type: "recording", Name: r.name, Query: r.query, Labels: r.labels, Health: string(promrules.HealthGood),
		EvaluationTime: r.took.Seconds(), LastEvaluation: r.began, SamplesRead: r.samplesRead, Series: r.series, Inputs: r.inputs.Metrics,
		Warnings: r.warnings, Dialect: r.dialect,
	}
	if r.inputs.DiffersAsQuery {
		s.Warnings = append(slices.Clip(s.Warnings), definition.DiffersAsQuery)
	}
	state := promrules.StateInactive
	if r.began.IsZero() {
		s.Health, state = string(promrules.HealthUnknown), promrules.StateUnknown
	} else if r.err != nil {
		s.Health, s.LastError = string(promrules.HealthBad), r.err.Error()
	}
	if r.alerting == nil {
		return s
	}
	alerts := make([]status.Alert, 0, r.alerting.machine.ActiveAlertsCount()+len(r.alerting.waiting))
	r.alerting.each(func(a *promrules.Alert, _ sending) {
		if a.State != promrules.StateInactive {
			state = max(state, a.State)
			alerts = append(alerts, status.Alert{
				Labels: a.Labels, Annotations: a.Annotations, State: a.State.String(),
				ActiveAt: a.ActiveAt, KeepFiringSince: a.KeepFiringSince, Value: formatValue(a.Value),
			})
		}
	})
	slices.SortFunc(alerts, func(a, b status.Alert) int { return labels.Compare(a.Labels, b.Labels) })
	s.Type, s.Alerting = "alerting", &status.Alerting{
		State: state.String(), Duration: r.alerting.machine.HoldDuration().Seconds(), KeepFiringFor: r.alerting.machine.KeepFiringFor().Seconds(),
		Annotations: r.alerting.annotationTexts, Alerts: alerts,
	}
	return s
}

// snapshots returns those of the tenant's defined groups, by file and name.
func (t *tenant) snapshots() []*snapshot {
	var list []*snapshot
	for _, g := range t.list() {
		if s := g.snapshot.Load(); !s.removed && g.wanted.Load().definition != nil {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b *snapshot) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Name, b.Name)) })
	return list
}

// Report describes the groups of a tenant that this shard has. Only the node that evaluates can.
func (r *Ruler) Report(id series.TenantID) (status.Report, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.leadLocked(); err != nil {
		return status.Report{}, err
	}
	report := status.Report{SourceErrors: r.sourceErrorsLocked()[id]}
	if t := r.leading.tenants[id]; t != nil {
		for _, s := range t.snapshots() {
			group := s.Group
			group.Rules = r.withRetentionWarnings(id, s)
			if !s.due.IsZero() {
				group.Lag = max(r.env.Now().Sub(s.due), 0).Seconds()
				group.Late = group.Late || group.Lag > group.Interval
			}
			report.Groups = append(report.Groups, group)
		}
	}
	status.MarkFailedInputs(report.Groups)
	return report, nil
}

// withRetentionWarnings returns the rules of a snapshot. It adds the warnings here, so that they follow a reload at once.
func (r *Ruler) withRetentionWarnings(id series.TenantID, s *snapshot) []status.Rule {
	list := slices.Clone(s.Rules)
	for i := range list {
		if r.env.Gaps.CutShort == nil || len(s.inputs[i].Reaches) == 0 {
			continue
		}
		if warning := r.env.Gaps.CutShort(r.env.TenantName(id), s.inputs[i].Reaches); warning != "" {
			list[i].Warnings = append(slices.Clip(list[i].Warnings), warning)
		}
	}
	return list
}

// Loaded returns the groups by the names of their tenants. Only a node that evaluates knows the stored groups.
func (r *Ruler) Loaded() map[string][]definition.Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string][]definition.Group{}
	for _, f := range r.files {
		name := r.env.TenantName(series.DefaultTenant)
		all[name] = append(all[name], f.groups...)
	}
	if r.leading == nil {
		return all
	}
	for id, s := range r.leading.stored {
		if name := r.env.TenantName(id.Tenant); s.err == nil {
			all[name] = append(all[name], *s.group)
		}
	}
	return all
}
