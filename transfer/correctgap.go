package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/series"
)

// A correction announces the times that it is changing like an import. Rules wait in that gap (rules/corrections.go).
// The gap outlasts a run that fails or is killed, and the next run of the same command takes it over.

// findGap names the gap of a command, and looks for that of an interrupted run. The end of the command also
// takes its range from the other gaps of its subject.
func (c *corrector) findGap(ctx context.Context, subject string, times reach) error {
	run := fmt.Sprintf("-%s%x", gap.CorrectionRun, xxh3.HashString(fmt.Sprint(subject, times.min)))
	c.gap = &announcer{
		to: c.server, run: fmt.Sprintf("%x%s", xxh3.HashString(subject), run), seen: newSeen(), whole: times, left: []reach{nowhere},
	}
	var list struct{ Gaps []gap.Gap }
	if err := c.server.ask(ctx, "gaps", nil, &list); err != nil && !errors.As(err, new(closedError)) {
		return fmt.Errorf("look for an interrupted run: %w", err)
	}
	c.interrupted = nowhere
	for _, g := range list.Gaps {
		c.mayBeRefused = c.mayBeRefused || g.Cause == gap.Full
		if g.Cause == gap.Import && strings.HasSuffix(g.Source, run) {
			c.interrupted = c.interrupted.hull(reach{g.Min, g.Max})
		}
	}
	return nil
}

// narrowGap fits the gap to the series that change, and notes in the preview which rules read them.
func (c *corrector) narrowGap(ctx context.Context, changing []labels.Labels) {
	for _, ls := range changing {
		c.gap.seen.includeName([]byte(ls.Get(series.MetricName)))
	}
	matchers := slices.DeleteFunc(coveringSelector(changing), onName)
	slices.SortStableFunc(matchers, func(a, b *labels.Matcher) int { return cmp.Compare(len(a.Value), len(b.Value)) })
	for len(selectorText(matchers)) > gap.MatchBytesMax {
		matchers = matchers[:len(matchers)-1]
	}
	if len(matchers) > 0 {
		c.gap.match = selectorText(matchers)
	}
	readers := c.readersOf(ctx, &gap.Gap{Min: gap.Earliest, Max: gap.Open, Names: c.gap.seen.names(), Matchers: matchers})
	if readers != "" {
		c.preview.notes = append(c.preview.notes, "rules wait while their input changes, and their earlier results stay as they are: "+readers)
	}
}

// readersOf names some of the server's rules that select series of a gap.
func (c *corrector) readersOf(ctx context.Context, g *gap.Gap) string {
	var list struct{ Groups []*ruleGroup }
	if err := c.server.ask(ctx, "rules?exclude_alerts=true", nil, &list); err != nil {
		return fmt.Sprintf("the server did not list them (%v)", err)
	}
	var names []string
	for _, group := range list.Groups {
		for _, rule := range group.Rules {
			reads, err := selectionsOf(rule.Query, Filter{Start: time.Now(), End: time.Now()})
			if err != nil || slices.ContainsFunc(reads, g.Meets) {
				names = append(names, rule.Name)
			}
		}
	}
	return someNames(names)
}

// moveGap has the server list some times, before they change.
func (c *corrector) moveGap(ctx context.Context, times reach) error {
	a := c.gap
	times.min = min(times.min, c.interrupted.min)
	first := a.stop == nil
	if !first {
		a.stop()
	}
	a.left[0] = times
	a.seen.times = times
	if a.begin(ctx); a.problem != nil && !errors.As(a.problem, new(restrictedError)) {
		return fmt.Errorf("have the rules wait: %w", a.problem)
	}
	if !first {
		return nil
	}
	// No day leaves for the archive while the gap is pending, but one may have left since the plan.
	// The user may also have taken a snapshot before answering the question.
	err := c.checkSpace(ctx)
	if errors.Is(err, ErrNoSpace) {
		c.edges.refusal = err
	}
	return err
}

// finish ends the gap, or leaves it to the next run. It returns the results of Apply.
func (c *corrector) finish(ctx context.Context, whole bool, err error) ([]string, error) {
	if c.edges.refusal != nil { // This run has changed nothing.
		whole, err = c.interrupted == nowhere, c.edges.refusal
	}
	if c.gap.stop == nil && (!whole || c.interrupted == nowhere) {
		return c.warnings, err
	}
	switch warning := c.gap.close(ctx, !whole); {
	case c.gap.listing.restricted:
		c.warnings = append(c.warnings, warning)
	case !whole:
		c.warnings = append(c.warnings, "rules and alerts that read the range wait until the command succeeds: see varve gaps")
	case warning != "":
		err = cmp.Or(err, errors.New("the history is corrected, but the server did not hear that, and rules wait: run the same command again"))
	}
	return c.warnings, err
}
