package transfer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
)

// schedule gives each rule the rounds that it has on the server, or would have there.
func (b *backfill) schedule(ctx context.Context) error {
	var running status.Report
	if err := b.server.ask(ctx, "rules?schedules=true&exclude_alerts=true", nil, &running); err != nil {
		if b.interval == 0 {
			return fmt.Errorf("ask for the server's interval, as there is no --interval: %w", err)
		}
		b.warnings["server"] = fmt.Sprintf("the rules are read as PromQL, and "+
			"the rounds lie on the multiples of their interval, as the server did not list its rules: %v", err)
	}
	b.lookback = cmp.Or(status.Milliseconds(running.Defaults.Lookback), lookback)
	if err := b.readIn(definition.Dialects{Rules: running.Defaults.Dialect, Queries: running.Defaults.QueryDialect}); err != nil {
		return err
	}
	running.Defaults.Interval = cmp.Or(b.interval.Seconds(), running.Defaults.Interval)
	from, to := b.filter.bounds()
	for i := range b.rules {
		r := &b.rules[i]
		rounds := running.RoundsOf(r.group.RuleGroup, r.group.CatchesUp())
		r.step = rounds.Every
		if r.group.Interval == 0 && running.Defaults.Interval == 0 {
			b.warnings["server"] = "groups without an interval ran every 1m, as the server is too old to tell its default: set --interval"
		}
		g := rounds.Running
		runsLive := g != nil && slices.ContainsFunc(g.Rules, func(live status.Rule) bool { return live.Name == r.name })
		if runsLive && status.Milliseconds(g.Interval) != r.step {
			b.warnings["interval of "+r.name] = fmt.Sprintf("rule %s ran every %gs, but the server runs it every %gs: sums over time will differ",
				r.name, float64(r.step)/1000, g.Interval)
		}
		// The query offset waits for late input, so newer rounds are not due yet.
		first, last := rounds.From(from), rounds.Until(to)
		if rounds.Offset > 0 {
			last = min(last, rounds.Until(time.Now().UnixMilli()-rounds.Offset))
		}
		name := fmt.Sprint(r.name, r.labels, " = ", r.Query)
		b.parts = append(b.parts, Part{Name: name, Size: max((last-first)/r.step+1, 0), index: i, from: first, to: last})
	}
	return nil
}

// selector matches the rule's results.
func (r recording) selector() string {
	return labels.NewBuilder(r.labels).Set(model.MetricNameLabel, r.name).Labels().String()
}

// mayHaveResults is false if the server has no series of a part's rule.
func (b *backfill) mayHaveResults(ctx context.Context, part Part) bool {
	r := b.rules[part.index]
	form := url.Values{"match[]": {r.selector()}, "limit": {"1"}}
	setTime(form, "start", part.from-max(r.step, b.lookback))
	setTime(form, "end", part.to+max(r.step, b.lookback))
	var found []struct{}
	return b.server.ask(ctx, "series", form, &found) != nil || len(found) > 0
}

// storedRounds returns, for each series, the rounds that have a result. A sample between two rounds stands for the later
// one, since Prometheus or another region may have recorded it at a phase of its own.
//
// The series count one by one, because an interrupted backfill leaves rounds with only some of their series.
func (b *backfill) storedRounds(ctx context.Context, r recording, from, last int64) (map[string]recorded, error) {
	if !r.mayHaveResults {
		return nil, nil
	}
	r.Query = fmt.Sprintf("count_over_time(%s[%dms])", r.selector(), r.step)
	// A gap in the results is the reason for many a backfill.
	result, err := b.query(ctx, r, from, last, aboutData.MatchString)
	return r.relabel(result), err
}

// findMarkers notes which ends of the stored series have a stale marker. A marker hides the round before from a selector.
// An interrupted backfill, or one of a shorter range, leaves ends without a marker.
func (b *backfill) findMarkers(ctx context.Context, r recording, stored map[string]recorded, from, last int64) error {
	r.Query = fmt.Sprintf("timestamp(%s)", r.selector())
	r.lookback = 2 * r.step
	var visible map[string]recorded // nil until a series ends
	for key, s := range stored {
		for _, point := range s.points {
			end := int64(point.Timestamp) + r.step
			if end > last || s.has(end) {
				continue
			}
			if visible == nil {
				result, err := b.query(ctx, r, from, last, func(string) bool { return false }) // storedRounds has seen the warnings.
				if err != nil {
					return err
				}
				visible = r.relabel(result)
			}
			if s.marked == nil {
				s.marked = map[int64]bool{}
				stored[key] = s
			}
			s.marked[end] = !visible[key].has(end)
		}
	}
	return nil
}

func (s recorded) has(at int64) bool {
	_, found := s.find(at)
	return found
}

func (s recorded) find(at int64) (int, bool) {
	return slices.BinarySearchFunc(s.points, at, func(p recordedPoint, at int64) int { return cmp.Compare(int64(p.Timestamp), at) })
}

// Skipped implements Skipper.
func (b *backfill) Skipped() []string {
	if len(b.skipped) == 0 {
		return nil
	}
	total := 0
	for _, n := range b.skipped {
		total += n
	}
	names := someNames(slices.Collect(maps.Keys(b.skipped)))
	return []string{fmt.Sprintf("%s that the server already had, of %s", readable.Plural(total, "result"), names)}
}

// someNames lists the first few of some names.
func someNames(names []string) string {
	const namesMax = 5
	slices.Sort(names)
	if names = slices.Compact(names); len(names) > namesMax {
		names = append(names[:namesMax], fmt.Sprintf("and %d more", len(names)-namesMax))
	}
	return strings.Join(names, ", ")
}
