package report

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/readable"
)

// takeover is the line about the copy of Prometheus's history. A copy that is held up is a problem, and
// what it could not copy is a warning.
func (l *line) takeover(ctx context.Context) {
	var s struct {
		State, Error, ExpiredBefore string
		Percent, Unlisted           int
		Lost, Warnings              []struct{ When, Reason, Example string }
		Unrepeated                  []struct{ Match, Start, End string }
	}
	if !l.read(ctx, "the takeover", "status/takeover", &s) {
		return
	}
	switch s.State {
	case "copying":
		l.say(health.Warning, "takeover", "%d %% of Prometheus's history is copied, so queries may lack older samples", s.Percent)
	case "waiting":
		l.say(health.Problem, "takeover", "The takeover of Prometheus's history waits at %d %%: %s", s.Percent, s.Error)
	case "done":
		l.fine("The takeover of Prometheus's history has ended")
	}
	var notes []string
	for _, loss := range slices.Concat(s.Lost, s.Warnings) {
		notes = append(notes, strings.TrimSpace(loss.When+" "+loss.Reason)+": "+loss.Example)
	}
	const rangesMax = 10
	shown := s.Unrepeated[:min(len(s.Unrepeated), rangesMax)]
	for _, r := range shown {
		notes = append(notes, fmt.Sprintf("Prometheus lacks %s from %s to %s", r.Match, r.Start, r.End))
	}
	if more := len(s.Unrepeated) - len(shown) + s.Unlisted; more > 0 {
		notes = append(notes, fmt.Sprintf("and %s: see unrepeated in /api/v1/status/takeover", readable.Plural(more, "more range")))
	}
	if s.ExpiredBefore != "" {
		notes = append(notes, "Samples before "+s.ExpiredBefore+" are beyond the retention, and are left out")
	}
	if len(s.Lost) > 0 {
		l.say(health.Warning, "takeover", "It differs from what Prometheus has")
	} else if len(s.Warnings) > 0 {
		l.say(health.Warning, "takeover", "It may differ from what Prometheus has")
	}
	if len(l.found) > 0 {
		l.found[len(l.found)-1].Details = details(notes...)
	}
}
