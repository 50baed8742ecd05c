package main

import (
	"context"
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
	if len(s.Lost) > 0 {
		f.add(healthWarning, "It differs from what Prometheus has")
	} else if len(s.Warnings) > 0 {
		f.add(healthWarning, "It may differ from what Prometheus has")
	}
}
