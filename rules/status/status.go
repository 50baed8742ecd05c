package status

import (
	"time"

	"github.com/prometheus/prometheus/model/labels"
)

// Report is what one tenant's rules are doing. Groups are sorted by file and name.
type Report struct {
	Groups       []Group       `json:"groups"`
	NextToken    string        `json:"groupNextToken,omitempty"`
	SourceErrors []SourceError `json:"sourceErrors,omitempty"`
	// Defaults and the phases of groups are in a response only if the request asks for them.
	Defaults Defaults `json:"defaults,omitzero"`
}

// SourceError is a file or a stored group that could not be loaded.
type SourceError struct {
	File          string `json:"file"`
	Error         string `json:"error"`
	LastGoodInUse bool   `json:"lastGoodInUse"`
	// Partial says that only a part of the file is ignored, and its other rules run.
	Partial bool `json:"partial,omitempty"`
}

// Group is a rule group after its last round. Durations are seconds.
type Group struct {
	Name string `json:"name"`
	// File is a path if Source is "file", and a namespace if it is "api".
	File           string    `json:"file"`
	Source         string    `json:"source"`
	Rules          []Rule    `json:"rules"`
	Interval       float64   `json:"interval"`
	QueryOffset    float64   `json:"queryOffset"`
	Limit          int       `json:"limit"`
	EvaluationTime float64   `json:"evaluationTime"`
	LastEvaluation time.Time `json:"lastEvaluation"`
	// Phase is what the times of the results leave when divided by Interval.
	Phase float64 `json:"phase,omitempty"`
	// Late means that the last round outlasted the interval or followed a missed one.
	Late        bool   `json:"late"`
	Missed      int64  `json:"missedEvaluations"`
	SlowestRule string `json:"slowestRule,omitempty"`
	LastError   string `json:"lastError,omitempty"`
	// CatchUp says that the group has that key. Lag is how long its oldest owed round has been due, and Waiting why.
	CatchUp bool    `json:"catchUp,omitempty"`
	Lag     float64 `json:"lag,omitempty"`
	Waiting string  `json:"waiting,omitempty"`
}

// Rule is a rule after its last evaluation.
type Rule struct {
	// Alerting is nil for a recording rule.
	*Alerting
	Type           string        `json:"type"`
	Name           string        `json:"name"`
	Query          string        `json:"query"`
	Labels         labels.Labels `json:"labels"`
	Health         string        `json:"health"`
	LastError      string        `json:"lastError,omitempty"`
	EvaluationTime float64       `json:"evaluationTime"`
	LastEvaluation time.Time     `json:"lastEvaluation"`
	SamplesRead    int64         `json:"samplesRead"`
	Series         int           `json:"series"`
	// Dialect is the language of Query. It is empty unless the server reads queries or rules as MetricsQL.
	Dialect string `json:"dialect,omitempty"`
	// Inputs are the metrics that the rule names. FailedInputs are those among them whose
	// recording rule fails.
	Inputs       []string `json:"-"`
	FailedInputs []string `json:"failedInputs,omitempty"`
	// Warnings are those of the rule's queries: samples that are gone or damaged, a result that
	// is approximate, or a warning of PromQL.
	Warnings []string `json:"warnings,omitempty"`
}

// Alerting is what only alerting rules have.
type Alerting struct {
	State         string        `json:"state"`
	Duration      float64       `json:"duration"`
	KeepFiringFor float64       `json:"keepFiringFor"`
	Annotations   labels.Labels `json:"annotations"`
	Alerts        []Alert       `json:"alerts"`
}

// Alert is a pending or firing alert.
type Alert struct {
	Labels          labels.Labels `json:"labels"`
	Annotations     labels.Labels `json:"annotations"`
	State           string        `json:"state"`
	ActiveAt        time.Time     `json:"activeAt"`
	KeepFiringSince time.Time     `json:"keepFiringSince,omitzero"`
	Value           string        `json:"value"`
	// SentLabels are those with which Alertmanagers get the alert. They are empty if relabelling
	// drops it, and nil unless a request asks for them.
	SentLabels *labels.Labels `json:"sentLabels,omitempty"`
}

// The states of an Alert.
const (
	Pending = "pending"
	Firing  = "firing"
)

// Alerts lists the alerts of all rules of the group.
func (g Group) Alerts() []Alert {
	var all []Alert
	for _, r := range g.Rules {
		if r.Alerting != nil {
			all = append(all, r.Alerts...)
		}
	}
	return all
}
