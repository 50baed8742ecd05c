package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/transfer"
)

// takeover is the line about the copy of Prometheus's history. A copy that is held up is a problem, and
// what it could not copy is a warning.
func (f *fact) takeover(ctx context.Context) {
	var s transfer.TakeoverStatus
	if !f.read(ctx, "the takeover", "status/takeover", &s) {
		return
	}
	switch s.State {
	case "copying":
		f.add(healthWarning, "%d %% of Prometheus's history is copied, so queries may lack older samples", s.Percent)
	case "waiting":
		f.add(healthProblem, "The copy of Prometheus's history waits at %d %%: %s", s.Percent, s.Error)
	case "done":
		f.add(healthOK, "The copy of Prometheus's history has ended")
	}
	for _, loss := range slices.Concat(s.Lost, s.Warnings) {
		f.Details = append(f.Details, strings.TrimSpace(loss.When+" "+loss.Reason)+": "+loss.Example)
	}
	const rangesMax = 10
	shown := s.Unrepeated[:min(len(s.Unrepeated), rangesMax)]
	for _, r := range shown {
		f.Details = append(f.Details, fmt.Sprintf("Prometheus lacks %s from %s to %s", r.Match, r.Start, r.End))
	}
	if more := len(s.Unrepeated) - len(shown) + s.Unlisted; more > 0 {
		f.Details = append(f.Details, fmt.Sprintf("and %d more ranges: see unrepeated in /api/v1/status/takeover", more))
	}
	if s.ExpiredBefore != "" {
		f.Details = append(f.Details, "Samples before "+s.ExpiredBefore+" are beyond the retention, and are left out")
	}
	if len(s.Lost) > 0 {
		f.add(healthWarning, "It differs from what Prometheus has")
	} else if len(s.Warnings) > 0 {
		f.add(healthWarning, "It may differ from what Prometheus has")
	}
}
