package status

import (
	"context"
	"errors"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/varve-db/varve/gap"
)

// ReplayRequest asks when alerts would have fired.
type ReplayRequest struct {
	// Groups are the texts of rule groups. The alerts of those before FirstGroup are left out.
	Groups     []string
	FirstGroup int
	// Alerts are the names of the rules to replay; none means all.
	Alerts          []string
	Start, End, Now time.Time
	// Running has the tenant's groups with their phases, and the defaults.
	Running Report
}

// Replay is the response to a ReplayRequest.
type Replay struct {
	Rules []ReplayedRule `json:"rules"`
	// NextGroup is the FirstGroup of a further request, or 0 if the replay is complete.
	NextGroup int `json:"nextGroup,omitempty"`
}

// ReplayedRule is what an alerting rule would have done.
type ReplayedRule struct {
	Group string `json:"group"`
	Name  string `json:"name"`
	// Interval is in seconds.
	Interval float64         `json:"interval"`
	Alerts   []ReplayedAlert `json:"alerts"`
	// FailedRounds would have failed in a running group too. FirstFailure has the time and the reason.
	FailedRounds int    `json:"failedRounds,omitempty"`
	FirstFailure string `json:"firstFailure,omitempty"`
	// Error says why the rule cannot be replayed. It has no alerts then.
	Error    string   `json:"error,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// ReplayedAlert is a label set that fires in the replay or in the stored ALERTS.
type ReplayedAlert struct {
	Labels labels.Labels `json:"labels"`
	Firing []Span        `json:"firing,omitempty"`
	// OnlyReplayed are the parts of Firing that ALERTS lacks, and OnlyStored is the opposite.
	OnlyReplayed []Span `json:"onlyReplayed,omitempty"`
	OnlyStored   []Span `json:"onlyStored,omitempty"`
}

// Span is a run of rounds. End is the first round after it.
type Span struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
	// Ongoing says that the span includes the last round of the replay.
	Ongoing bool `json:"ongoing,omitempty"`
}

// History is one request's access to a tenant's samples.
type History interface {
	// Range evaluates a query and returns its warnings. The result is void once use has returned.
	Range(ctx context.Context, q RangeQuery, use func(promql.Matrix) error) ([]string, error)
	// Selections returns what a query reads.
	Selections(q RangeQuery) []gap.Selection
	// Hold charges memory until Release gives all of it back.
	Hold(bytes int64) error
	Release()
	// Spent returns the part of its time or of its reads that the request has used, whichever is greater.
	Spent() float64
}

// RangeQuery is a query of a replay. Times are milliseconds.
type RangeQuery struct {
	Text              string
	First, Last, Step int64
	// Stored are the selections that read stored samples.
	Stored []gap.Selection
	// Overlay puts computed series in place of stored ones. It may be nil.
	Overlay func(storage.Querier) storage.Querier
}

// What the two sides of a History branch on.
var (
	// ErrBadReplay means that the request is invalid.
	ErrBadReplay = errors.New("invalid replay")
	// ErrOverLimit means that fewer rounds at once may succeed.
	ErrOverLimit = errors.New("over a limit")
	// ErrEvaluation means that the expression fails in at least one of the rounds.
	ErrEvaluation = errors.New("the evaluation fails")
)
